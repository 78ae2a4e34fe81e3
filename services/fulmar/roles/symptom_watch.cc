#include "services/fulmar/roles/symptom_watch.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <utility>

#include "fulmar/members/v1/members.pb.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar {
namespace {

constexpr absl::Duration kBetweenEchoes = absl::Seconds(1), kTimeForEcho = absl::Milliseconds(1500);
// This is more than an Ethernet packet holds.
constexpr size_t kEchoBytes = 2048;

}  // namespace

void SymptomWatch::Start() {
  if (logs_.empty()) return;
  process_.control().Post([self = shared_from_this()] { self->Look(); });
}

void SymptomWatch::Stop() {
  common::RunAndWait(process_.control(), [this] {
    stopped_ = true;
    paths_.clear();
  });
}

void SymptomWatch::Look() {
  if (stopped_) return;
  process_.control().After(kBetweenEchoes, [self = shared_from_this()] { self->Look(); });
  // With an expired certificate, only the connections that are open go on, and the echoes use those.
  const bool takes_no_connections =
      process_.own_tls() != nullptr && process_.certificate_expiry() <= process_.machine().clock.Now();
  std::set<std::string> needed;
  for (const auto& [members, own] : logs_) {
    const members::Directory directory = members.directory();
    const std::set<std::string> replicas = directory.OtherReplicas();
    // A replica that is alone could hand over to nobody.
    std::set<std::string> gateways = replicas.empty() ? std::set<std::string>() : directory.Registries();
    gateways.erase(process_.advertised());
    for (const std::set<std::string>& addresses : {std::cref(replicas), std::cref(gateways)}) {
      for (const std::string& address : addresses) {
        if (needed.insert(address).second) SendEcho(address, members.service());
      }
    }
    own.SetSymptom(log::Symptom::kWrongClock, process_.clock_error() != absl::ZeroDuration());
    own.SetSymptom(log::Symptom::kUnreached,
                   takes_no_connections || AreMostBroken(replicas) || AreMostBroken(gateways));
    if (process_.has_peers() && members.service() == Role::kBroker) FollowVerdict(own);
  }
  std::erase_if(paths_, [&needed](const auto& path) { return !needed.contains(path.first); });
}

void SymptomWatch::SendEcho(const std::string& address, Role service) {
  Path& path = paths_[address];
  if (std::exchange(path.awaits_echo, true)) return;
  // TCP would repeat the lost packet ever more rarely, and so hide for long that the network is mended.
  if (path.channel == nullptr || (path.is_broken && path.channel->GetState(false) == GRPC_CHANNEL_READY)) {
    path.channel = process_.ChannelTo(service, address, Connection::kOwn);
    path.client = std::make_unique<common::RpcClient>(process_.server().clients(), path.channel,
                                                      "fulmar.members.v1.MemberService");
  }
  members::v1::Padding padding;
  padding.set_bytes(std::string(kEchoBytes, '\0'));
  path.client->Unary<members::v1::Padding>(
      "Echo", padding, kTimeForEcho,
      [self = shared_from_this(), address](const grpc::Status& status, const grpc::ClientContext&,
                                           members::v1::Padding&) {
        self->process_.control().Post([self, address, code = status.error_code()] { self->OnEcho(address, code); });
      });
}

void SymptomWatch::OnEcho(const std::string& address, grpc::StatusCode code) {
  const auto path = paths_.find(address);
  if (path == paths_.end()) return;
  path->second.awaits_echo = false;
  // A refusal has also passed the network. Version 0.4.0 does not know the call.
  path->second.is_broken = code == grpc::StatusCode::DEADLINE_EXCEEDED || code == grpc::StatusCode::UNAVAILABLE;
}

bool SymptomWatch::AreMostBroken(const std::set<std::string>& addresses) const {
  const auto is_broken = [this](const std::string& address) { return paths_.at(address).is_broken; };
  return 2 * std::ranges::count_if(addresses, is_broken) > std::ssize(addresses);
}

void SymptomWatch::FollowVerdict(log::ReplicaControl& shard) {
  shard.Replicas([self = shared_from_this()](const absl::StatusOr<log::ReplicaGroup>& group) {
    const bool is_cut_off = group.ok() && std::ranges::any_of(group->replicas, [&](const log::ReplicaState& one) {
                              return one.id == group->own && one.ailment == log::Ailment::kNetwork;
                            });
    self->process_.control().Post([self, is_cut_off] {
      if (!self->stopped_) self->process_.SetCutOff(is_cut_off);
    });
  });
}

}  // namespace fulmar
