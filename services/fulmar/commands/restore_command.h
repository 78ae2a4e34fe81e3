#ifndef FULMAR_FULMAR_RESTORE_COMMAND_H_
#define FULMAR_FULMAR_RESTORE_COMMAND_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"

namespace fulmar {

struct RestoreArguments {
  std::string from, data;
  std::optional<int64_t> generation;  // nothing: the newest
  std::string log;                    // "broker" or "offset"; empty: all that the source has
  std::string tier_location;          // where a broker's closed segments go; empty: they stay on the disk
  uint64_t replica = 1;
  bool partial = false;
};
// `fulmar restore`: makes a data folder for a replica that is alone, from a backup or from a broker's object storage.
// Says what it did on standard error. Blocking. Errors: ResourceExhausted (it would not fit, and nothing was changed),
// and those of backup::RestoreCopy().
absl::Status Restore(const RestoreArguments& arguments);

// Errors: FailedPrecondition (a restore into this folder has failed or was interrupted).
absl::Status CheckRestoreHasEnded(const std::string& log_dir);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RESTORE_COMMAND_H_
