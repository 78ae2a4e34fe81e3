#ifndef FULMAR_FULMAR_CONFIG_BUDGETS_H_
#define FULMAR_FULMAR_CONFIG_BUDGETS_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "services/fulmar/config/process_options.h"

// How a server divides the memory and the file descriptors that it may use.
namespace fulmar {

// Which logs a process keeps, each with its index.
struct KeptLogs {
  bool shard = false;
  bool offset = false;
};

// Gives the clients and the shard their shares of `limit_bytes`. Makes these, the caches and the buffers fit into it,
// by halving those that have their default size. Returns the keys that it has changed with their new values, or "".
// Errors: FailedPrecondition, with the settings that do not fit.
absl::StatusOr<std::string> FitIntoMemory(int64_t limit_bytes, KeptLogs logs, ProcessOptions& options);

// How many tables one index may keep open in a process with this limit of descriptors.
int OpenTablesOfIndex(int descriptor_limit);

struct DescriptorBudget {
  int extra_connections;  // for other servers, health checks and operators, when clients have all the others
  int kept;               // for everything but the ordinary connections; that includes the extra ones
};
// Errors: FailedPrecondition if hardly any descriptors would be left for clients.
absl::StatusOr<DescriptorBudget> DivideDescriptors(int descriptor_limit, KeptLogs logs);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CONFIG_BUDGETS_H_
