#include "services/broker/retention/removals.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "services/broker/groups/backlog.h"
#include "services/broker/groups/removed_messages.h"
#include "services/broker/state/records.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// Moves the reader up to where its queue begins, and returns how many of `survivors` it has lost.
int64_t MoveOverGaps(SubscribedQueue& reader, const std::vector<int64_t>& survivors) {
  const int64_t min = reader.queue.counters.min;
  int64_t lost = 0;
  for (auto it = std::ranges::lower_bound(survivors, reader.progress.cursor()); it != survivors.end() && *it < min;
       ++it) {
    reader.progress.MoveUp(*it, index::Outcome::kCompacted);
    lost += reader.progress.MoveUp(*it + 1, index::Outcome::kRemoved);
  }
  reader.progress.MoveUp(min, index::Outcome::kCompacted);
  return lost;
}

}  // namespace

void Removals::Remove(Cuts cuts, Why why, absl::AnyInvocable<void(const absl::Status&) &&> done) {
  constexpr size_t kMostPlacesMoved = 1024;
  std::vector<CountersRecord> records;
  for (size_t places = 0; !cuts.empty() && places < kMostPlacesMoved;) {
    const auto [id, wanted] = *cuts.begin();
    cuts.erase(cuts.begin());
    const Topic* const topic = context_.state.FindTopic(id.topic_id);
    if (topic == nullptr || topic->deleting) continue;  // since an earlier turn
    int64_t to = wanted;
    if (why == Why::kRetention && topic->definition.retention.latest_of_key) {
      to = NoteSurvivors(*topic->queues[static_cast<size_t>(id.queue)], wanted);
      if (to < wanted) cuts[id] = wanted;
      places += kMostPlacesMoved;
    }
    if (why == Why::kOverflow) overflow_[id] = to;
    if (why == Why::kCompaction) compacted_[id] = to;
    records.push_back({id, {.next = topic->queues[static_cast<size_t>(id.queue)]->counters.next, .min = to}});
    places += 1 + consumers_.CountOfTopic(id.topic_id);
  }
  if (records.empty()) return std::move(done)(absl::OkStatus());
  struct Round {
    size_t open;
    absl::Status status;
    Cuts rest;
    absl::AnyInvocable<void(const absl::Status&) &&> done;
  };
  const auto round = std::make_shared<Round>(
      Round{.open = records.size(), .status = absl::OkStatus(), .rest = std::move(cuts), .done = std::move(done)});
  for (const CountersRecord& record : records) {
    Append(record.queue, log::RecordType::kQueueCounters, EncodeCountersRecord(record),
           [this, round, why](const absl::Status& status) {
             round->status.Update(status);
             if (--round->open > 0) return;
             if (!round->status.ok()) return std::move(round->done)(round->status);
             Remove(std::move(round->rest), why, std::move(round->done));
           });
  }
}

int64_t Removals::NoteSurvivors(const Queue& queue, int64_t to) {
  constexpr size_t kMostSurvivors = 1024, kMostTimesReaders = 1 << 16;
  const size_t readers = consumers_.CountOfTopic(queue.id.topic_id);
  if (readers == 0) return to;
  const size_t most = std::clamp<size_t>(kMostTimesReaders / readers, 16, kMostSurvivors);
  const auto entries = context_.state.index().Read(queue.id, queue.counters.min, to, most);
  if (!entries.ok()) return to;  // then all count as removed
  Survivors& survivors =
      survivors_[queue.id] = {.below = entries->size() < most ? to : entries->back().offset + 1, .offsets = {}};
  for (const index::QueueEntry& entry : *entries) survivors.offsets.push_back(entry.offset);
  return survivors.below;
}

void Removals::Remove(const MessagesRemoved& messages, absl::AnyInvocable<void(const absl::Status&) &&> done) {
  Append(messages.queue, log::RecordType::kMessagesRemoved, EncodeMessagesRemoved(messages), std::move(done));
}

void Removals::Append(index::QueueId queue, log::RecordType type, std::string body,
                      absl::AnyInvocable<void(const absl::Status&) &&> done) {
  ++under_way_[queue];
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, queue, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         if (--under_way_[queue] == 0) under_way_.erase(queue);
                         std::move(done)(place.status());
                       });
}

void Removals::OnMoved(Queue& queue, int64_t from) {
  if (const auto gap = compacted_.extract(queue.id); gap && queue.counters.min <= gap.mapped())
    return MoveConsumers(queue, Why::kCompaction);
  const auto overflow = overflow_.find(queue.id);
  if (overflow == overflow_.end() || queue.counters.min > overflow->second)
    return MoveConsumers(queue, Why::kRetention);
  if (queue.counters.min == overflow->second) overflow_.erase(overflow);
  const uint64_t dropped = UnconsumedBelow(queue, from);
  if (const Topic* const topic = context_.state.FindTopic(queue.id.topic_id); topic != nullptr && dropped > 0) {
    context_.observer().OnDropped(topic->definition.name, dropped);
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "messages_dropped",
                     {{"shard", context_.options.name},
                      {"topic", topic->definition.name},
                      {"queue", queue.id.queue},
                      {"first_offset", from},
                      {"last_offset", queue.counters.min - 1},
                      {"not_consumed", dropped},
                      {"why", "the topic was full"}});
  }
  MoveConsumers(queue, Why::kOverflow);
}

void Removals::OnTrimmed(Queue& queue) {
  const Topic* const topic = context_.state.FindTopic(queue.id.topic_id);
  MoveConsumers(queue, topic != nullptr && OnlyCompactionRemovesFrom(*topic) ? Why::kCompaction : Why::kRetention);
}

uint64_t Removals::UnconsumedBelow(const Queue& queue, int64_t from) {
  const Topic* const topic = context_.state.FindTopic(queue.id.topic_id);
  if (topic == nullptr) return 0;
  const std::vector<const Subscription*> readers = SlowestIn(ReadersOf(consumers_, *topic), queue);
  if (readers.empty()) return static_cast<uint64_t>(queue.counters.min - from);
  const auto number = static_cast<size_t>(queue.id.queue);
  int64_t lowest = queue.counters.min;  // the cut also takes all that was consumed before
  for (const Subscription* const reader : readers)
    lowest = std::min(lowest, number < reader->queues.size() ? reader->queues[number]->progress.cursor() : from);
  uint64_t unconsumed = 0;
  for (int64_t offset = std::max(from, lowest); offset < queue.counters.min; ++offset) {
    const bool open = std::any_of(readers.begin(), readers.end(), [&](const Subscription* reader) {
      return number >= reader->queues.size() || !reader->queues[number]->progress.Done(offset);
    });
    if (open) ++unconsumed;
  }
  return unconsumed;
}

void Removals::CountNeverStored(const Subscription& reader, uint64_t messages) {
  context_.observer().OnDroppedOf(reader.topic_name(), reader.group_name(), messages);
  if (reader.queues.empty()) return;
  reader.queues.front()->progress.CountNeverStored(static_cast<int64_t>(messages));
  changes_.Changed(*reader.queues.front());
}

void Removals::MoveConsumers(Queue& queue, Why why) {
  const index::Outcome how = why == Why::kOverflow     ? index::Outcome::kDropped
                             : why == Why::kCompaction ? index::Outcome::kCompacted
                                                       : index::Outcome::kRemoved;
  const auto noted = survivors_.find(queue.id);
  const bool knows_gaps =
      noted != survivors_.end() && why == Why::kRetention && queue.counters.min <= noted->second.below;
  consumers_.ForEachOfTopic(queue.id.topic_id, [&](Subscription& subscription) {
    if (static_cast<size_t>(queue.id.queue) >= subscription.queues.size()) return;
    SubscribedQueue& subscribed = *subscription.queues[static_cast<size_t>(queue.id.queue)];
    const int64_t flights = subscribed.progress.flights();
    const int64_t cursor = subscribed.progress.cursor();
    const int64_t lost = knows_gaps ? MoveOverGaps(subscribed, noted->second.offsets)
                                    : subscribed.progress.MoveUp(queue.counters.min, how);
    if (subscribed.progress.cursor() > cursor || subscribed.progress.flights() < flights)
      changes_.ChangedInBackground(subscribed);
    if (lost == 0 || why == Why::kCompaction || !subscription.in_use()) return;
    const auto messages = static_cast<uint64_t>(lost);
    if (why == Why::kOverflow)
      return context_.observer().OnDroppedOf(subscription.topic_name(), subscription.group_name(), messages);
    context_.observer().OnLost(subscription.topic_name(), subscription.group_name(), messages);
  });
  if (noted != survivors_.end() && queue.counters.min >= noted->second.below) survivors_.erase(noted);
}

}  // namespace fulmar::broker
