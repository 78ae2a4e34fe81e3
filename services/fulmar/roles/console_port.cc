#include "services/fulmar/roles/console_port.h"

#include <string>
#include <utility>

#include "fulmar/version.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"

namespace fulmar {

absl::Status ConsolePort::Open(Process& process, Role role) {
  const ConsoleOptions& options = process.options().console;
  const bool if_free = options.listen == "auto";
  if (options.listen == "none" || (if_free && role != Role::kStandalone)) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(http1::Guards guards, http1::Guards::Create(options.url, options.proxies));

  const std::string address = if_free ? "127.0.0.1:9480" : options.listen;
  const absl::StatusOr<common::Listener*> listener = process.server().ListenForHttp1(address, console::kMaxConnections);
  if (!listener.ok() && !if_free) return Annotate(listener.status(), "console.listen");
  if (!listener.ok()) {
    FULMAR_LOG(kWarn, "console_not_started",
               {{"why", listener.status()}, {"remedy", "name a free address in console.listen"}});
    return absl::OkStatus();
  }
  const bool allows_plaintext = options.allow_plaintext || process.options().security.allow_plaintext;
  console_ = std::make_unique<console::Console>(
      console::Console::Options{std::move(guards), options.read_only, allows_plaintext, Version()},
      console::Console::Env{**listener, process.server().dispatcher(), process.access(), process.machine().clock,
                            process.machine().random});

  FULMAR_ASSIGN_OR_RETURN(common::HostPort bound, common::ParseHostPort(address));
  bound.port = (*listener)->port();
  address_ = common::FormatHostPort(bound);
  if (!if_free) process.options_for_restart().console.listen = address_;
  FULMAR_LOG(kInfo, "console_listening", {{"address", address_}, {"read_only", options.read_only}});
  return absl::OkStatus();
}

void ConsolePort::Start() {
  if (console_ != nullptr) console_->Start();
}

void ConsolePort::Stop() {
  if (console_ != nullptr) console_->Stop();
}

}  // namespace fulmar
