#ifndef FULMAR_FULMAR_ROLE_MAINS_H_
#define FULMAR_FULMAR_ROLE_MAINS_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "services/fulmar/config/config.h"

namespace fulmar {

class Process;

// Each is empty if there is no such port.
struct HttpAddresses {
  std::string messages, console;
};
// A standalone server without peers, from start to end. `on_started` runs when all ports are open.
absl::Status RunStandalone(Config& config,
                           const std::function<void(Process&, const HttpAddresses&)>& on_started = nullptr);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLE_MAINS_H_
