#include "services/fulmar/roles/announced_registries.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/monitoring/log.h"
#include "services/registry/announce_client.h"

namespace fulmar {

void AnnouncedRegistries::Follow(const std::set<std::string>& addresses, registry::Announcer& announcer) {
  for (const auto& [address, connection] : connections_) {
    if (addresses.contains(address)) continue;
    announcer.Remove(connection.sink);
    FULMAR_LOG(kInfo, "registry_left_out", {{"registry", address}});
  }
  std::erase_if(connections_, [&](const auto& one) { return !addresses.contains(one.first); });
  for (const std::string& address : addresses) {
    Connection& connection = connections_[address];
    if (connection.client != nullptr) continue;
    connection.client =
        std::make_unique<common::RpcClient>(process_.server().clients(), process_.ChannelTo(Role::kRegistry, address),
                                            "fulmar.registry.v1.RegistryService");
    std::unique_ptr<registry::AnnounceSink> sink = SinkFor(address, *connection.client);
    connection.sink = sink.get();
    announcer.Add(std::move(sink));
  }
  // With peers, the process has a registry of its own, which says when it lacks brokers.
  if (!process_.has_peers()) ShowHealth(addresses);
}

void AnnouncedRegistries::ShowHealth(const std::set<std::string>& addresses) {
  constexpr absl::Duration kAnswerDue = absl::Seconds(15);  // A registry restarts in less.
  const absl::Duration now = process_.machine().clock.Steady();
  absl::ReleasableMutexLock lock(&mutex_);
  answered_ = std::min(answered_, now);  // The first round counts as an answer.
  const bool is_found = addresses.empty() || now - answered_ < kAnswerDue;
  lock.Release();
  if (is_found == process_.health_of(Role::kRegistry).ok()) return;
  const std::string why = absl::StrCat("no registry answers this broker, so clients cannot find it; it has tried ",
                                       absl::StrJoin(addresses, ", "));
  process_.SetHealth(Role::kRegistry, is_found ? absl::OkStatus() : absl::UnavailableError(why));
}

std::unique_ptr<registry::AnnounceSink> AnnouncedRegistries::SinkFor(const std::string& address,
                                                                     common::RpcClient& client) {
  registry::RemoteAnnounceSink::Reactions reactions;
  reactions.on_problem = [address](const std::string& problem) {
    if (problem.empty()) {
      FULMAR_LOG(kInfo, "registry_reached", {{"registry", address}});
    } else {
      FULMAR_LOG(kWarn, "registry_problem", {{"registry", address}, {"problem", problem}});
    }
  };
  reactions.on_replicas = [this, address](const std::vector<std::pair<uint64_t, std::string>>& announced) {
    members_.Meet({announced.begin(), announced.end()});
    absl::MutexLock lock(&mutex_);
    reached_.insert(address);
    answered_ = process_.machine().clock.Steady();
  };
  return std::make_unique<registry::RemoteAnnounceSink>(client, std::move(reactions));
}

void AnnouncedRegistries::MarkNeverSeen(std::vector<admin::v1::ServiceStatus>& known) const {
  absl::MutexLock lock(&mutex_);
  for (admin::v1::ServiceStatus& row : known) {
    if (row.role() == "registry" && !reached_.contains(row.endpoint()))
      row.set_presence(admin::v1::PRESENCE_NEVER_SEEN);
  }
}

}  // namespace fulmar
