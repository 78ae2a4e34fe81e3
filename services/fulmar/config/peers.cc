#include "services/fulmar/config/peers.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/http2/socket.h"
#include "services/common/net/host_port.h"

namespace fulmar {
namespace {

absl::StatusOr<bool> LeadsToListener(const common::HostPort& peer, const common::HostPort& listen) {
  if (peer.port != listen.port) return false;
  FULMAR_ASSIGN_OR_RETURN(std::vector<common::SocketAddress> addresses, common::Resolve(peer));
  if (listen.host == "0.0.0.0")
    std::erase_if(addresses, [](const auto& one) { return one.bytes.ss_family != AF_INET; });
  if (listen.host == "0.0.0.0" || listen.host == "::") return std::ranges::any_of(addresses, common::IsOfThisMachine);
  FULMAR_ASSIGN_OR_RETURN(const std::vector<common::SocketAddress> own, common::Resolve(listen));
  return std::ranges::find_first_of(addresses, own) != addresses.end();
}

// Errors: Unavailable (none is known to lead there, but a name does not resolve).
absl::StatusOr<std::vector<std::string>> ThoseOfListener(std::vector<std::string> addresses,
                                                         const std::string& listen) {
  if (std::ranges::count(addresses, listen) > 0) return std::vector{listen};
  FULMAR_ASSIGN_OR_RETURN(const common::HostPort listener, common::ParseHostPort(listen));
  absl::Status unresolved;
  std::erase_if(addresses, [&](const std::string& address) {
    const absl::StatusOr<bool> leads = LeadsToListener(*common::ParseHostPort(address), listener);
    unresolved.Update(leads.status());
    return !leads.value_or(false);
  });
  if (!addresses.empty() || unresolved.ok()) return addresses;
  return absl::UnavailableError(
      absl::StrCat("no address in the list of replicas leads to this server, which listens on ", listen,
                   ", and a name does not resolve: ", unresolved.message()));
}

absl::StatusOr<std::vector<std::string>> AddressesOfPeers(const std::vector<std::string>& peers) {
  std::set<uint64_t> ids;
  std::vector<std::string> addresses;
  for (const std::string& text : peers) {
    FULMAR_ASSIGN_OR_RETURN(const Replica peer, ParseReplica(text));
    if (!ids.insert(peer.id).second || std::ranges::count(addresses, peer.endpoint) > 0)
      return absl::InvalidArgumentError(
          absl::StrCat("server.peers: ", text, " has the id or the address of another one"));
    addresses.push_back(peer.endpoint);
  }
  return addresses;
}

absl::Status FindOwnPeer(ServerOptions& server) {
  if (server.peers.empty()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> addresses, AddressesOfPeers(server.peers));
  const std::string all = absl::StrJoin(server.peers, ", ");
  if (!server.advertise.empty()) {
    if (std::ranges::count(addresses, server.advertise) > 0) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat("server.advertise is ", server.advertise, ", which is none of server.peers (", all, ")"));
  }
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> own, ThoseOfListener(addresses, server.listen));
  if (own.size() != 1) {
    return absl::InvalidArgumentError(absl::StrCat(
        own.empty() ? "none of server.peers (" : "several of server.peers (", all, own.empty() ? ") leads" : ") lead",
        " to this server, which listens on ", server.listen,
        ": correct server.listen (--listen), or name its address in the list with server.advertise (--advertise)"));
  }
  server.advertise = own.front();
  return absl::OkStatus();
}

// ReplicasOf() says what is wrong with the list, and if this process is not in it.
absl::Status FindOwnReplica(const std::vector<std::string>& replicas, int64_t id, ServerOptions& server) {
  const auto addresses = AddressesOfPeers(replicas);
  if (id != 0 || !server.advertise.empty() || !addresses.ok()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> own, ThoseOfListener(*addresses, server.listen));
  if (own.size() == 1) server.advertise = own.front();
  return absl::OkStatus();
}

}  // namespace

void SpreadPeers(ProcessOptions& options) {
  if (options.server.peers.empty()) return;
  options.broker.replicas = options.offset.replicas = options.server.peers;
  options.broker.replica_id = options.offset.replica_id = 0;
  options.broker.registries = AddressesOfPeers(options.server.peers).value_or(std::vector<std::string>());
  options.broker.offset_endpoints = options.registry.offset_endpoints = options.broker.registries;
  options.registry.route_mode = "gateway";
}

absl::Status FindItself(std::string_view role, ProcessOptions& options) {
  if (role == "broker") return FindOwnReplica(options.broker.replicas, options.broker.replica_id, options.server);
  if (role == "offset") return FindOwnReplica(options.offset.replicas, options.offset.replica_id, options.server);
  return role == "standalone" ? FindOwnPeer(options.server) : absl::OkStatus();
}

}  // namespace fulmar
