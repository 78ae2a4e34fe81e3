#include "services/broker/retention/removals.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

#include "services/broker/groups/backlog.h"
#include "services/broker/groups/removed_messages.h"
#include "services/broker/retention/awaited_messages.h"
#include "services/broker/state/records.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// Moves the reader up to `min`, and returns how many of `survivors` it has lost.
int64_t MoveOverGaps(SubscribedQueue& reader, int64_t min, const std::vector<int64_t>& survivors) {
  common::CountVisits(survivors.size() / 16);
  int64_t lost = 0;
  for (auto it = std::ranges::lower_bound(survivors, reader.progress.cursor()); it != survivors.end() && *it < min;
       ++it) {
    reader.progress.MoveUp(*it, index::Outcome::kCompacted);
    lost += reader.progress.MoveUp(*it + 1, index::Outcome::kRemoved);
  }
  reader.progress.MoveUp(min, index::Outcome::kCompacted);
  return lost;
}

// The messages of [from, to) in one queue that any reader had not consumed.
class OpenMessages {
 public:
  OpenMessages(int32_t queue, int64_t from, int64_t to) : queue_(queue), from_(from), to_(to), all_from_(to) {}

  void Add(const Subscription& reader) {
    has_readers_ = true;
    if (all_from_ == from_) return;
    const SubscribedQueue& place = reader.queues().At(queue_);
    const GroupQueue& progress = place.progress;
    const int64_t first = std::max(from_, progress.cursor()), next = place.queue.counters.next;
    if (progress.Lag(next) == next - progress.cursor()) all_from_ = std::min(all_from_, first);
    if (first >= all_from_) return;
    common::CountVisits(static_cast<size_t>(all_from_ - first) / 16);
    behind_to_.resize(std::max(behind_to_.size(), static_cast<size_t>(to_ - first)));
    for (int64_t offset = first; offset < all_from_; ++offset) {
      if (!progress.Done(offset)) behind_to_[static_cast<size_t>(to_ - 1 - offset)] = true;
    }
  }
  uint64_t Count() const {
    const int64_t all = to_ - (has_readers_ ? all_from_ : from_);
    const auto others = behind_to_.begin() + std::min(all, std::ssize(behind_to_));
    return static_cast<uint64_t>(all + std::count(others, behind_to_.end(), true));
  }

 private:
  const int32_t queue_;
  const int64_t from_, to_;
  bool has_readers_ = false;
  int64_t all_from_;             // one reader has consumed nothing from here on
  std::vector<bool> behind_to_;  // the others, from `to_` downwards
};

}  // namespace

void Removals::Remove(Cuts cuts, Why why, absl::AnyInvocable<void(const absl::Status&) &&> done) {
  if (why != Why::kRetention) return RemoveInTurns(std::move(cuts), why, std::move(done));
  for (const auto& [id, to] : cuts) {
    Queue* const queue = context_.state.FindQueue(id);
    if (queue != nullptr) queue->doomed_below = std::max(queue->doomed_below, to);
  }
  RemoveInTurns(cuts, why, [this, cuts, done = std::move(done)](const absl::Status& removed) mutable {
    for (const auto& [id, to] : cuts) {
      Queue* const queue = context_.state.FindQueue(id);
      if (queue != nullptr && queue->doomed_below == to) queue->doomed_below = 0;
    }
    std::move(done)(removed);
  });
}

void Removals::RemoveInTurns(Cuts cuts, Why why, absl::AnyInvocable<void(const absl::Status&) &&> done) {
  constexpr size_t kMostPlacesMoved = 1024;
  if (why == Why::kOverflow && is_handing_over_)
    return std::move(done)(absl::UnavailableError("leadership is being handed over"));
  std::vector<CountersRecord> records;
  for (size_t places = 0; !cuts.empty() && places < kMostPlacesMoved;) {
    const auto [id, wanted] = *cuts.begin();
    cuts.erase(cuts.begin());
    const Topic* const topic = context_.state.FindStoredTopic(id.topic_id);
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
    const auto moved = [this, round, why] {
      if (--round->open > 0) return;
      if (!round->status.ok()) return std::move(round->done)(round->status);
      RemoveInTurns(std::move(round->rest), why, std::move(round->done));
    };
    Append(record.queue, log::RecordType::kQueueCounters, EncodeCountersRecord(record),
           [this, round, moved, topic_id = record.queue.topic_id](const absl::Status& status) {
             round->status.Update(status);
             consumers_.topic_changes().WhenMade(topic_id, moved);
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
  CountDropped(queue, from);
  MoveConsumers(queue, Why::kOverflow);
}

void Removals::OnTrimmed(Queue& queue) {
  const Topic* const topic = context_.state.FindTopic(queue.id.topic_id);
  MoveConsumers(queue, topic != nullptr && OnlyCompactionRemovesFrom(*topic) ? Why::kCompaction : Why::kRetention);
}

void Removals::CountDropped(const Queue& queue, int64_t from) {
  const index::QueueId id = queue.id;
  const int64_t to = queue.counters.min;
  const auto open = std::make_shared<OpenMessages>(id.queue, from, to);
  consumers_.topic_changes().Add(id.topic_id, ProgressWrite::kInBackground, [open](const Subscription& reader) {
    if (CountsInBacklog(reader)) open->Add(reader);
    return nullptr;
  });
  consumers_.topic_changes().WhenMade(id.topic_id, [this, open, id, from, to] {
    const Topic* const topic = context_.state.FindTopic(id.topic_id);
    const uint64_t dropped = open->Count();
    if (topic == nullptr || dropped == 0) return;
    context_.observer().OnDropped(topic->definition.name, dropped);
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "messages_dropped",
                     {{"shard", context_.options.name},
                      {"topic", topic->definition.name},
                      {"queue", id.queue},
                      {"first_offset", from},
                      {"last_offset", to - 1},
                      {"not_consumed", dropped},
                      {"why", "the topic was full"}});
  });
}

void Removals::CountNeverStored(uint32_t topic_id, uint64_t messages) {
  const auto count = [this, messages](Subscription& reader) -> SubscribedQueue* {
    if (!reader.in_use()) return nullptr;
    // A broadcast client that is gone raises no alarm, but its balance counts them, because it may come back.
    if (CountsInBacklog(reader)) context_.observer().OnDroppedOf(reader.topic_name(), reader.group_name(), messages);
    if (reader.queues().empty()) return nullptr;
    reader.queues().first().progress.CountNeverStored(static_cast<int64_t>(messages));
    return &reader.queues().first();
  };
  consumers_.topic_changes().Add(topic_id, ProgressWrite::kSoon, count);
}

void Removals::MoveConsumers(Queue& queue, Why why) {
  const index::Outcome how = why == Why::kOverflow     ? index::Outcome::kDropped
                             : why == Why::kCompaction ? index::Outcome::kCompacted
                                                       : index::Outcome::kRemoved;
  const int32_t number = queue.id.queue;
  const int64_t min = queue.counters.min;
  std::optional<std::vector<int64_t>> survivors;
  if (const auto noted = survivors_.find(queue.id); noted != survivors_.end()) {
    if (why == Why::kRetention && min <= noted->second.below) survivors = noted->second.offsets;
    if (min >= noted->second.below) survivors_.erase(noted);
  }
  auto move = [this, number, min, how, survivors = std::move(survivors)](Subscription& reader) -> SubscribedQueue* {
    if (reader.queues().Find(number) == nullptr) return nullptr;
    SubscribedQueue& place = reader.queues().At(number);
    const int64_t cursor = place.progress.cursor();
    const index::QueueCounts counts = place.progress.counts();
    const auto lost =
        static_cast<uint64_t>(survivors ? MoveOverGaps(place, min, *survivors) : place.progress.MoveUp(min, how));
    if (lost > 0 && how == index::Outcome::kDropped && CountsInBacklog(reader))
      context_.observer().OnDroppedOf(reader.topic_name(), reader.group_name(), lost);
    if (lost > 0 && how == index::Outcome::kRemoved && !IsLook(context_, reader)) ReportRemoved(context_, reader, lost);
    // Unread messages of channels lie below the cursor. Without stored counts, the next leader would not know of them.
    return place.progress.cursor() > cursor || place.progress.counts() != counts ? &place : nullptr;
  };
  consumers_.topic_changes().Add(queue.id.topic_id, ProgressWrite::kInBackground, std::move(move));
  if (!queue.has_groups_or_keys() && !queue.has_fair_readers) return;
  // To count the messages that wait in a line takes their rows in the index, which may go after this step.
  consumers_.HurryChanges(queue.id.topic_id, [number](const Subscription& reader) {
    const SubscribedQueue* const place = reader.queues().Find(number);
    const OrderedQueue* const order = place == nullptr ? nullptr : place->progress.in_lines();
    return order != nullptr && order->waiting() > 0;
  });
}

}  // namespace fulmar::broker
