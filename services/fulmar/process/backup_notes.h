#ifndef FULMAR_FULMAR_BACKUP_NOTES_H_
#define FULMAR_FULMAR_BACKUP_NOTES_H_

#include <string>
#include <vector>

#include "services/common/monitoring/metrics.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/replica_link.h"
#include "services/fulmar/process/roles.h"

namespace fulmar {

class Process;

// The server's side of services/backup/server_notes.h.

// Adds a metric with the time of the last backup for each log of the role.
void ShowLastBackups(Machine& machine, Role role, const DataDirs& dirs, std::vector<common::Metrics::Callback>& shown);

// A standalone server writes down that its two logs belong together, so that a copy of its folder with only one of them
// is known to be incomplete. A broker or an offset service takes that back.
void NoteParts(common::Files& files, Role role, const std::string& data);

// Writes down how to call the replicas, and tells `link` whether its log was backed up, now and whenever either
// changes. At the first start, it also notes where the folder is. Borrows `link` until the process has shut down.
void KeepBackupNotes(Process& process, ReplicaLink& link);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_BACKUP_NOTES_H_
