#ifndef FULMAR_FULMAR_ROLE_MAINS_H_
#define FULMAR_FULMAR_ROLE_MAINS_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "services/fulmar/config/config.h"

namespace fulmar {

class Process;

// What each role consists of, start to end; see RunRole().

// Each is empty if there is no such port.
struct HttpAddresses {
  std::string messages, console;
};
// `on_started` runs when all ports are open.
absl::Status RunStandalone(Config& config,
                           const std::function<void(Process&, const HttpAddresses&)>& on_started = nullptr);
absl::Status RunRegistry(Config& config);
absl::Status RunBroker(Config& config);
absl::Status RunOffset(Config& config);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLE_MAINS_H_
