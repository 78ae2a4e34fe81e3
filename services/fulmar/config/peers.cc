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

bool LeadsToListener(const common::HostPort& peer, const common::HostPort& listen) {
  if (peer.port != listen.port) return false;
  const std::vector<common::SocketAddress> none;
  const std::vector<common::SocketAddress> addresses = common::Resolve(peer).value_or(none);
  if (listen.host == "0.0.0.0" || listen.host == "::") return std::ranges::any_of(addresses, common::IsOfThisMachine);
  const std::vector<common::SocketAddress> own = common::Resolve(listen).value_or(none);
  return std::ranges::find_first_of(addresses, own) != addresses.end();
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

}  // namespace

void SpreadPeers(ProcessOptions& options) {
  if (options.server.peers.empty()) return;
  options.broker.replicas = options.offset.replicas = options.server.peers;
  options.broker.replica_id = options.offset.replica_id = 0;
  options.broker.registries = AddressesOfPeers(options.server.peers).value_or(std::vector<std::string>());
  options.broker.offset_endpoints = options.registry.offset_endpoints = options.broker.registries;
  options.registry.route_mode = "gateway";
}

absl::Status FindOwnPeer(ServerOptions& server) {
  if (server.peers.empty()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(std::vector<std::string> own, AddressesOfPeers(server.peers));
  const std::string all = absl::StrJoin(server.peers, ", ");
  if (!server.advertise.empty()) {
    if (std::ranges::count(own, server.advertise) > 0) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat("server.advertise is ", server.advertise, ", which is none of server.peers (", all, ")"));
  }
  if (std::ranges::count(own, server.listen) > 0) {
    server.advertise = server.listen;
    return absl::OkStatus();
  }
  FULMAR_ASSIGN_OR_RETURN(const common::HostPort listen, common::ParseHostPort(server.listen));
  std::erase_if(own, [&](const std::string& peer) { return !LeadsToListener(*common::ParseHostPort(peer), listen); });
  if (own.size() != 1) {
    return absl::InvalidArgumentError(absl::StrCat(
        own.empty() ? "none of server.peers (" : "several of server.peers (", all, own.empty() ? ") leads" : ") lead",
        " to this server, which listens on ", server.listen,
        ": correct server.listen (--listen), or name its address in the list with server.advertise (--advertise)"));
  }
  server.advertise = own.front();
  return absl::OkStatus();
}

}  // namespace fulmar
