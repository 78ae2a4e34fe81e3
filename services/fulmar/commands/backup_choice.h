#ifndef FULMAR_FULMAR_BACKUP_CHOICE_H_
#define FULMAR_FULMAR_BACKUP_CHOICE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/backup/generation.h"
#include "services/backup/log_restore.h"
#include "services/fulmar/commands/backup_place.h"

namespace fulmar {

// Which generation of each log makes the backup of a cluster. The choice depends on nothing but the backups and the
// rule, so every machine makes the same.
//
// The logs need not be of the same moment: shards give the offset service the topics and groups that it lacks, and take
// back progress beyond their ends. So the newest of each lose and repeat least.

struct BackupRule {
  absl::Time at = absl::InfiniteFuture();  // nothing later, in whole seconds as `fulmar backup list` shows them
  bool takes_incomplete = false;
};

struct LogBackup {
  std::string name;  // of the shard, or "offset"
  DataPart part;
  std::string target;
  backup::Generation generation = {};         // without logs: none fits the rule
  std::vector<std::string> passed_over = {};  // why newer ones are not used

  bool exists() const { return !generation.logs.empty(); }
  const backup::LogCopy& copy() const { return generation.logs.at(part.folder); }
};

// `from` is a target, has targets as its subfolders, or both. Sorted by name. Blocking.
// Errors: NotFound (no backup), FailedPrecondition (two subfolders have the same log), as Target.
absl::StatusOr<std::vector<LogBackup>> ChooseBackups(const std::string& from, const BackupRule& rule);
// Errors: NotFound (also if no generation fits).
absl::StatusOr<const LogBackup*> BackupOf(const std::vector<LogBackup>& backups, const std::string& name);

// As backup::ReadRecords().
absl::Status ReadRecordsOf(const LogBackup& chosen, const log::CopyOptions& options, backup::VisitRecord visit);

// Lines that say which generation it is, and what it lacks.
std::string TextOf(const LogBackup& chosen);
// The same for all, with what restoring each of them costs.
std::string TextOf(const std::vector<LogBackup>& backups);
// What is lost or repeated, as a sentence.
std::string CostOfRestoring(const DataPart& part, const backup::LogCopy& copy);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_BACKUP_CHOICE_H_
