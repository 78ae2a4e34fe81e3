#include "services/fulmar/roles/message_calls.h"

#include <utility>

#include "fulmar/version.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/fulmar/config/client_memory.h"

namespace fulmar {

absl::Status MessageCalls::Open(Process& process) {
  service_ = std::make_unique<messages::GrpcService>(process.machine().clock, process.refusals());
  process.server().AddService(*service_);

  const HttpOptions& options = process.options().http;
  const ServerOptions& server = process.options().server;
  if (options.listen.empty()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(http1::Guards guards, http1::Guards::Create("", options.proxies, "http"));
  const absl::StatusOr<common::Listener*> listener = process.server().ListenForHttp1(options.listen);
  if (!listener.ok()) return Annotate(listener.status(), "http.listen");
  const bool allows_plaintext = options.allow_plaintext || process.options().security.allow_plaintext;
  port_ = std::make_unique<messages::HttpPort>(
      messages::HttpPort::Options{std::move(guards), allows_plaintext, ClientMemoryBytes(server), Version()},
      messages::HttpPort::Env{**listener, process.server(), process.access(), process.machine().clock,
                              process.refusals()});
  process.options_for_restart().http.listen = address_ = common::FormatHostPort((*listener)->address());
  FULMAR_LOG(kInfo, "http_listening", {{"address", address_}});
  return absl::OkStatus();
}

void MessageCalls::Start() {
  if (port_ != nullptr) port_->Start();
}

void MessageCalls::Stop() {
  if (port_ != nullptr) port_->Stop();
}

}  // namespace fulmar
