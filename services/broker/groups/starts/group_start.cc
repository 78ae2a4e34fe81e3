#include "services/broker/groups/starts/group_start.h"

#include <algorithm>
#include <vector>

namespace fulmar::broker {
namespace {

constexpr int64_t kYoungBytes = 1 << 30;  // of the log, since the first message of a queue

bool IsYoung(const ShardContext& context, const Queue& queue) {
  if (queue.counters.min > 0) return false;
  if (queue.counters.next == 0) return true;
  const absl::StatusOr<std::vector<index::QueueEntry>> first = context.state.index().Read(queue.id, 0, 1, 1);
  return first.ok() && !first->empty() &&
         context.state.applied().position.value - first->front().position.value < kYoungBytes;
}

int64_t FirstStoredSince(const ShardContext& context, absl::Time time, const Queue& queue) {
  if (time <= absl::UnixEpoch()) return queue.counters.next;
  return context.state.index().FindByTime(queue.id, queue.counters, time).value_or(queue.counters.min);
}

}  // namespace

absl::Time StartTimeOf(const ShardContext& context, const Group& group, uint32_t topic_id) {
  const index::SubscriptionDefinition* const stored =
      context.state.subscriptions().FindLive(group.definition, topic_id);
  return stored != nullptr ? stored->start : index::StartOfSubscription(group.definition);
}

std::optional<Basis> BasisOfNewPlace(const ShardContext& context, const Group& group, const Topic& topic) {
  if (topic.definition.name.starts_with(index::kRetryPrefix)) return std::nullopt;
  const uint32_t id = topic.definition.topic_id;
  return Basis{context.state.subscriptions().GenerationOf(group.definition, id), StartTimeOf(context, group, id)};
}

// "Latest" is when the group was made: what came since is for it, though nobody consumed.
int64_t StartOf(const ShardContext& context, const Group& group, const Queue& queue) {
  return StartOf(context, StartTimeOf(context, group, queue.id.topic_id), queue);
}

int64_t StartOf(const ShardContext& context, absl::Time start, const Queue& queue) {
  const int64_t first = start == absl::InfinitePast() ? queue.counters.min : FirstStoredSince(context, start, queue);
  return std::max(first, queue.doomed_below);
}

bool ClientMayChooseStart(const ShardContext& context, const Group& group, const Topic& topic, AskedStart asked) {
  if (group.definition.from == index::StartFrom::kLatest || group.definition.earliest_was_chosen) return false;
  if (group.definition.mode == index::ConsumeMode::kBroadcast) return false;
  if (index::SelectsChannels(group.definition, topic.definition)) return false;
  if (topic.definition.retention.latest_of_key || topic.definition.name.starts_with(index::kRetryPrefix)) return false;
  if (context.state.subscriptions().FindLive(group.definition, topic.definition.topic_id) != nullptr) return false;
  return std::ranges::any_of(topic.queues, [&](const Queue* queue) {
    // While a topic moves, the group may have its place on another shard.
    if (!topic.definition.closed.empty() &&
        FirstStoredSince(context, group.definition.created, *queue) == queue->counters.min)
      return false;
    return asked == AskedStart::kTime || !IsYoung(context, *queue);
  });
}

absl::Time BoundedStart(const Group& group, AskedStart asked, absl::Time start) {
  const absl::Time created = group.definition.created;  // The epoch means that it is not known.
  // The offset service takes a start at the very creation for that of `--from latest`, and replaces it by the group's.
  if (asked == AskedStart::kMayBeDefault && created > absl::UnixEpoch())
    start = std::min(start, created - absl::Microseconds(1));
  return start <= absl::UnixEpoch() ? absl::InfinitePast() : start;
}

absl::Time StartBehindOffset(const ShardContext& context, const Queue& queue, int64_t offset,
                             std::optional<absl::Time> asked) {
  // Clients say 0 for the oldest message, even where that is also the end of the queue.
  if (asked && offset > 0 && offset >= FirstStoredSince(context, *asked, queue)) return *asked;
  const int64_t before = std::min(offset, queue.counters.next) - 1;
  if (before < queue.counters.min) return absl::InfinitePast();
  const absl::StatusOr<std::vector<index::QueueEntry>> entry =
      context.state.index().Read(queue.id, before, before + 1, 1);
  if (!entry.ok() || entry->empty()) return absl::InfinitePast();
  return absl::FromUnixMillis(entry->front().store_time_ms + 1);
}

absl::StatusOr<int64_t> ResetTarget(const ShardContext& context, const Queue& queue, const ResetOffset& reset) {
  if (reset.offset) return std::clamp(*reset.offset, queue.counters.min, queue.counters.next);
  switch (reset.policy) {
    case OffsetPolicy::kBeginning:
      return queue.counters.min;
    case OffsetPolicy::kEnd:
      return queue.counters.next;
    case OffsetPolicy::kTime:
      return context.state.index().FindByTime(queue.id, queue.counters, reset.time);
  }
  return absl::InvalidArgumentError("unknown offset policy");
}

bool ResetLeavesAlone(std::string_view asked_topic, std::string_view topic, int64_t cursor, int64_t target) {
  return asked_topic.empty() && topic.starts_with(index::kRetryPrefix) && target <= cursor;
}

}  // namespace fulmar::broker
