#ifndef FULMAR_FULMAR_COMMANDS_PRESENT_MEMBERS_H_
#define FULMAR_FULMAR_COMMANDS_PRESENT_MEMBERS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "services/common/files/files.h"

// Who the replicas of a stopped cluster are. The configuration only says where the cluster began, so it may name
// machines that were replaced since. All calls block.
namespace fulmar {

struct KnownMembers {
  uint64_t own = 0;
  std::set<uint64_t> configured;  // with this replica
  std::set<uint64_t> of_backup;   // empty: an earlier version has made it
  std::set<uint64_t> of_folder;   // empty: the folder is lost, or knows no other replica
};

// For KnownMembers::of_folder.
std::set<uint64_t> MembersOfFolder(common::Files& files, const std::string& log_dir);

// All machines read the same backup, so that decides: the lowest of its ids gets the data. A machine that knows better
// refuses, because otherwise nobody might get it. `wanted` is the operator's choice.
// Errors: FailedPrecondition (with the option to add), InvalidArgument (nobody knows that replica).
absl::StatusOr<uint64_t> ReplicaThatGetsData(const KnownMembers& known, std::optional<uint64_t> wanted);

// The registries of the machines that `fulmarctl node replace` has taken out, as the replica in `log_dir` knew them.
std::set<std::string> ForgottenByFolder(common::Files& files, const std::string& log_dir);
// Tells a restored or emptied replica, so that its status does not miss these machines. Errors: as Files.
absl::Status NoteForgotten(common::Files& files, const std::string& log_dir, const std::set<std::string>& forgotten);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_COMMANDS_PRESENT_MEMBERS_H_
