#ifndef FULMAR_FULMAR_BACKUP_KINSHIP_H_
#define FULMAR_FULMAR_BACKUP_KINSHIP_H_

#include <vector>

#include "absl/status/status.h"
#include "services/fulmar/commands/backup_choice.h"

namespace fulmar {

// Checks that the chosen generations are of one cluster. That is so if their manifests name the same one. Backups of
// older formats name none, and an offset service that has started empty has a new one. Then a shard belongs to the
// cluster if the service's backup knows its log or one of its topics, whose ids are random.
//
// For that, it reads the service's log, and each shard's log up to the first such record, which is nearly always in the
// first piece. If there is nothing to compare, or a backup is damaged, it says so on standard error. Blocking.
// Errors: FailedPrecondition, as Target.
absl::Status CheckAreOfOneCluster(const std::vector<LogBackup>& backups);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_BACKUP_KINSHIP_H_
