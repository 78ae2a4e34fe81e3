#ifndef FULMAR_FULMAR_RESTORED_REPLICA_H_
#define FULMAR_FULMAR_RESTORED_REPLICA_H_

#include <string>

#include "absl/status/status.h"
#include "services/fulmar/process/process.h"

namespace fulmar {

// A restored or recovered replica leads without a vote, so it must not start beside replicas that kept their data.
// Before the log is opened. Waits some seconds for each replica that is silent, unless the log has other voters.
// Errors: FailedPrecondition.
absl::Status CheckMayLeadAlone(Process& process, const ReplicaLink& link, const std::string& log_dir);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RESTORED_REPLICA_H_
