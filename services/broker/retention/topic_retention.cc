#include "services/broker/retention/topic_retention.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "services/broker/base/retry_topics.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/retention/inherited_times.h"
#include "services/broker/retention/oldest_first.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {
namespace {

constexpr size_t kSizedAtOnce = 4096;  // about a millisecond
constexpr int kRemovedAtOnce = 4096;
// The service may be away for everybody, and the disk must not fill up for that.
constexpr int64_t kWaitsForServiceMs = 10 * int64_t{60'000};
constexpr int64_t kWaitsForWatchMs = 5000;  // which connects again by itself

bool HasLimits(const index::Retention& retention) {
  return retention.time > absl::ZeroDuration() || retention.messages > 0 || retention.bytes > 0;
}

bool HasCopies(const Topic& topic) {
  return std::any_of(topic.queues.begin(), topic.queues.end(), [](const Queue* queue) { return queue->has_copies(); });
}

// Copies lie in younger segments than their messages did, so the server's time must remove them one by one.
bool IsAgedByServer(const Topic& topic) {
  const index::Retention& limits = topic.definition.retention;
  return limits.time == absl::ZeroDuration() && !limits.latest_of_key && HasCopies(topic);
}

uint64_t RewindsOf(const Topic& topic) {
  uint64_t rewinds = 0;
  for (const Queue* const queue : topic.queues) rewinds += queue->rewinds;
  return rewinds;
}

}  // namespace

void TopicRetention::Start() {
  life_.After(pause_.FirstCheck(), [this] { Check(); });
}

void TopicRetention::Check() {
  life_.After(context_.options.retention_check_interval, [this] { Check(); });
  if (!left_.empty() || std::exchange(listing_, true)) return;
  absl::erase_if(removed_early_,
                 [this](const auto& of) { return context_.state.FindStoredTopic(of.first) == nullptr; });
  struct Found {
    bool keep_longer = false;
    std::string keeps_unconsumed;  // any such topic
  };
  const auto found = std::make_shared<Found>();
  const auto list = [this, found](const std::string& name, const std::unique_ptr<Topic>& topic) {
    NoteInheritedTimes(context_, consumers_, *topic);
    if (HasLimits(topic->definition.retention) || HasCopies(*topic)) left_.push_back(topic->definition.topic_id);
    found->keep_longer |= topic->definition.retention.time > context_.options.retention_time;
    if (topic->definition.retention.unconsumed > absl::ZeroDuration()) found->keeps_unconsumed = name;
  };
  const auto check = [this] {
    listing_ = false;
    if (left_.empty()) return bytes_.clear();
    CheckNext();
  };
  const auto begin = [this, found, check] {
    some_keep_longer_ = found->keep_longer;
    if (found->keeps_unconsumed.empty()) return check();
    AskService(found->keeps_unconsumed, check);
  };
  Slices::Walk(context_, life_.watch(), common::Work::kRetention, context_.state.topics(), list, begin);
}

void TopicRetention::AskService(const std::string& topic, absl::AnyInvocable<void() &&> then) {
  using Answer = absl::StatusOr<index::TopicDefinition>;
  auto note = [this, then = std::move(then)](const Answer& answer) mutable {
    const bool is_cut_off = !answer.ok() && !absl::IsNotFound(answer.status());
    if (std::exchange(is_cut_off_, is_cut_off) != is_cut_off)
      doubts_until_ms_ = context_.NowMs() + (is_cut_off ? kWaitsForServiceMs : kWaitsForWatchMs);
    std::move(then)();
  };
  context_.env.definitions.GetTopic(topic, life_.OnShard<Answer>(std::move(note)));
}

void TopicRetention::CheckNext() {
  common::NameStep(common::Work::kRetention);
  if (left_.empty() || listing_) return;
  const Topic* const topic = context_.state.FindStoredTopic(left_.back());
  if (topic == nullptr) {
    left_.pop_back();
    return life_.Post([this] { CheckNext(); });
  }
  if (UnconsumedTime(context_, consumers_, *topic) == absl::ZeroDuration() && !IsAgedByServer(*topic))
    return CheckTopic(topic, {.awaited = AwaitedMessages(*topic, 0, 0)});
  FindCursors(*topic, 0, topic->queues.size(),
              [this](const Topic* still, const Cursors& cursors) { CheckTopic(still, cursors); });
}

void TopicRetention::FindCursors(const Topic& topic, size_t from, size_t to,
                                 absl::AnyInvocable<void(const Topic*, const Cursors&) &&> then) {
  const auto cursors = std::make_shared<Cursors>(Cursors{.from = from, .awaited = AwaitedMessages(topic, from, to)});
  if (topic.definition.deleted) return std::move(then)(&topic, *cursors);
  cursors->awaited.AddBroadcasters(members_, topic);
  // For --keep-unconsumed, a broadcast client that is gone counts for as long as newcomers would begin at its place.
  const auto add = [&context = context_, cursors, from, to](const Subscription& reader) {
    if (!reader.in_use() || (reader.instance != nullptr && !reader.instance->here && !reader.succession->counts()))
      return;
    std::vector<int64_t>& lowest = cursors->lowest;
    lowest.resize(to - from, INT64_MAX);
    common::CountVisits(to - from);
    for (size_t i = from; i < to; ++i) lowest[i - from] = std::min(lowest[i - from], CursorIn(reader, i));
    cursors->awaited.Add(context, reader);
  };
  auto finish = [cursors, then = std::move(then)](const Topic* still) mutable { std::move(then)(still, *cursors); };
  consumers_.ForEachOfTopicInSlices(topic.definition.topic_id, add, life_.Bind(std::move(finish)));
}

void TopicRetention::CheckTopic(const Topic* topic, const Cursors& cursors) {
  Removals::Cuts cuts;
  const absl::StatusOr<bool> more = topic == nullptr || topic->deleting ? false : Find(*topic, cursors, cuts);
  if (!more.ok()) context_.state.ReportDamage(more.status());
  const bool waits = !cuts.empty() && pause_.IsPaused();
  if (waits) {
    pause_.NoteOverdue();
    cuts.clear();
  }
  if (!more.ok() || !*more || waits) left_.pop_back();
  auto next = [this](const absl::Status& removed) {
    if (!removed.ok()) return left_.clear();  // the next check tries again
    life_.Post([this] { CheckNext(); });
  };
  const auto follows_a_reader = [&cursors](const auto& cut) {
    return cut.first.queue < std::ssize(cursors.lowest) &&
           cut.second >= cursors.lowest[static_cast<size_t>(cut.first.queue)];
  };
  if (std::none_of(cuts.begin(), cuts.end(), follows_a_reader))
    return removals_.Remove(cuts, Removals::Why::kRetention, life_.Bind(std::move(next)));
  // If a crash undid the last acknowledgements, their messages would count as lost. A full disk must still get room.
  auto remove = [this, id = topic->definition.topic_id, rewinds = RewindsOf(*topic),
                 limits = topic->definition.retention, cuts = std::move(cuts), next](const absl::Status& /*kept*/) {
    const Topic* const still = context_.state.FindStoredTopic(id);
    if (still == nullptr || still->deleting || RewindsOf(*still) != rewinds || still->definition.retention != limits)
      return next(absl::OkStatus());
    removals_.Remove(cuts, Removals::Why::kRetention, life_.Bind(next));
  };
  progress_.WhenKept(life_.Bind(std::move(remove)));
}

void TopicRetention::FindAwaited(const Topic& topic,
                                 absl::AnyInvocable<void(const Topic*, const AwaitedMessages&) &&> then) {
  auto answer = [then = std::move(then)](const Topic* still, const Cursors& cursors) mutable {
    std::move(then)(still, cursors.awaited);
  };
  FindCursors(topic, 0, topic.queues.size(), std::move(answer));
}

void TopicRetention::FindUnconsumed(index::QueueId queue, Done<int64_t> done) {
  const Topic& topic = *context_.state.FindStoredTopic(queue.topic_id);
  if (UnconsumedTime(context_, consumers_, topic) == absl::ZeroDuration())
    return std::move(done)(topic.queues[static_cast<size_t>(queue.queue)]->counters.next);
  FindInQueue(queue, &TopicRetention::UnconsumedFrom, std::move(done));
}

void TopicRetention::FindInQueue(index::QueueId queue, FirstOffset first, Done<int64_t> done) {
  const Topic& topic = *context_.state.FindStoredTopic(queue.topic_id);
  const auto number = static_cast<size_t>(queue.queue);
  auto answer = [this, number, first, limits = topic.definition.retention, done = std::move(done)](
                    const Topic* still, const Cursors& cursors) mutable {
    // With other limits, everything may have to stay.
    if (still == nullptr || still->definition.retention != limits) return std::move(done)(0);
    std::move(done)((this->*first)(*still, number, cursors));
  };
  FindCursors(topic, number, number + 1, std::move(answer));
}

absl::StatusOr<int64_t> TopicRetention::KeptFrom(const Topic& topic, size_t queue, const Cursors& cursors) const {
  FULMAR_ASSIGN_OR_RETURN(const int64_t unconsumed, UnconsumedFrom(topic, queue, cursors));
  FULMAR_ASSIGN_OR_RETURN(const int64_t awaited, cursors.awaited.FirstIn(context_, topic, queue));
  return std::min(unconsumed, awaited);
}

absl::StatusOr<int64_t> TopicRetention::UnconsumedFrom(const Topic& topic, size_t queue, const Cursors& cursors) const {
  const index::QueueCounters& counters = topic.queues[queue]->counters;
  const absl::Duration time = UnconsumedTime(context_, consumers_, topic);
  // Dead letters stay for the whole time. They wait before they have a reader, and one that was sent again is needed
  // once more if another shard loses the copy.
  const bool by_readers = readers_.KnowsAllOf(topic) && context_.NowMs() >= doubts_until_ms_ &&
                          !topic.definition.name.starts_with(index::kDeadLetterPrefix);
  if (time == absl::ZeroDuration()) return counters.next;
  std::optional<int64_t> first;
  if (!cursors.lowest.empty())
    first = cursors.awaited.IsOutdated(topic, queue) ? 0 : cursors.lowest[queue - cursors.from];
  if (by_readers && !first.has_value() && InheritsFrom(topic).empty()) return counters.next;
  // The retries of a deleted topic are skipped, and needed again if it comes back.
  for (const Topic* const source : SourcesOfRetries(context_, topic)) {
    if (const auto noted = OffsetInNote(context_, {source->definition.topic_id, topic.queues[queue]->id}))
      first = std::min(first, noted);
  }
  const absl::Time oldest = context_.env.clock.Now() - time;
  FULMAR_ASSIGN_OR_RETURN(const int64_t young,
                          context_.state.index().FindByTime(topic.queues[queue]->id, counters, oldest));
  return by_readers ? std::max({young, counters.min, std::min(first.value_or(0), counters.next)}) : young;
}

absl::StatusOr<bool> TopicRetention::Find(const Topic& topic, const Cursors& cursors, Removals::Cuts& cuts) {
  const index::Retention& limits = topic.definition.retention;
  const QueueEntries& index = context_.state.index();
  OldestFirst oldest(index);
  uint64_t messages = 0, bytes = 0;
  size_t budget = kSizedAtOnce;
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const Queue& queue = *topic.queues[i];
    FULMAR_ASSIGN_OR_RETURN(const int64_t end, UnconsumedFrom(topic, i, cursors));
    int64_t first = queue.counters.min;
    if (const absl::Duration age = MaxAge(topic, queue); age > absl::ZeroDuration()) {
      FULMAR_ASSIGN_OR_RETURN(first, index.FindByTime(queue.id, queue.counters, context_.env.clock.Now() - age));
      FULMAR_ASSIGN_OR_RETURN(const int64_t kept, age == limits.time ? end : KeptFrom(topic, i, cursors));
      first = std::min(first, std::max(kept, queue.counters.min));
      if (first > queue.counters.min) cuts[queue.id] = first;
    }
    if (limits.bytes > 0) {
      QueueBytes& counted = bytes_[queue.id];
      FULMAR_RETURN_IF_ERROR(counted.Count(index, queue, budget));
      if (budget == 0) return true;  // goes on counting; what is too old goes meanwhile
      FULMAR_ASSIGN_OR_RETURN(const uint64_t of_queue, counted.From(index, queue, first));
      bytes += of_queue;
    }
    messages += static_cast<uint64_t>(queue.counters.next - first);
    FULMAR_RETURN_IF_ERROR(oldest.Add(queue, first, end));
  }
  const auto is_over = [&] {
    return (limits.messages > 0 && messages > limits.messages) || (limits.bytes > 0 && bytes > limits.bytes);
  };
  for (int removed = 0; is_over(); ++removed) {
    if (removed == kRemovedAtOnce) return true;
    FULMAR_ASSIGN_OR_RETURN(const std::optional<OldestFirst::Message> next, oldest.Next());
    if (!next) break;
    int64_t& cut = cuts.try_emplace(next->queue->id, next->queue->counters.min).first->second;
    messages -= static_cast<uint64_t>(next->entry.offset - cut);  // the gap that compaction has left before it
    cut = next->entry.offset;
    if (!is_over()) break;
    --messages;
    ++cut;
    bytes -= std::min<uint64_t>(bytes, next->entry.length);
  }
  return false;
}

absl::Duration TopicRetention::MaxAge(const Topic& topic, const Queue& queue) const {
  const index::Retention& limits = topic.definition.retention;
  if (!queue.has_copies() || limits.latest_of_key) return limits.time;
  return limits.time > absl::ZeroDuration() ? limits.time : context_.options.retention_time;
}

void TopicRetention::FindKept(index::QueueId queue, Done<int64_t> done) {
  const Topic& topic = *context_.state.FindStoredTopic(queue.topic_id);
  if (!topic.definition.retention.latest_of_key) return FindInQueue(queue, &TopicRetention::KeptFrom, std::move(done));
  std::move(done)(topic.queues[static_cast<size_t>(queue.queue)]->counters.min);
}

absl::StatusOr<int64_t> TopicRetention::YoungFrom(index::QueueId queue) const {
  const Topic& topic = *context_.state.FindStoredTopic(queue.topic_id);
  const index::QueueCounters& counters = topic.queues[static_cast<size_t>(queue.queue)]->counters;
  const absl::Duration time = topic.definition.retention.time;
  if (time == absl::ZeroDuration()) return counters.next;
  return context_.state.index().FindByTime(queue, counters, context_.env.clock.Now() - time);
}

absl::StatusOr<int64_t> TopicRetention::KeptLongerFrom(index::QueueId queue) const {
  const Topic& topic = *context_.state.FindStoredTopic(queue.topic_id);
  if (topic.definition.retention.time > context_.options.retention_time) return YoungFrom(queue);
  return topic.queues[static_cast<size_t>(queue.queue)]->counters.next;
}

void TopicRetention::OnRemovedEarly(uint32_t topic_id, int64_t messages) {
  const Topic* const topic = context_.state.FindTopic(topic_id);
  if (topic == nullptr) return;
  removed_early_[topic_id] += static_cast<uint64_t>(messages);
  context_.observer().OnRemovedEarly(topic->definition.name, static_cast<uint64_t>(messages));
  FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "messages_removed_early",
                   {{"shard", context_.options.name},
                    {"topic", topic->definition.name},
                    {"messages", messages},
                    {"why", "the log has reached broker.retention.bytes before the topic's retention time"}});
}

uint64_t TopicRetention::RemovedEarly(const Topic& topic) const {
  const auto of = removed_early_.find(topic.definition.topic_id);
  return of == removed_early_.end() ? 0 : of->second;
}

void TopicRetention::Describe(ShardContext& context, const Topic& topic, TopicState& state) {
  state.retention.server_time = context.options.retention_time;
  state.retention.server_bytes = context.options.retention_bytes;
  if (!topic.definition.retention.latest_of_key) return;
  const int64_t oldest_ms = absl::ToUnixMillis(context.env.clock.Now() - context.options.retention_time);
  state.retention.has_old_keys = std::any_of(topic.queues.begin(), topic.queues.end(), [&](const Queue* queue) {
    const auto first = context.state.index().Read(queue->id, queue->counters.min, queue->counters.next, 1);
    return !first.ok() || (!first->empty() && first->front().store_time_ms < oldest_ms);
  });
}

bool TopicRetention::HasOwnRules(const Topic& topic) const {
  return topic.definition.retention != index::Retention() || topic.definition.capacity != index::Capacity() ||
         HasCopies(topic) || UnconsumedTime(context_, consumers_, topic) > absl::ZeroDuration();
}

}  // namespace fulmar::broker
