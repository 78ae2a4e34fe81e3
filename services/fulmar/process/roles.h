#ifndef FULMAR_FULMAR_ROLES_H_
#define FULMAR_FULMAR_ROLES_H_

#include "absl/status/status.h"
#include "services/fulmar/config/budgets.h"
#include "services/fulmar/config/config.h"

namespace fulmar {

enum class Role { kStandalone, kRegistry, kBroker, kOffset };

// As the command line and the cluster's status say it.
const char* NameOf(Role role);
// As in common/grpc/addressee.h. Not for kStandalone.
const char* AddresseeOf(Role service);
inline KeptLogs LogsOf(Role role) {
  return {.shard = role == Role::kStandalone || role == Role::kBroker, .offset = role == Role::kStandalone || role == Role::kOffset};
}

// Starts the role, runs until SIGTERM or SIGINT (SIGHUP reads the configuration again), shuts down: refuse new calls, answer the
// parked, flush, sync. On the main thread, with those signals blocked. The error is what start-up could not use, or what made it stop.
absl::Status RunRole(Role role, Config& config);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLES_H_
