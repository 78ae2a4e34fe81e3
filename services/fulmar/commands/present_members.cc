#include "services/fulmar/commands/present_members.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/log/backup/log_copy.h"
#include "services/members/directory.h"

namespace fulmar {

std::set<uint64_t> MembersOfFolder(common::Files& files, const std::string& log_dir) {
  const absl::StatusOr<log::LogFacts> facts = log::ReadLogFacts(files, log_dir);
  if (!facts.ok()) return {};
  const std::optional<log::RaftState>& state = facts->state;
  // An empty replica has only its configured list.
  if (!state || state->members_index.value == 0) return {};
  std::set<uint64_t> ids(state->voters.begin(), state->voters.end());
  ids.insert(state->learners.begin(), state->learners.end());
  return ids.size() > 1 ? ids : std::set<uint64_t>();
}

absl::StatusOr<uint64_t> ReplicaThatGetsData(const KnownMembers& known, std::optional<uint64_t> wanted) {
  if (wanted) {
    std::set<uint64_t> all = known.configured;
    all.insert(known.of_folder.begin(), known.of_folder.end());
    if (known.configured.size() > 1) all.insert(known.of_backup.begin(), known.of_backup.end());
    if (all.contains(*wanted)) return *wanted;
    return absl::InvalidArgumentError(
        absl::StrCat("--replica is ", *wanted, ", expected one of ", absl::StrJoin(all, ", ")));
  }
  if (known.configured.size() == 1) return known.own;
  // New machines may have ids of their own.
  const bool is_same_cluster = std::ranges::find_first_of(known.of_backup, known.configured) != known.of_backup.end();
  const uint64_t chosen = *(is_same_cluster ? known.of_backup : known.configured).begin();
  const std::set<uint64_t>& present = known.of_folder.empty() ? known.configured : known.of_folder;
  if (present.contains(chosen)) return chosen;
  return absl::FailedPreconditionError(absl::StrCat(
      "replica ", chosen, " would get the data, but ", known.of_folder.empty() ? "this server's list" : "this folder",
      " says that the replicas are ", absl::StrJoin(present, ", "),
      ". Nothing was changed. Run the command on every machine with the same choice, such as --replica ",
      *present.begin()));
}

std::set<std::string> ForgottenByFolder(common::Files& files, const std::string& log_dir) {
  return members::ForgottenIn(common::ReadWholeFile(files, members::StoredPath(log_dir)).value_or(""));
}

absl::Status NoteForgotten(common::Files& files, const std::string& log_dir, const std::set<std::string>& forgotten) {
  if (forgotten.empty()) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(log_dir));
  return common::ReplaceFile(files, members::StoredPath(log_dir), members::TextOfForgotten(forgotten));
}

}  // namespace fulmar
