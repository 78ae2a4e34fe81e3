#include "services/fulmar/secure/settings.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "services/common/net/loopback.h"
#include "services/fulmar/secure/users.h"

namespace fulmar::secure {
namespace {

constexpr int kMetricsPort = 9464;

constexpr char kConfiguration[] = R"(# The configuration of %s. `fulmar config --describe --yaml` prints all settings.
server.listen: "%s"
server.metrics: "%s"
server.data: /var/lib/fulmar
%s
# $CONFIG_DIR is the folder of this file.
server.tls.mode: only
server.tls.certificate: $CONFIG_DIR/tls.crt
server.tls.key: $CONFIG_DIR/tls.key
server.tls.authority: $CONFIG_DIR/ca.crt
security.acl: $CONFIG_DIR/acl.yaml
)";

constexpr char kProfile[] = R"(%1$s:
  endpoint: "%2$s"
  tls: true
  ca: $CONFIG_DIR/ca.crt
  access-key: %3$s
  secret-file: $CONFIG_DIR/%3$s.secret
)";

// The address by which others know a machine is often not its own, as in a container or behind NAT.
std::string ListeningHost(const std::string& host) {
  if (common::IsLoopbackHost(host)) return host;
  return host.contains(':') ? "::" : "0.0.0.0";
}

}  // namespace

std::string ConfigurationOf(const Machine& machine, const Plan& plan) {
  const std::string host = ListeningHost(machine.address.host);
  return absl::StrFormat(kConfiguration, machine.address.host, common::FormatHostPort({host, machine.address.port}),
                         common::FormatHostPort({host, kMetricsPort}),
                         plan.machines.size() > 1 ? PeerSettingsOf(machine, plan) : "");
}

std::string PeerSettingsOf(const Machine& machine, const Plan& plan) {
  return absl::StrCat("server.advertise: \"", common::FormatHostPort(machine.address),
                      "\"\nserver.peers: ", plan.Peers(), "\n");
}

std::string ProfilesOf(const Plan& plan) {
  const std::string endpoints = absl::StrJoin(plan.machines, ",", [](std::string* out, const Machine& machine) {
    out->append(common::FormatHostPort(machine.address));
  });
  return absl::StrFormat(kProfile, "default", endpoints, kAdmin) +
         absl::StrFormat(kProfile, kApplication, endpoints, kApplication);
}

}  // namespace fulmar::secure
