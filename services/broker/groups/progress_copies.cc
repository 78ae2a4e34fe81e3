#include "services/broker/groups/progress_copies.h"

#include <string>

#include "services/broker/state/records.h"

namespace fulmar::broker {
namespace {

// Some milliseconds of work, after which others get their turn.
constexpr size_t kMaxCopiesInRecord = 4096, kMaxBytesOfCopies = 1 << 20;

}  // namespace

void ProgressCopies::Start() {
  if (context_.options.progress_copy_interval == absl::ZeroDuration()) return;
  timer_ = context_.After(context_.options.progress_copy_interval, [this] { Begin(); });
}

void ProgressCopies::Stop() {
  ++run_;
  left_.clear();
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
}

void ProgressCopies::Begin() {
  timer_ = 0;
  consumers_.ForEach([this](const Subscription& subscription) {
    for (size_t i = 0; i < subscription.queues.size(); ++i) {
      if (LogLacks(*subscription.queues[i])) left_.emplace_back(subscription.id, i);
    }
  });
  CopyNext();
}

void ProgressCopies::CopyNext() {
  std::vector<std::string> copies;
  // While the service is away, the flusher writes to the log, and its copies build on each other.
  if (flusher_.away()) left_.clear();
  for (size_t bytes = 0; !left_.empty() && copies.size() < kMaxCopiesInRecord && bytes < kMaxBytesOfCopies;
       left_.pop_back()) {
    const auto [id, number] = left_.back();
    const Subscription* const subscription = consumers_.Find(id);
    if (subscription == nullptr || !LogLacks(*subscription->queues[number])) continue;
    bytes += copies.emplace_back(index::Encode(flusher_.WholeCopyOf(*subscription->queues[number]))).size();
  }
  if (copies.empty()) return Start();
  // As a user's record, it leaves the last space of a full disk to acknowledgements.
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(copies), log::Durability::kSync,
                       log::AppendClass::kUser, [this, run = run_](const absl::StatusOr<log::RecordPlace>& place) {
                         if (run != run_) return;
                         if (!place.ok()) left_.clear();
                         timer_ = context_.After(absl::ZeroDuration(), [this] {
                           timer_ = 0;
                           CopyNext();
                         });
                       });
}

bool ProgressCopies::LogLacks(const SubscribedQueue& queue) const {
  const Subscription& of = queue.subscription;
  // After a copy of its own in the log, the flusher may add only what has changed since.
  if (!queue.kept || queue.last_copy == SubscribedQueue::Sink::kLog) return false;
  if (of.group->deleting || of.topic->deleting) return false;
  const auto& logged = context_.state.logged_progress();
  const auto copy =
      logged.find({of.group_name(), queue.queue.id, of.instance == nullptr ? "" : of.instance->client_id, 0});
  return copy == logged.end() || copy->second.sequence < queue.sequence;
}

}  // namespace fulmar::broker
