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

absl::Status RunWithRestarts(Role role, Config& config, absl::FunctionRef<absl::Status(Process&)> run) {
  common::PosixFiles files;
  while (true) {
    FULMAR_RETURN_IF_ERROR(CheckIsNotFenced(files, role, config.options().server.data));
    Process process(role, config);
    FULMAR_RETURN_IF_ERROR(run(process));
    if (!process.restarts() || IsToldToEnd()) return absl::OkStatus();
    FULMAR_LOG(kInfo, "starting_again", {{"role", NameOf(role)}});
  }
}

absl::Status RunRole(Role role, Config& config) {
  return RunWithRestarts(role, config, [](Process& process) {
    return process.is_alone() ? RunStandalone(process) : RunServices(process);
  });
}

}  // namespace fulmar
