#ifndef FULMAR_FULMAR_RESTORE_COMMAND_H_
#define FULMAR_FULMAR_RESTORE_COMMAND_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

struct DataPart;  // backup_place.h

struct RestoreArguments {
  std::string from, data;
  std::optional<int64_t> generation;  // nothing: the newest
  std::string log;                    // "broker" or "offset"; empty: all that the source has
  std::string tier_location;          // where a broker's closed segments go; empty: they stay on the disk
  std::optional<uint64_t> replica;    // that gets the data; nothing: see ReplicaThatGetsData()
  bool partial = false;
  bool replace = false;  // the logs that the data folder has
  bool apply_retention = false;
  bool joins = false;  // as ReplicaSet::joins of this server
  // Only for RestoreServer():
  absl::Time at = absl::InfiniteFuture();  // no later generation is used
  bool dry_run = false;
  bool fence = false;                    // the restored cluster replaces a lost one, whose servers it stops
  std::vector<std::string> old_servers;  // of that cluster, beyond those that the backup names
};
// `fulmar restore`: makes a data folder for a replica that is alone, from a backup or from a broker's object storage.
// Says what it did on standard error. Blocking. Errors: ResourceExhausted (it would not fit, and nothing was changed),
// and those of backup::RestoreCopy().
absl::Status Restore(const RestoreArguments& arguments);

// `fulmar restore ROLE`: the same command on each machine of a cluster. It restores the logs that the server with these
// options keeps, if that is the replica which gets the data. Any other replica is left empty, and waits for that one.
// Errors: FailedPrecondition (the backup does not say whom to fence), and as Restore(), ChooseBackups(),
// CheckAreOfOneCluster() and ReplicaThatGetsData().
absl::Status RestoreServer(const std::string& role, const ProcessOptions& options, RestoreArguments arguments);

// Makes these logs of `arguments.data` wait until a leader fills them. Two empty replicas would otherwise found a new
// log, if they started before those with the data. With `arguments.replace`, what they have is moved aside.
// Errors: AlreadyExists (without that), Unavailable (a server uses one), as Files.
absl::Status LeaveEmpty(const std::vector<DataPart>& parts, const RestoreArguments& arguments);

// Errors: FailedPrecondition (a restore into this folder has failed or was interrupted).
absl::Status CheckRestoreHasEnded(const std::string& log_dir);
// For a broker. Errors: FailedPrecondition (it would start empty, because the wrong backup was restored for it).
absl::Status CheckIsNotOnlyOffsetBackup(const std::string& data);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RESTORE_COMMAND_H_
