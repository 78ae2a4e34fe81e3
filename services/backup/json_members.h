#ifndef FULMAR_BACKUP_JSON_MEMBERS_H_
#define FULMAR_BACKUP_JSON_MEMBERS_H_

#include <cstdint>
#include <set>
#include <string>

#include "nlohmann/json.hpp"

namespace fulmar::backup {

// JSON without exceptions. A member that is missing or has another type reads as null, -1 or "".

inline nlohmann::json ParseJson(std::string_view text) {
  return nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
}

inline std::string JsonText(const nlohmann::json& value) {
  return value.dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace);
}

inline const nlohmann::json& MemberOf(const nlohmann::json& object, const char* key) {
  static const nlohmann::json none;
  const auto found = object.find(key);
  return found == object.end() ? none : *found;
}

inline int64_t NumberOf(const nlohmann::json& object, const char* key) {
  const nlohmann::json& member = MemberOf(object, key);
  return member.is_number_integer() ? member.get<int64_t>() : -1;
}

inline std::string TextOf(const nlohmann::json& object, const char* key) {
  const nlohmann::json& member = MemberOf(object, key);
  return member.is_string() ? member.get<std::string>() : "";
}

inline std::set<std::string> TextsIn(const nlohmann::json& array) {
  std::set<std::string> texts;
  for (const nlohmann::json& element : array) {
    if (element.is_string()) texts.insert(element.get<std::string>());
  }
  return texts;
}

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_JSON_MEMBERS_H_
