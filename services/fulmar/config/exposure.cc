#include "services/fulmar/config/exposure.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/net/host_port.h"

namespace fulmar {
namespace {

// Values such as "auto" and "none" are no addresses, and never open a port beyond loopback.
bool IsBeyondLoopback(std::string_view address) {
  return common::ParseHostPort(address).ok() && !common::IsLoopback(address);
}

// The first port that shows or changes messages, as "KEY is ADDRESS". The metrics port does neither.
std::optional<std::string> PortBeyondLoopback(const ProcessOptions& options) {
  for (const auto& [key, address] : {std::pair{"server.listen", options.server.listen},
                                     {"server.classic_listen", options.server.classic_listen},
                                     {"http.listen", options.http.listen},
                                     {"console.listen", options.console.listen}}) {
    if (IsBeyondLoopback(address)) return absl::StrCat(key, " is ", address);
  }
  return std::nullopt;
}

// The first other server that is called on another machine.
std::optional<std::string> ServerBeyondLoopback(const ProcessOptions& options) {
  for (const auto* list :
       {&options.server.peers, &options.broker.replicas, &options.offset.replicas, &options.broker.registries,
        &options.broker.offset_endpoints, &options.registry.offset_endpoints}) {
    for (const std::string& entry : *list) {
      const std::string address = entry.substr(entry.find('@') + 1);  // That is the whole entry if it has no id.
      if (IsBeyondLoopback(address)) return address;
    }
  }
  return std::nullopt;
}

}  // namespace

absl::Status CheckExposure(const ProcessOptions& options) {
  const SecurityOptions& security = options.security;
  const std::optional<std::string> port = PortBeyondLoopback(options);
  if (port && security.acl.empty() && !security.open) {
    return absl::InvalidArgumentError(absl::StrCat(
        *port,
        ", and there are no users, so everybody who reaches that port could read, send and delete everything. Choose "
        "one of these (docs/security.md):\n"
        "  - Run `fulmar secure FOLDER MACHINE...`, which makes certificates, users and the configuration.\n"
        "  - If you trust the whole network, set `security.open: true` (FULMAR_SECURITY_OPEN=true)."));
  }
  const std::optional<std::string> server = ServerBeyondLoopback(options);
  if (server && !security.acl.empty() && options.server.tls_authority.empty() && !security.allow_plaintext) {
    return absl::InvalidArgumentError(absl::StrCat(
        "this server has users but no server.tls.authority, so it would call ", *server,
        " in plaintext, and whoever sees a call could act as a server. Choose one of these (docs/security.md):\n"
        "  - Give all servers certificates and server.tls.authority; `fulmar secure` makes them.\n"
        "  - If you trust the whole network, set `security.allow_plaintext: true` "
        "(FULMAR_SECURITY_ALLOW_PLAINTEXT=true)."));
  }
  return absl::OkStatus();
}

security::AccessOptions AccessOptionsOf(const ProcessOptions& options) {
  return {.guesses_per_second = options.security.guesses_per_second,
          .allows_plaintext = options.security.allow_plaintext,
          .is_beyond_loopback = PortBeyondLoopback(options).has_value()};
}

}  // namespace fulmar
