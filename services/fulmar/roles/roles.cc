#include "services/fulmar/process/roles.h"

#include "services/fulmar/roles/role_mains.h"
#include "services/fulmar/roles/services.h"

namespace fulmar {

absl::Status RunRole(Role role, Config& config) {
  const bool is_alone = role == Role::kStandalone && config.options().server.peers.empty();
  return is_alone ? RunStandalone(config) : RunServices(role, config);
}

}  // namespace fulmar
