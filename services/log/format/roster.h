#ifndef FULMAR_LOG_FORMAT_ROSTER_H_
#define FULMAR_LOG_FORMAT_ROSTER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "services/common/base/history.h"

namespace fulmar::log {

// Who a log and its members are, beyond their ids. Since format version 4, each change of members has all of it.
struct Roster {
  // A restore draws its id. Otherwise, the first leader of that format does.
  History history = {};
  // The data folder with which each member takes part, by its id. One that is missing has not been heard yet.
  std::map<uint64_t, uint64_t> folders = {};
  // No member gets these ids again.
  std::set<uint64_t> retired = {};

  // Whether the log is known to have format version 4 or later, however little of it this replica has applied. Only a
  // leader of such a log binds folders, and only its history can become a parent.
  bool ProvesMigration() const { return !folders.empty() || history.parent != 0; }
  friend bool operator==(const Roster&, const Roster&) = default;
};

inline constexpr size_t kMaxRosterBytes = 1600;  // What is left of a slot of raft.state.

// An empty roster has no bytes.
std::string EncodeRoster(const Roster& roster);
// Nothing: these bytes are no roster.
std::optional<Roster> ParseRoster(std::string_view bytes);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_FORMAT_ROSTER_H_
