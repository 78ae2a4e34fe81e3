#include "services/classic/wire/json_body.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace fulmar::classic {

absl::StatusOr<nlohmann::json> ParseJsonBody(std::string_view body, std::string_view what) {
  // Each part but the first begins behind one of these. They may also be in texts, which have fewer of them.
  const auto begins_part = [](char c) { return c == ',' || c == '[' || c == '{'; };
  if (const auto parts = std::count_if(body.begin(), body.end(), begins_part);
      parts > static_cast<std::ptrdiff_t>(kMaxJsonParts))
    return absl::InvalidArgumentError(absl::StrCat(what, " has more than ", kMaxJsonParts, " parts"));
  nlohmann::json json = nlohmann::json::parse(body.begin(), body.end(), nullptr, /*allow_exceptions=*/false);
  if (!json.is_object()) return absl::InvalidArgumentError(absl::StrCat(what, " is no JSON object"));
  return json;
}

std::string TextIn(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
}

}  // namespace fulmar::classic
