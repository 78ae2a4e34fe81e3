#include "services/common/grpc/replicas_client.h"

#include <algorithm>
#include <chrono>

namespace fulmar::common {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr absl::Duration kSilence = absl::Milliseconds(1500);  // of one replica, when there are others
constexpr absl::Duration kPause = absl::Milliseconds(100);     // when all have been asked: they may be choosing a leader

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
    const size_t replicas = all_->replicas_.size();
    at_ = all_->Answering();
    ask_({*all_->replicas_[at_], replicas == 1 ? Left() : std::min(Left(), kSilence), shared_from_this()});
  }

  bool Failed(grpc::StatusCode code) {
    const size_t replicas = all_->replicas_.size();
    if (replicas == 1 || !MayLeadElsewhere(code)) return false;
    all_->PassOver(at_, code == grpc::StatusCode::DEADLINE_EXCEEDED);
    if (Left() <= kPause) return false;
    if (++tries_ % replicas == 0) return patience_ == Patience::kUntilTimeout && all_->Pause(shared_from_this());
    Begin();
    return true;
  }

 private:
  absl::Duration Left() const { return std::max(absl::FromChrono(deadline_ - SteadyClock::now()), absl::Milliseconds(1)); }

  const std::shared_ptr<ReplicasClient> all_;
  const Patience patience_;
  const std::function<void(const Try&)> ask_;
  const SteadyClock::time_point deadline_;
  size_t at_ = 0;
  size_t tries_ = 0;
};

bool ReplicasClient::Try::Failed(const grpc::Status& status) const { return call->Failed(status.error_code()); }

ReplicasClient::ReplicasClient(RpcClients& clients, const std::vector<std::shared_ptr<grpc::Channel>>& replicas, const std::string& service,
                               Executor& timers)
    : timers_(timers) {
  for (const std::shared_ptr<grpc::Channel>& replica : replicas) replicas_.push_back(std::make_unique<RpcClient>(clients, replica, service));
}

void ReplicasClient::Close() {
  absl::flat_hash_set<std::shared_ptr<Call>> paused;
  {
    absl::MutexLock lock(&mutex_);
    closed_ = true;
    paused.swap(paused_);
  }
  for (const std::unique_ptr<RpcClient>& replica : replicas_) replica->Close();
  for (const std::shared_ptr<Call>& call : paused) call->Begin();  // ends at once: the clients are closed
}

void ReplicasClient::Ask(absl::Duration timeout, Patience patience, std::function<void(const Try&)> ask) {
  std::make_shared<Call>(shared_from_this(), timeout, patience, std::move(ask))->Begin();
}

size_t ReplicasClient::Answering() const {
  absl::MutexLock lock(&mutex_);
  return answering_;
}

void ReplicasClient::PassOver(size_t replica, bool was_silent) {
  const SteadyClock::time_point now = SteadyClock::now();
  absl::MutexLock lock(&mutex_);
  if (was_silent) {
    silent_ = replica;
    silent_until_ = now + absl::ToChronoNanoseconds(kSilence);
  }
  if (answering_ != replica) return;
  answering_ = (replica + 1) % replicas_.size();
  if (answering_ == silent_ && now < silent_until_) answering_ = (silent_ + 1) % replicas_.size();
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

RpcClient& ReplicasClient::NextReplica() {
  absl::MutexLock lock(&mutex_);
  return *replicas_[next_stream_++ % replicas_.size()];
}

}  // namespace fulmar::common
