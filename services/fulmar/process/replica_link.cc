#include "services/fulmar/process/replica_link.h"

#include <map>
#include <utility>

namespace fulmar {
namespace {

std::vector<replication::Peer> PeersAt(const std::map<uint64_t, std::string>& addresses) {
  std::vector<replication::Peer> peers;
  for (const auto& [id, address] : addresses) peers.push_back({id, address});
  return peers;
}

std::map<uint64_t, std::string> AddressesOf(const std::vector<Replica>& replicas) {
  std::map<uint64_t, std::string> addresses;
  for (const Replica& replica : replicas) addresses[replica.id] = replica.endpoint;
  return addresses;
}

}  // namespace

ReplicaLink::ReplicaLink(std::string log_name, ReplicaSet replicas, Env env, std::shared_ptr<const common::TlsContext> tls)
    : log_name_(std::move(log_name)),
      replicas_(std::move(replicas)),
      env_(env),
      addresses_(AddressesOf(replicas_.all)),
      transport_({.shard = log_name_, .id = replicas_.own_id, .log = [this] { return log_.load(); }}, {env.server.data_plane(), env.random, env.metrics, env.access},
                 PeersAt(AddressesOf(replicas_.all)), std::move(tls)) {
  replicas_.transport = &transport_;
}

std::vector<Replica> ReplicaLink::known() const {
  absl::MutexLock lock(&mutex_);
  std::vector<Replica> known;
  for (const auto& [id, address] : addresses_) known.push_back({id, address});
  return known;
}

void ReplicaLink::DeliverTo(std::function<void(log::ReplicaMessage)> log, std::function<uint32_t()> format_version) {
  handler_.emplace(log_name_, replicas_.own_id, env_.metrics, std::move(log), [this] { return log_.load(); });
  handler_->AskFormatBy(std::move(format_version));
  env_.server.AddService(*handler_);
}

void ReplicaLink::SetAddresses(const std::map<uint64_t, std::string>& addresses) {
  absl::MutexLock lock(&mutex_);
  if (addresses == addresses_) return;
  addresses_ = addresses;
  transport_.SetPeers(PeersAt(addresses_));
}

void ReplicaLink::Stop() {
  transport_.Stop();
  if (handler_.has_value()) handler_->Stop();
}

}  // namespace fulmar
