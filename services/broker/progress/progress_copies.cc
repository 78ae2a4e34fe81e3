#include "services/broker/progress/progress_copies.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "services/broker/base/slices.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {
namespace {

// About a millisecond of work, after which others get their turn.
constexpr size_t kMaxCopiesInRecord = 256, kMaxBytesOfCopies = 1 << 20;
constexpr absl::Duration kRefreshCopies = absl::Minutes(1), kCopyAgain = absl::Seconds(1);

ShardState::ProgressId LoggedRowOf(const SubscribedQueue& queue, uint64_t changes) {
  return {queue.subscription.group_name(), queue.queue.id, std::string(queue.subscription.client_id()), changes};
}

}  // namespace

bool ProgressCopies::StaysInLog(const Subscription& subscription) {
  // A stored subscription names no clients.
  return subscription.topic->definition.retention.unconsumed > absl::ZeroDuration() || subscription.instance != nullptr;
}

bool ProgressCopies::IsOfForgottenClient(const ShardState& state, const ShardState::ProgressId& id) {
  if (id.instance.empty() || id.queue.topic_id == 0) return false;
  const absl::StatusOr<index::QueueProgress> row = state.ReadLoggedProgress(id);
  return row.ok() && row->deleted;
}

void ProgressCopies::Start() {
  AddPeriodically();
  consumers_.ForEachInSlices(life_.Bind([this](const Subscription& subscription) {
    if (StaysInLog(subscription)) Add(subscription);
  }));
}

void ProgressCopies::OnFirstWrite(const SubscribedQueue& queue) {
  if (StaysInLog(queue.subscription)) Add(queue);
}

void ProgressCopies::OnTopics(const std::vector<std::string>& names) {
  consumers_.ForEachOfTopicsInSlices(names, life_.Bind([this](const Subscription& subscription) {
    common::CountVisits(subscription.queues().size());
    if (StaysInLog(subscription)) Add(subscription);
  }));
}

void ProgressCopies::OnReset(const std::string& group) {
  consumers_.ForEachInSlices(consumers_.IdsOfGroup(group),
                             life_.Bind([this](const Subscription& subscription) { Add(subscription); }));
}

// If the log refuses this, the next leader restores those clients, and forgets them again.
void ProgressCopies::OnClientsForgotten(std::vector<EndedPlace> deleted) {
  Slices::Run(context_, life_.watch(), common::Work::kGroups, [this, deleted = std::move(deleted)]() mutable {
    if (deleted.empty()) return true;
    std::vector<std::string> entries;
    while (!deleted.empty() && entries.size() < kMaxCopiesInRecord) {
      index::QueueProgress entry = TakeDeletion(deleted);
      entry.replaces_changes = true;
      entries.push_back(index::Encode(entry));
    }
    context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(entries), log::Durability::kSync,
                         log::AppendClass::kInternal, [](const absl::StatusOr<log::RecordPlace>& /*place*/) {});
    return deleted.empty();
  });
}

void ProgressCopies::AddPeriodically() {
  const bool all = context_.options.progress_copy_interval > absl::ZeroDuration();
  life_.After(all ? context_.options.progress_copy_interval : kRefreshCopies, [this, all] {
    AddPeriodically();
    consumers_.ForEachInSlices(life_.Bind([this, all](const Subscription& subscription) {
      if (all || StaysInLog(subscription)) Add(subscription);
    }));
  });
}

void ProgressCopies::Add(const Subscription& subscription) {
  for (const auto& queue : subscription.queues()) Add(*queue);
}

void ProgressCopies::Add(const SubscribedQueue& queue) {
  if (!LogLacks(queue)) return;
  left_.emplace(queue.subscription.id, static_cast<size_t>(queue.queue.id.queue));
  if (!std::exchange(copying_, true)) CopyAfter(absl::ZeroDuration());
}

void ProgressCopies::CopyAfter(absl::Duration pause) {
  life_.After(pause, [this] { CopyNext(); });
}

void ProgressCopies::CopyNext() {
  // While the service is away, the flusher writes to the log, and its copies build on each other.
  // With a damaged index it writes nothing, because the progress may be wrong.
  if (flusher_.away() || context_.IsIndexDamaged()) return CopyAfter(kCopyAgain);
  std::vector<std::string> copies;
  std::vector<std::pair<uint64_t, size_t>> taken;
  for (size_t bytes = 0; !left_.empty() && copies.size() < kMaxCopiesInRecord && bytes < kMaxBytesOfCopies;
       left_.erase(left_.begin())) {
    SubscribedQueue* const queue = Find(*left_.begin());
    if (queue == nullptr || !LogLacks(*queue)) continue;
    if (!LogHasChain(*queue)) queue->progress.EndChain(Chain::kPeriodic);
    index::QueueProgress copy;
    const SaveRest rest = flusher_.NextPeriodicCopyOf(*queue, copy);
    bytes += copies.emplace_back(index::Encode(copy)).size();
    taken.push_back(*left_.begin());
    if (rest != SaveRest::kNothing) break;
  }
  copying_ = !copies.empty();
  if (!copying_) return;
  auto next = [this, taken = std::move(taken)](const absl::StatusOr<log::RecordPlace>& place) {
    if (!place.ok()) {
      left_.insert(taken.begin(), taken.end());
      for (const auto& key : taken) {
        if (SubscribedQueue* const queue = Find(key)) queue->progress.EndChain(Chain::kPeriodic);
      }
    }
    CopyAfter(place.ok() ? absl::ZeroDuration() : kCopyAgain);
  };
  // As a user's record, it leaves the last space of a full disk to acknowledgements.
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(copies), log::Durability::kSync,
                       log::AppendClass::kUser, life_.Bind(std::move(next)));
}

bool ProgressCopies::LogLacks(const SubscribedQueue& queue) const {
  const Subscription& of = queue.subscription;
  // After a copy of its own in the log, the flusher may add only what has changed since.
  if (!queue.writes.is_worth_keeping() || queue.writes.LastCopyIsInLog()) return false;
  if (of.group->deleting || of.topic->deleting) return false;
  const CopyChain* const chain = queue.progress.FindChain(Chain::kPeriodic);
  if (chain != nullptr && chain->is_under_way()) return true;
  const auto& logged = context_.state.logged_progress();
  const auto whole = logged.find(LoggedRowOf(queue, 0));
  if (whole == logged.end()) return true;
  const uint64_t last = std::prev(logged.upper_bound(LoggedRowOf(queue, UINT64_MAX)))->second.sequence;
  return queue.writes.IsNewerThan(std::max(whole->second.sequence, last));
}

// Retention removes the copies that the offset service has too.
bool ProgressCopies::LogHasChain(const SubscribedQueue& queue) const {
  const CopyChain* const chain = queue.progress.FindChain(Chain::kPeriodic);
  if (chain == nullptr || chain->is_under_way()) return true;
  const auto& logged = context_.state.logged_progress();
  const auto whole = logged.find(LoggedRowOf(queue, 0));
  return whole != logged.end() && whole->second.sequence == chain->base &&
         std::distance(logged.upper_bound(LoggedRowOf(queue, chain->base)),
                       logged.upper_bound(LoggedRowOf(queue, chain->last))) == chain->changes;
}

SubscribedQueue* ProgressCopies::Find(std::pair<uint64_t, size_t> key) const {
  return QueueIn(consumers_.Find(key.first), static_cast<int64_t>(key.second));
}

}  // namespace fulmar::broker
