#ifndef FULMAR_BACKUP_SERVER_NOTES_H_
#define FULMAR_BACKUP_SERVER_NOTES_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/backup/generation.h"
#include "services/common/base/ids.h"
#include "services/common/files/files.h"

namespace fulmar::backup {

// What a server and the commands for backups tell each other in small files beside the folder of a log. So the commands
// need nothing but the data folder. All calls block, and fail as Files does.

// How to call the replicas of a log. It has the paths of secrets, never their content.
struct ReplicasNote {
  std::set<std::string> endpoints;
  std::string tls_certificate, tls_key, tls_authority;  // all empty: the servers call each other in plaintext
  std::string acl;                                      // empty: calls are not signed

  friend bool operator==(const ReplicasNote&, const ReplicasNote&) = default;
};
absl::Status WriteReplicasNote(common::Files& files, const std::string& log_dir, const ReplicasNote& note);
// Errors: NotFound (only earlier versions have used this folder).
absl::StatusOr<ReplicasNote> ReadReplicasNote(common::Files& files, const std::string& log_dir);

// Where a server has first used the folder of a log. A copy of the folder has the same note, but is at another place.
struct HomeNote {
  PlaceMarks place;
  std::vector<Term> recovered_from;  // the log's last term before each `fulmar recover`
};
// Leaves a note that is there as it is.
absl::Status NoteHome(common::Files& files, const std::string& log_dir, const PlaceMarks& place);
absl::Status NoteRecovery(common::Files& files, const std::string& log_dir, Term last);
// The note is empty if the file is missing or damaged.
absl::StatusOr<HomeNote> ReadHomeNote(common::Files& files, const std::string& log_dir);

// `fulmar restore --fence` has declared that this log replaces a lost one, whose servers must stop if they return.
struct FenceNote {
  uint64_t history = 0;             // of the lost log
  std::set<std::string> addresses;  // of its servers
  PlaceMarks place = {};            // where a server has first read the note; empty until then
};
std::string FenceNotePath(const std::string& log_dir);
absl::Status WriteFenceNote(common::Files& files, const std::string& log_dir, const FenceNote& note);
// Errors: NotFound (there is none), DataLoss.
absl::StatusOr<FenceNote> ReadFenceNote(common::Files& files, const std::string& log_dir);

// A backup has met damage in the segment of this position. A server that runs takes the note, and repairs that.
absl::Status NoteDamage(common::Files& files, const std::string& log_dir, LogPosition position);
// Removes the note. Nothing: there is none.
std::optional<LogPosition> TakeDamageNote(common::Files& files, const std::string& log_dir);

// The file that names the logs which belong together in a data folder or a plain copy, one in each line.
std::string PartsPath(const std::string& folder);

// When the last backup began that published a whole copy of this log.
std::string LastBackupPath(const std::string& log_dir);
absl::Status NoteLastBackup(common::Files& files, const std::string& log_dir, absl::Time time);
std::optional<absl::Time> ReadLastBackup(common::Files& files, const std::string& log_dir);

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_SERVER_NOTES_H_
