#ifndef FULMAR_FULMAR_ROLE_MAINS_H_
#define FULMAR_FULMAR_ROLE_MAINS_H_

#include <functional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "services/fulmar/config/config.h"
#include "services/fulmar/process/roles.h"

namespace fulmar {

class Process;

// Each is empty if there is no such port.
struct HttpAddresses {
  std::string messages, console;
};
// A standalone server without peers, from start to end. `on_started` runs when all ports are open.
absl::Status RunStandalone(Process& process, const std::function<void(const HttpAddresses&)>& on_started = nullptr);

// Calls `run` with a new process, and again for as long as that ends with Process::Restart().
absl::Status RunWithRestarts(Role role, Config& config, absl::FunctionRef<absl::Status(Process&)> run);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLE_MAINS_H_
