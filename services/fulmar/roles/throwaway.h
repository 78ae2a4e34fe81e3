#ifndef FULMAR_FULMAR_THROWAWAY_H_
#define FULMAR_FULMAR_THROWAWAY_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/fulmar/config/config.h"

namespace fulmar {

// The loaded configuration of a throw-away server: free ports and small files, unless `flags` say otherwise. It ignores
// the environment, which may describe a real server. The caller sets server.data. Errors: InvalidArgument.
absl::StatusOr<std::unique_ptr<Config>> ThrowawayConfig(const std::vector<std::string>& flags);

// Runs a standalone server as RunRole() does. When that serves, this applies the file `definitions`, if one is named,
// and prints the addresses. The server also ends if either fails, or if the parent process is gone.
absl::Status RunThrowaway(Config& config, const std::string& definitions);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_THROWAWAY_H_
