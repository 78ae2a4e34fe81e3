#include "services/broker/delivery/filter_catch_up.h"

#include <algorithm>
#include <optional>

#include "services/broker/base/slices.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr size_t kEntriesPerReview = 256;
constexpr uint64_t kBytesPerReview = 1 << 20;
// Each message that is open among done ones takes a few bytes in every copy of the progress. Beyond so many, the review
// waits until the members have finished some.
constexpr int64_t kMostScattered = 4096;
// To forget a message group that comes again only repeats it once more. This is about 1 MiB.
constexpr size_t kMostRepeatedGroups = 65'536;

bool AnyMayMatch(const std::vector<Filter>& filters, uint32_t tag_hash) {
  return std::ranges::any_of(filters, [tag_hash](const Filter& filter) { return filter.MayMatch(tag_hash); });
}

// Delivery compares the tag itself, so the hash is enough for a message that no earlier filter can have taken.
bool IsMissedByTag(const SkippedMessages::Review& review, uint32_t tag_hash) {
  const auto takes_it = [tag_hash](const Filter& one) {
    return one.kind() != FilterKind::kSql && one.MayMatch(tag_hash);
  };
  return std::ranges::any_of(review.wanted, takes_it) && !AnyMayMatch(review.known, tag_hash);
}

// A message that cannot be read is opened again, and delivery deals with it.
bool IsMissedByBody(const SkippedMessages::Review& review, const absl::StatusOr<common::SharedBytes>& body) {
  if (!body.ok()) return !absl::IsNotFound(body.status());
  const absl::StatusOr<MessageView> message = ParseMessageRecord(body->view());
  if (!message.ok()) return true;
  const auto takes_it = [&message](const Filter& filter) { return filter.Matches(*message); };
  return std::ranges::any_of(review.wanted, takes_it) && std::ranges::none_of(review.known, takes_it);
}

size_t VisitsForBody(const SkippedMessages::Review& review, uint64_t bytes) {
  int32_t cost = 2;
  for (const Filter& filter : review.known) cost += filter.CostOf(bytes);
  for (const Filter& filter : review.wanted) cost += filter.CostOf(bytes);
  return static_cast<size_t>(cost);
}

int64_t OldestOffsetOf(const Queue& queue) { return std::max(queue.counters.min, queue.doomed_below); }

}  // namespace

// ---- when it runs

void FilterCatchUp::Begin(Subscription& subscription) {
  const bool is_serving = rules_.is_serving();
  if (is_serving) subscription.takers.reviewed_version_ = subscription.takers.version();
  const auto has_skipped = [](const auto& queue) { return !queue->skipped.empty(); };
  if (std::none_of(subscription.queues().begin(), subscription.queues().end(), has_skipped)) return;
  Run& run = runs_[subscription.id];
  run.repeated.clear();
  run.must_repeat = run.turn > 0;
  if (is_serving && !std::exchange(subscription.takers.is_catching_up_, true)) Continue(subscription.id);
}

void FilterCatchUp::Sweep() {
  if (runs_.empty() || !rules_.is_serving()) return;
  absl::erase_if(runs_, [this](const auto& run) { return consumers_.Find(run.first) == nullptr; });
  std::vector<uint64_t> ids;
  ids.reserve(runs_.size());
  for (const auto& [id, run] : runs_) ids.push_back(id);
  consumers_.ForEachInSlices(std::move(ids), [this](Subscription& subscription) {
    if (runs_.contains(subscription.id) && !std::exchange(subscription.takers.is_catching_up_, true))
      Continue(subscription.id);
  });
}

void FilterCatchUp::Continue(uint64_t id) {
  Slices::Run(context_, consumers_.life(), common::Work::kGroups, [this, id] { return Slice(id); });
}

bool FilterCatchUp::Slice(uint64_t id) {
  Subscription* const subscription = consumers_.Find(id);
  if (subscription == nullptr || !subscription->HasDefinitionsIn(context_.state)) return true;
  for (const common::SliceBudget budget; runs_[id].turn < subscription->queues().size();) {
    if (budget.spent()) return false;
    const Step step = ReviewSome(subscription->queues().InTurn(runs_[id].turn));
    if (step == Step::kReads) return true;
    Run& run = runs_[id];
    if (step == Step::kQueueWaits) run.must_repeat = true;
    if (step != Step::kGoesOn) ++run.turn;
  }
  subscription->takers.is_catching_up_ = false;
  Run& run = runs_[id];
  run.turn = 0;
  if (!std::exchange(run.must_repeat, false)) runs_.erase(id);
  return true;
}

// ---- finding the messages

FilterCatchUp::Step FilterCatchUp::ReviewSome(SubscribedQueue& queue) {
  if (queue.skipped.empty()) return Step::kQueueIsDone;
  common::CountVisits(1);
  Takers& takers = queue.subscription.takers;
  const absl::Time now = context_.env.clock.Now();
  queue.skipped.ForgetBelow(OldestOffsetOf(queue.queue));
  if (queue.skipped.Prolong(takers, now)) changes_.ChangedInBackground(queue);
  std::optional<SkippedMessages::Review> review = queue.skipped.NextReview(takers, now);
  if (!review) {
    if (queue.skipped.ReviewRemoved(takers, now)) changes_.ChangedInBackground(queue);
    if (queue.skipped.ForgetReturned(takers)) changes_.ChangedInBackground(queue);
    return Step::kQueueIsDone;
  }

  Batch batch{.queue = queue.number, .review = *std::move(review), .missed = {}, .unread = {}};
  if (!batch.review.wanted.empty()) {
    if (batch.review.is_recent && queue.progress.scattered() >= kMostScattered) return Step::kQueueWaits;
    if (!LookAt(queue, batch).ok()) return Step::kQueueWaits;
  }
  if (batch.unread.empty()) {
    Apply(queue, batch);
    return Step::kGoesOn;
  }
  ReadAndApply(queue.subscription.id, std::move(batch));
  return Step::kReads;
}

absl::Status FilterCatchUp::LookAt(const SubscribedQueue& queue, Batch& batch) {
  SkippedMessages::Review& review = batch.review;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries,
                          context_.state.index().Read(queue.queue.id, review.begin, review.end, kEntriesPerReview));
  common::CountVisits(common::kVisitsPerLookUp + entries.size() / 2);
  const int64_t now_ms = absl::ToUnixMillis(context_.env.clock.Now());
  const common::SliceBudget budget;
  uint64_t bytes = 0;
  for (const index::QueueEntry& entry : entries) {
    if (bytes >= kBytesPerReview || budget.spent()) break;
    review.end = entry.offset + 1;
    if (!AnyMayMatch(review.wanted, entry.tag_hash)) continue;
    if (ExpiredByTopic(queue.subscription.topic->definition, entry.store_time_ms, now_ms)) continue;
    if (IsMissedByTag(review, entry.tag_hash)) {
      batch.missed.push_back(entry);
      continue;
    }
    const uint64_t size = SizeOfMessage(context_, entry);
    bytes += size;
    common::CountVisits(VisitsForBody(review, size));
    std::optional<common::SharedBytes> body = TryReadMessage(context_, queue.queue.id, entry);
    if (!body) {
      batch.unread.push_back({.queue = queue.queue.id, .entry = entry});
    } else if (IsMissedByBody(review, *std::move(body))) {
      batch.missed.push_back(entry);
    }
  }
  return absl::OkStatus();
}

void FilterCatchUp::ReadAndApply(uint64_t id, Batch batch) {
  std::vector<MessageToRead> unread = std::exchange(batch.unread, {});
  auto apply = [this, id, life = consumers_.life(), batch = std::move(batch)](std::vector<MessageToRead> read) mutable {
    SubscribedQueue* const queue = life.is_over() ? nullptr : QueueIn(consumers_.Find(id), batch.queue);
    if (queue == nullptr || !queue->subscription.HasDefinitionsIn(context_.state)) return;
    for (const MessageToRead& message : read) {
      if (IsMissedByBody(batch.review, message.body)) batch.missed.push_back(message.entry);
    }
    std::ranges::sort(batch.missed, {}, &index::QueueEntry::offset);
    Apply(*queue, batch);
    context_.Post([this, id] { Continue(id); });
  };
  ReadMessages(context_, std::move(unread), std::move(apply));
}

// ---- going back

void FilterCatchUp::Apply(SubscribedQueue& queue, const Batch& batch) {
  Subscription& subscription = queue.subscription;
  const absl::Time now = context_.env.clock.Now();
  int64_t end = queue.skipped.ValidEndOf(batch.review, subscription.takers);
  bool went_back = false, has_counted = false;
  const common::SliceBudget budget;
  for (const index::QueueEntry& entry : batch.missed) {
    if (budget.spent()) end = std::min(end, entry.offset);
    if (entry.offset >= end) break;
    common::CountVisits(1);
    if (entry.offset < OldestOffsetOf(queue.queue)) continue;
    if (queue.progress.Done(entry.offset)) queue.skipped.NoteFound(entry.tag_hash);
    if (batch.review.is_recent && !HasMovedOn(queue, entry)) {
      went_back = true;
      if (!Reopen(queue, entry))
        end = std::min(entry.offset, queue.skipped.ValidEndOf(batch.review, subscription.takers));
    } else if (queue.progress.Done(entry.offset)) {
      has_counted = true;
      queue.skipped.AddMissed(entry.offset, absl::FromUnixMillis(entry.store_time_ms), now);
    }
  }
  queue.skipped.Reviewed(batch.review, end, subscription.takers, now);
  if (has_counted) {
    FULMAR_LOG_EVERY(
        absl::Seconds(10), kWarn, "filter_missed_messages",
        {{"topic", subscription.topic_name()},
         {"group", subscription.group_name()},
         {"effect", "a filter takes messages that were skipped too long ago; see `fulmarctl cluster health`"}});
  }
  if (!went_back) return changes_.ChangedInBackground(queue);
  FULMAR_LOG_EVERY(absl::Seconds(10), kInfo, "filter_catches_up",
                   {{"topic", subscription.topic_name()},
                    {"group", subscription.group_name()},
                    {"effect", "a filter has come, and gets messages that the group has skipped"}});
  queue.queue.NoteRewind(queue.progress.cursor());
  queue.writes.MakeNextCopyWhole();
  changes_.Changed(queue);
  rules_.went_back(queue);
}

// A message that is still open needs nothing here, but a member that reads by offset may have passed it already.
bool FilterCatchUp::Reopen(SubscribedQueue& queue, const index::QueueEntry& entry) {
  GroupQueue& progress = queue.progress;
  if (!KeepsOrderOfQueue(queue, entry)) {
    auto& repeated = runs_[queue.subscription.id].repeated;
    const bool has_line = progress.ordered() != nullptr && entry.group != 0;
    if (has_line && repeated.contains({queue.number, entry.group})) return true;
    const GroupQueue::Reopened reopened = progress.Reopen(entry.offset, context_.NowMs());
    if (has_line && reopened == GroupQueue::Reopened::kYes) {
      if (repeated.size() == kMostRepeatedGroups) repeated.clear();
      repeated.emplace(queue.number, entry.group);
    }
    if (reopened != GroupQueue::Reopened::kNeedsReset) return true;
  } else if (const Flight* const flight = progress.Find(entry.offset);
             flight != nullptr ? !flight->acked : !progress.Done(entry.offset)) {
    return true;
  }
  const int64_t offset = std::min(entry.offset, progress.cursor());
  SkippedMessages skipped = queue.skipped;  // an operator's reset would end more of it
  rules_.reset(queue, offset);
  skipped.CutAt(offset);
  queue.skipped = std::move(skipped);
  return false;
}

bool FilterCatchUp::KeepsOrderOfQueue(const SubscribedQueue& queue, const index::QueueEntry& entry) {
  const bool is_by_queue = queue.subscription.group->definition.order == index::DeliveryOrder::kFifo;
  return (is_by_queue && entry.group == 0) || rules_.is_in_order(queue);
}

// The topic has left this shard, and the group may have later messages from the next one, which would not come again.
bool FilterCatchUp::HasMovedOn(const SubscribedQueue& queue, const index::QueueEntry& entry) {
  const auto is_here = [this](const auto& closed) { return closed.shard == context_.options.name; };
  if (std::ranges::none_of(queue.subscription.topic->definition.closed, is_here)) return false;
  const auto is_finished = [](const auto& one) { return one->progress.Lag(one->queue.counters.next) == 0; };
  const SubscribedQueues& queues = queue.subscription.queues();
  const bool has_order = (queue.subscription.ordered() && entry.group != 0) || KeepsOrderOfQueue(queue, entry);
  return has_order && std::all_of(queues.begin(), queues.end(), is_finished);
}

}  // namespace fulmar::broker
