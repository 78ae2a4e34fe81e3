#ifndef FULMAR_TIER_LOG_FOLDERS_H_
#define FULMAR_TIER_LOG_FOLDERS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "services/tier/objects.h"

namespace fulmar::tier {

// Which folder of the storage belongs to which log, and the notes beside its pieces (docs/formats.md). Calls block.

// LOCATION/SHARD/log-IDENTITY, with -HISTORY unless that is 0 (NumberInBuckets). So neither two clusters nor a log and
// its restored copy ever write to the same folder.
std::string FolderOfLog(std::string_view location, std::string_view shard, uint64_t identity, int64_t history);

// The folder of the log that `from` means, which is that folder or the one of its shard. Nothing: there is none.
// Errors: FailedPrecondition (it could be one of several; lists them), as Objects.
absl::StatusOr<std::optional<std::string>> FindLog(Objects& objects, std::string_view from);

// What a data folder says of itself from time to time.
struct User {
  uint64_t replica = 0;
  int64_t begin = 0;     // of its log
  int64_t uploaded = 0;  // the end of the last piece that it knows of
  absl::Time time;
};
absl::Status NoteUser(Objects& objects, const std::string& folder, uint32_t place, const User& user);
absl::StatusOr<std::vector<User>> UsersOf(Objects& objects, const std::string& folder);

// Where the log's moved segments were when it began to use this folder. Empty: it had none.
struct Earlier {
  absl::Time until;
  std::set<std::string> folders;
};
absl::Status NoteEarlier(Objects& objects, const std::string& folder, const Earlier& earlier);
absl::StatusOr<Earlier> EarlierOf(Objects& objects, const std::string& folder);

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_LOG_FOLDERS_H_
