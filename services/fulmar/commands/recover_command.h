#ifndef FULMAR_FULMAR_RECOVER_COMMAND_H_
#define FULMAR_FULMAR_RECOVER_COMMAND_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

struct RecoverArguments {
  std::string role;                 // "standalone", "broker" or "offset"
  std::vector<uint64_t> survivors;  // all replicas that still have their data
  bool replace = false;             // the data of a replica that is not among them
  std::string confirmation;
};

// `fulmar recover`, for a stopped server whose logs have lost a majority of their replicas for good.
//
// With `survivors`, it is the same command on each machine: those replicas become the only voters, and any other is
// left empty and waits for them. Without, it makes this replica of one log the only one if `confirmation` is right, and
// otherwise says what would happen and how to confirm it.
// Errors: FailedPrecondition (not confirmed; no majority is lost; a lost replica answers), DataLoss (a survivor is
// damaged), those of log::GoOnAlone() and LeaveEmpty().
absl::Status Recover(const ProcessOptions& options, RecoverArguments arguments);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RECOVER_COMMAND_H_
