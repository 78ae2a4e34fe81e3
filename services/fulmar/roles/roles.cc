#include "services/fulmar/process/roles.h"

#include <csignal>

#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/common/monitoring/log.h"
#include "services/fulmar/roles/fence.h"
#include "services/fulmar/roles/role_mains.h"
#include "services/fulmar/roles/services.h"

namespace fulmar {
namespace {

bool IsToldToEnd() {
  sigset_t pending;
  return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}

}  // namespace

absl::Status RunRole(Role role, Config& config) {
  common::PosixFiles files;
  const bool is_alone = role == Role::kStandalone && config.options().server.peers.empty();
  while (true) {
    FULMAR_RETURN_IF_ERROR(CheckIsNotFenced(files, role, config.options().server.data));
    const absl::Status ended = is_alone ? RunStandalone(config) : RunServices(role, config);
    if (!absl::IsAborted(ended)) return ended;  // Otherwise, Process::Restart() was called.
    if (IsToldToEnd()) return absl::OkStatus();
    FULMAR_LOG(kInfo, "starting_again", {{"role", NameOf(role)}});
  }
}

}  // namespace fulmar
