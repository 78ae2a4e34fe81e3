#include "services/mirror/loose_json.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace fulmar::mirror {
namespace {

std::string WithQuotedKeys(std::string_view text) {
  constexpr std::string_view kDigits = "-0123456789";
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    size_t size = 1;
    bool is_key = false;
    if (text[0] == '"') {
      while (size < text.size() && text[size] != '"') size += text[size] == '\\' ? size_t{2} : size_t{1};
      size = std::min(size + 1, text.size());
    } else if (kDigits.find(text[0]) != kDigits.npos) {
      size = std::min(text.find_first_not_of(kDigits), text.size());
      is_key = text.substr(size).starts_with(':');
    }
    const std::string_view quote = is_key ? "\"" : "";
    absl::StrAppend(&out, quote, text.substr(0, size), quote);
    text.remove_prefix(size);
  }
  return out;
}

const nlohmann::json& MemberLike(const nlohmann::json& object, const char* name, const nlohmann::json& empty) {
  const auto found = object.find(name);
  return found != object.end() && found->type() == empty.type() ? *found : empty;
}

}  // namespace

absl::StatusOr<nlohmann::json> ParseLooseJson(std::string_view text, std::string_view what) {
  nlohmann::json json = nlohmann::json::parse(WithQuotedKeys(text), nullptr, /*allow_exceptions=*/false);
  if (!json.is_object()) return absl::InvalidArgumentError(absl::StrCat(what, " is no JSON object"));
  return json;
}

const nlohmann::json& ObjectIn(const nlohmann::json& object, const char* name) {
  static const nlohmann::json kEmpty = nlohmann::json::object();
  return MemberLike(object, name, kEmpty);
}

const nlohmann::json& ListIn(const nlohmann::json& object, const char* name) {
  static const nlohmann::json kEmpty = nlohmann::json::array();
  return MemberLike(object, name, kEmpty);
}

std::string TextIn(const nlohmann::json& object, const char* name) {
  return MemberLike(object, name, "").get<std::string>();
}

int64_t NumberIn(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_number_integer() ? found->get<int64_t>() : 0;
}

bool FlagIn(const nlohmann::json& object, const char* name) { return object.contains(name) && object[name] == true; }

std::map<std::string, int64_t> NumbersIn(const nlohmann::json& object, const char* name) {
  const nlohmann::json& members = ObjectIn(object, name);
  std::map<std::string, int64_t> numbers;
  for (const auto& member : members.items()) numbers[member.key()] = NumberIn(members, member.key().c_str());
  return numbers;
}

std::map<std::string, std::string> MastersOf(const nlohmann::json& brokers) {
  std::map<std::string, std::string> masters;
  for (const nlohmann::json& broker : brokers)
    masters[TextIn(broker, "brokerName")] = TextIn(ObjectIn(broker, "brokerAddrs"), "0");
  return masters;
}

}  // namespace fulmar::mirror
