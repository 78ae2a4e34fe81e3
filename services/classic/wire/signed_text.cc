#include "services/classic/wire/signed_text.h"

#include <map>
#include <string_view>

namespace fulmar::classic {
namespace {

constexpr int32_t kSignsAll = 400;  // versions before 4.9.4 add _UNIQUE_KEY_QUERY after signing

bool IsSigned(std::string_view name, int32_t version) {
  // Clients with a zone add these two after signing, whatever their version.
  if (name == "Signature" || name == "__ZONE_NAME" || name == "__ZONE_MODE") return false;
  return version >= kSignsAll || name != "_UNIQUE_KEY_QUERY";
}

}  // namespace

std::string SignedText(const Frame& request) {
  std::map<std::string_view, std::string_view> values;
  size_t bytes = request.body.size();
  for (const Fields::Field& field : request.fields.all()) {
    if (IsSigned(field.first, request.version)) values[field.first] = field.second;
    bytes += field.second.size();
  }
  std::string text;
  text.reserve(bytes);
  for (const auto& [name, value] : values) text.append(value);
  text.append(request.body.view());
  return text;
}

}  // namespace fulmar::classic
