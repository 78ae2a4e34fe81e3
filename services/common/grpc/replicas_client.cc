#include "services/common/grpc/replicas_client.h"

#include <algorithm>
#include <chrono>
#include <tuple>

namespace fulmar::common {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr absl::Duration kSilence = absl::Milliseconds(1500);  // of one replica, when there are others
constexpr absl::Duration kPause = absl::Milliseconds(100);     // when all have been asked: they may be choosing a leader
constexpr int kPausesToReconnect = 3;                         // a busy machine may need more than one

// A replica whose disk has failed says DATA_LOSS until it is restarted; the others go on without it.
bool MayLeadElsewhere(grpc::StatusCode code) {
  return code == grpc::StatusCode::UNAVAILABLE || code == grpc::StatusCode::DEADLINE_EXCEEDED || code == grpc::StatusCode::DATA_LOSS;
}

}  // namespace

// One call, until it has an answer or its time is over. Its tries follow one another.
class ReplicasClient::Call : public std::enable_shared_from_this<Call> {
 public:
  Call(std::shared_ptr<ReplicasClient> all, absl::Duration timeout, Patience patience, std::function<void(const Try&)> ask)
      : all_(std::move(all)), patience_(patience), ask_(std::move(ask)), deadline_(SteadyClock::now() + absl::ToChronoNanoseconds(timeout)) {}

  void Begin() {
    std::tie(at_, replicas_) = all_->Answering();
    if (MayReconnect() && all_->BeginReconnecting() && all_->Pause(shared_from_this())) return;
    ask_({*at_, replicas_ == 1 ? Left() : std::min(Left(), kSilence), shared_from_this()});
  }

  bool Failed(grpc::StatusCode code) {
    if (code == grpc::StatusCode::CANCELLED && all_->HasLeft(at_.get())) return all_->Pause(shared_from_this());
    if (replicas_ == 1 || !MayLeadElsewhere(code)) return false;
    all_->PassOver(at_.get(), code == grpc::StatusCode::DEADLINE_EXCEEDED);
    if (Left() <= kPause) return false;
    if (++tries_ % replicas_ == 0) return patience_ == Patience::kUntilTimeout && all_->Pause(shared_from_this());
    Begin();
    return true;
  }

 private:
  // A channel whose last attempt has failed refuses every call until its next one, although the server may be back.
  // With several replicas, the rounds of a patient call outlast that.
  bool MayReconnect() {
    return replicas_ == 1 && patience_ == Patience::kUntilTimeout && Left() > 2 * kPause && reconnects_++ < kPausesToReconnect;
  }

  absl::Duration Left() const { return std::max(absl::FromChrono(deadline_ - SteadyClock::now()), absl::Milliseconds(1)); }

  const std::shared_ptr<ReplicasClient> all_;
  const Patience patience_;
  const std::function<void(const Try&)> ask_;
  const SteadyClock::time_point deadline_;
  std::shared_ptr<RpcClient> at_;
  size_t replicas_ = 0;
  size_t tries_ = 0;
  int reconnects_ = 0;
};

bool ReplicasClient::Try::Failed(const grpc::Status& status) const { return call->Failed(status.error_code()); }

ReplicasClient::ReplicasClient(RpcClients& clients, ReplicaChannels replicas, std::string service, Executor& timers)
    : clients_(clients), channels_(std::move(replicas)), service_(std::move(service)), timers_(timers) {
  channels_.Follow(this, [this](const ReplicaChannels::List& channels) { Use(channels); });
}

void ReplicasClient::Use(const ReplicaChannels::List& channels) {
  if (channels.empty()) return;
  std::vector<Replica> before;
  {
    absl::MutexLock lock(&mutex_);
    before.swap(replicas_);
    const std::shared_ptr<grpc::Channel> answering = before.empty() ? nullptr : before[answering_].channel;
    answering_ = 0;
    for (const std::shared_ptr<grpc::Channel>& channel : channels) {
      if (channel == answering) answering_ = replicas_.size();
      const auto known = std::ranges::find(before, channel, &Replica::channel);
      replicas_.push_back(known != before.end() ? std::move(*known) : Replica{channel, std::make_shared<RpcClient>(clients_, channel, service_)});
    }
  }
  for (const Replica& gone : before) {
    if (gone.client != nullptr) gone.client->Close();
  }
}

void ReplicasClient::Close() {
  absl::flat_hash_set<std::shared_ptr<Call>> paused;
  std::vector<Replica> replicas;
  bool was_closed = false;
  {
    absl::MutexLock lock(&mutex_);
    was_closed = std::exchange(closed_, true);
    paused.swap(paused_);
  }
  if (!was_closed) channels_.Leave(this);
  {
    absl::MutexLock lock(&mutex_);
    replicas = replicas_;
  }
  for (const Replica& replica : replicas) replica.client->Close();
  for (const std::shared_ptr<Call>& call : paused) call->Begin();  // ends at once: the clients are closed
}

void ReplicasClient::Ask(absl::Duration timeout, Patience patience, std::function<void(const Try&)> ask) {
  std::make_shared<Call>(shared_from_this(), timeout, patience, std::move(ask))->Begin();
}

std::pair<std::shared_ptr<RpcClient>, size_t> ReplicasClient::Answering() const {
  absl::MutexLock lock(&mutex_);
  return {replicas_[answering_].client, replicas_.size()};
}

bool ReplicasClient::BeginReconnecting() {
  std::shared_ptr<grpc::Channel> channel;
  {
    absl::MutexLock lock(&mutex_);
    channel = replicas_[answering_].channel;
  }
  if (channel->GetState(/*try_to_connect=*/false) != GRPC_CHANNEL_TRANSIENT_FAILURE) return false;
  grpc::experimental::ChannelResetConnectionBackoff(channel.get());
  return true;
}

bool ReplicasClient::HasLeft(const RpcClient* replica) const {
  absl::MutexLock lock(&mutex_);
  return std::ranges::none_of(replicas_, [replica](const Replica& one) { return one.client.get() == replica; });
}

void ReplicasClient::PassOver(const RpcClient* replica, bool was_silent) {
  const SteadyClock::time_point now = SteadyClock::now();
  absl::MutexLock lock(&mutex_);
  if (was_silent) {
    silent_ = replica;
    silent_until_ = now + absl::ToChronoNanoseconds(kSilence);
  }
  if (replicas_[answering_].client.get() != replica) return;
  answering_ = (answering_ + 1) % replicas_.size();
  if (replicas_[answering_].client.get() == silent_ && now < silent_until_) answering_ = (answering_ + 1) % replicas_.size();
}

bool ReplicasClient::Pause(std::shared_ptr<Call> call) {
  absl::MutexLock lock(&mutex_);
  if (closed_) return false;
  paused_.insert(call);
  timers_.After(kPause, [all = weak_from_this(), call = std::weak_ptr<Call>(call)] {
    const std::shared_ptr<ReplicasClient> client = all.lock();
    const std::shared_ptr<Call> paused = call.lock();
    if (client == nullptr || paused == nullptr) return;
    {
      absl::MutexLock lock(&client->mutex_);
      if (client->paused_.erase(paused) == 0) return;  // closed meanwhile
    }
    paused->Begin();
  });
  return true;
}

std::shared_ptr<RpcClient> ReplicasClient::ReplicaFor(size_t tries) const {
  absl::MutexLock lock(&mutex_);
  return replicas_[(answering_ + tries) % replicas_.size()].client;
}

}  // namespace fulmar::common
