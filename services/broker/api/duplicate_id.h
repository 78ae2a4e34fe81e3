#ifndef FULMAR_BROKER_DUPLICATE_ID_H_
#define FULMAR_BROKER_DUPLICATE_ID_H_

#include <string>
#include <string_view>
#include <vector>

namespace fulmar::broker {

// In the list of a group's clients, this follows the id of a process that has the same id as another one.
inline constexpr std::string_view kDuplicateIdMark = " (duplicate id)";

// Returns the ids that have this mark in such a list, without it.
inline std::vector<std::string> DuplicateIdsAmong(const std::vector<std::string>& clients) {
  std::vector<std::string> ids;
  for (const std::string& client : clients) {
    if (client.ends_with(kDuplicateIdMark)) ids.push_back(client.substr(0, client.size() - kDuplicateIdMark.size()));
  }
  return ids;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DUPLICATE_ID_H_
