#include "services/fulmar/roles/cluster_members.h"

#include <utility>

#include "services/common/base/history.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/common/threads/run_and_wait.h"
#include "services/log/format/raft_state.h"

namespace fulmar {
namespace {

constexpr absl::Duration kBetweenExchanges = absl::Seconds(1), kTimeForCard = absl::Seconds(1);

std::string LogDirOf(const Process& process, const ReplicaLink& link) {
  const DataDirs dirs(process.options().server.data);
  return link.service() == Role::kBroker ? dirs.broker_log : dirs.offset_log;
}

members::Directory::Options DirectoryOptionsOf(Process& process, const ReplicaLink* link) {
  const ProcessOptions& configured = process.options();
  members::Directory::Options options;
  options.self.set_address(process.advertised());
  options.self.set_process(process.machine().random.Next());
  if (link == nullptr) {
    options.self.set_role(members::v1::ROLE_REGISTRY);
    options.offset_endpoints = configured.registry.offset_endpoints;
    return options;
  }
  options.self.set_role(link->service() == Role::kBroker ? members::v1::ROLE_BROKER : members::v1::ROLE_OFFSET);
  options.self.set_log(link->log_name());
  options.self.set_replica(link->replicas().own_id);
  for (const Replica& replica : link->replicas().all) options.replicas[replica.id] = replica.endpoint;
  // The others may call long before the log is open.
  const absl::StatusOr<log::RaftState> stored = log::ReadRaftState(process.machine().files, LogDirOf(process, *link));
  if (stored.ok()) options.history = stored->roster.history;
  if (link->service() == Role::kBroker) {
    options.offset_endpoints = configured.broker.offset_endpoints;
    options.registries = configured.broker.registries;
  }
  return options;
}

members::Answer AnswerOfExchange(const grpc::Status& status, members::v1::Card& card) {
  if (status.ok()) return {.card = std::move(card)};
  return {.silence = status.error_message().empty() ? "it does not answer" : status.error_message()};
}

}  // namespace

MemberServices::MemberServices(common::GrpcServer& server) {
  server.AddService(exchange_);
  server.AddService(forget_);
}

MemberServices::ExchangeService::ExchangeService(const All& all)
    : RpcService("fulmar.members.v1.MemberService"), all_(all) {
  AddUnary("Exchange", &ExchangeService::Exchange);
  AddUnary("Echo", &ExchangeService::Echo);
}

void MemberServices::ExchangeService::Echo(common::UnaryCall* call, const members::v1::Padding* request,
                                           members::v1::Padding* response) {
  *response = *request;
  call->Finish(grpc::Status::OK);
}

void MemberServices::ExchangeService::Exchange(common::UnaryCall* call, const members::v1::Card* caller,
                                               members::v1::Card* own) {
  for (ClusterMembers* const members : all_)
    *(members == all_.front() ? own : own->add_beside()) = members->Hear(*caller, call->context().peer());
  call->Finish(grpc::Status::OK);
}

MemberServices::ForgetService::ForgetService(const All& all)
    : RpcService("fulmar.members.v1.MemberAdminService", For::kAdmins), all_(all) {
  AddUnary("ForgetRegistry", &ForgetService::ForgetRegistry);
}

void MemberServices::ForgetService::ForgetRegistry(common::UnaryCall* call,
                                                   const members::v1::ForgetRegistryRequest* request,
                                                   members::v1::ForgetRegistryResponse* /*response*/) {
  if (const auto parsed = common::ParseHostPort(request->address()); !parsed.ok())
    return call->Finish({grpc::StatusCode::INVALID_ARGUMENT, std::string(parsed.status().message())});
  // They share the control thread, so the last one answers for all.
  for (ClusterMembers* const members : all_) {
    members->ForgetRegistry(request->address(), [call, is_last = members == all_.back()] {
      if (is_last) call->Finish(grpc::Status::OK);
    });
  }
}

ClusterMembers::Peer::Peer(Process& process, Role service, const std::string& address)
    : channel(process.ChannelTo(service, address)),
      cards(process.server().clients(), channel, "fulmar.members.v1.MemberService"),
      admin(process.server().clients(), channel, "fulmar.admin.v1.AdminService") {}

ClusterMembers::ClusterMembers(Process& process, MemberServices& cards, ReplicaLink* link)
    : process_(process),
      link_(link),
      path_(link == nullptr ? "" : members::StoredPath(LogDirOf(process, *link))),
      directory_(DirectoryOptionsOf(process, link),
                 path_.empty() ? "" : common::ReadWholeFile(process.machine().files, path_).value_or("")) {
  cards.Add(*this);
  Apply(directory());
}

members::v1::Card ClusterMembers::Hear(const members::v1::Card& caller, const std::string& from) {
  absl::MutexLock lock(&mutex_);
  directory_.Hear(caller, from);
  // A call may have been long on its way, so it counts only until there is an answer. It comes before the first vote.
  if (!process_.machine().clock.Knows(caller.replica())) HearClock(caller);
  return OwnCard();
}

members::v1::Card ClusterMembers::OwnCard() const {
  members::v1::Card card = directory_.card();
  card.set_clock_ms(absl::ToUnixMillis(process_.machine().clock.OfMachine()));
  return card;
}

void ClusterMembers::HearClock(const members::v1::Card& card) {
  if (SetsClock() && card.clock_ms() != 0 && directory_.IsOwnReplica(card) &&
      card.replica() != link_->replicas().own_id)
    process_.machine().clock.Hear(card.replica(), absl::FromUnixMillis(card.clock_ms()));
}

void ClusterMembers::ForgetRegistry(const std::string& address, std::function<void()> stored) {
  absl::MutexLock lock(&mutex_);
  directory_.ForgetRegistry(address);
  process_.control().Post([this, stored = std::move(stored)] {
    if (own_ != nullptr && !stopped_) Store(directory());
    stored();
  });
}

void ClusterMembers::Start(log::ReplicaControl* own, OnRegistries on_registries) {
  process_.control().Post([this, own, on_registries = std::move(on_registries)]() mutable {
    own_ = own;
    on_registries_ = std::move(on_registries);
    Apply(directory());
    BeginRound();
  });
}

void ClusterMembers::Stop() {
  common::RunAndWait(process_.control(), [this] { stopped_ = true; });
}

members::Directory ClusterMembers::directory() const {
  absl::MutexLock lock(&mutex_);
  return directory_;
}

void ClusterMembers::Meet(members::Addresses announced) {
  absl::MutexLock lock(&mutex_);
  directory_.Meet(std::move(announced));
  link_->SetAddresses(directory_.replicas());
}

std::vector<admin::v1::ServiceStatus> ClusterMembers::Known() const {
  absl::ReleasableMutexLock lock(&mutex_);
  const members::Directory directory = directory_;
  const std::set<std::string> registries = applied_registries_;
  lock.Release();
  std::vector<admin::v1::ServiceStatus> known;
  const auto add = [&](const char* role, const std::string& address) -> admin::v1::ServiceStatus& {
    admin::v1::ServiceStatus& row = known.emplace_back();
    row.set_role(role);
    row.set_endpoint(address);
    row.set_problem(directory.ProblemWith(address));
    return row;
  };
  for (const std::string& address : registries) {
    // Nobody misses a registry that no configuration names.
    if (directory.IsConfiguredRegistry(address) || directory.HasAnswered(address)) add("registry", address);
  }
  for (const std::string& address : directory.OffsetEndpoints()) add("offset", address);
  for (const auto& [id, address] : directory.replicas()) {
    admin::v1::ServiceStatus& row = add(NameOf(service()), address);
    row.set_log(link_->log_name());
    row.set_replica(id);
    for (const std::string& copy : directory.CopiesOf(id)) row.add_copies(copy);
  }
  return known;
}

ClusterMembers::Peer& ClusterMembers::PeerAt(Role service, const std::string& address) {
  return peers_[address].try_emplace(service, process_, service, address).first->second;
}

// A process answers with all its cards, so any connection that is there will do.
ClusterMembers::Peer& ClusterMembers::AnyPeerAt(const std::string& address) {
  const auto known = peers_.find(address);
  return known == peers_.end() ? PeerAt(service(), address) : known->second.begin()->second;
}

// No round waits for it, because a log may be busy for long while it starts.
void ClusterMembers::AskOwnLog() {
  if (own_ == nullptr || std::exchange(asks_own_log_, true)) return;
  own_->Replicas([this](absl::StatusOr<log::ReplicaGroup> group) {
    process_.control().Post([this, group = std::move(group)] {
      asks_own_log_ = false;
      if (group.ok()) KnowOwnLog(*group);
    });
  });
}

void ClusterMembers::KnowOwnLog(const log::ReplicaGroup& group) {
  const bool is_shard = service() == Role::kBroker;
  members::Directory::OwnLog own{.identity = is_shard ? link_->known_log() : 0,
                                 .term = static_cast<uint64_t>(group.term.value),
                                 .leader = group.leader,
                                 .history = group.history};
  for (const log::ReplicaState& replica : group.replicas) {
    if (group.has_log) own.members.insert(replica.id);
    if (group.has_log && replica.voter) own.voters.insert(replica.id);
  }
  absl::MutexLock lock(&mutex_);
  directory_.Know(std::move(own));
  if (is_shard) return;
  link_->KnowLog(group.has_log ? directory_.cluster() : 0);
}

void ClusterMembers::BeginRound() {
  if (stopped_) return;
  AskOwnLog();
  const members::Directory known = directory();
  const std::set<std::string> addresses = known.ToAsk();
  std::erase_if(peers_, [&](const auto& peer) { return !addresses.contains(peer.first); });
  if (addresses.empty()) return EndRound();
  members::v1::Card own;
  {
    absl::MutexLock lock(&mutex_);
    own = OwnCard();
  }
  const absl::Duration stale_at = process_.machine().clock.Steady() + kTimeForCard;
  for (const std::string& address : addresses) {
    auto answered = [this, address, stale_at, asked = addresses.size()](
                        const grpc::Status& status, const grpc::ClientContext&, members::v1::Card& card) {
      process_.control().Post([this, address, stale_at, asked, answer = AnswerOfExchange(status, card)] {
        if (answer.card && process_.machine().clock.Steady() < stale_at) HearClocks(*answer.card);
        answers_[address] = answer;
        if (answers_.size() == asked) EndRound();
      });
    };
    AnyPeerAt(address).cards.Unary<members::v1::Card>("Exchange", own, kTimeForCard, std::move(answered));
  }
}

void ClusterMembers::HearClocks(const members::v1::Card& answer) {
  absl::MutexLock lock(&mutex_);
  HearClock(answer);
  for (const members::v1::Card& card : answer.beside()) HearClock(card);
}

void ClusterMembers::EndRound() {
  if (stopped_) return;
  {
    absl::MutexLock lock(&mutex_);
    directory_.Take(std::exchange(answers_, {}), process_.machine().random.Next());
  }
  const members::Directory known = directory();
  Store(known);
  if (known.ClusterToLog() != 0) name_cluster_(known.ClusterToLog());
  Apply(known);
  if (SetsClock()) WatchClock();
  process_.control().After(kBetweenExchanges, [this] { BeginRound(); });
}

void ClusterMembers::WatchClock() {
  members::AgreedClock& clock = process_.machine().clock;
  const members::Directory known = directory();
  std::set<uint64_t> replicas;
  for (const auto& [id, address] : known.replicas()) replicas.insert(id);
  clock.KeepOnly(replicas);
  if (const absl::Duration error = clock.Error(); error != absl::ZeroDuration()) {
    FULMAR_LOG_EVERY(absl::Minutes(10), kError, "clock_differs",
                     {{"ahead_by", absl::Trunc(error, absl::Seconds(1))},
                      {"effect", "this process uses the time of the other replicas"},
                      {"remedy", "set this machine's clock, and keep it synchronised"}});
  }
}

void ClusterMembers::Store(const members::Directory& directory) {
  std::string text = directory.Text();
  if (path_.empty() || text == stored_) return;
  if (const absl::Status written = common::ReplaceFile(process_.machine().files, path_, text); !written.ok()) {
    FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "members_not_stored",
                     {{"error", written}, {"effect", "after a restart, this process begins with older addresses"}});
    return;
  }
  stored_ = std::move(text);
}

void ClusterMembers::Apply(const members::Directory& known) {
  {
    absl::MutexLock lock(&mutex_);
    if (link_ != nullptr) link_->SetAddresses(directory_.replicas());
    applied_registries_ = known.Registries();
  }
  Point(offset_, Role::kOffset, known.OffsetEndpoints());
  Point(registries_, Role::kRegistry, known.Registries());
  Point(other_replicas_, service(), known.OtherReplicas());
  if (on_registries_) on_registries_(known.Registries());
}

void ClusterMembers::Point(const common::ReplicaChannels& channels, Role service,
                           const std::set<std::string>& addresses) {
  common::ReplicaChannels::List list;
  for (const std::string& address : addresses) list.push_back(PeerAt(service, address).channel);
  channels.Set(std::move(list));
}

}  // namespace fulmar
