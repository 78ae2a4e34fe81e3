#include "services/broker/state/queue_entries.h"

#include <algorithm>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "services/broker/state/shard_state.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

absl::StatusOr<std::vector<index::QueueEntry>> QueueEntries::Read(index::QueueId id, int64_t from, int64_t to,
                                                                  size_t max) const {
  FULMAR_ASSIGN_OR_RETURN(std::vector<index::QueueEntry> entries, rows_.Read(id, from, to, max));
  const Queue* const queue = FindWithoutGaps(id);
  if (queue == nullptr || max == 0) return entries;
  // The answer claims to have all entries of this range. Their offsets ascend, so counting them is enough.
  const int64_t begin = std::max(from, queue->counters.min);
  const int64_t end = std::min(entries.size() == max ? entries.back().offset + 1 : to, queue->counters.next);
  const auto first = std::ranges::lower_bound(entries, begin, {}, &index::QueueEntry::offset);
  if (entries.end() - first < end - begin) FULMAR_RETURN_IF_ERROR(OnMissing(*queue, begin));
  return entries;
}

absl::StatusOr<int64_t> QueueEntries::FindByTime(index::QueueId id, const index::QueueCounters& range,
                                                 absl::Time time) const {
  FULMAR_ASSIGN_OR_RETURN(const int64_t found, rows_.FindByTime(id, range, time));
  const int64_t ms = absl::ToUnixMillis(time);
  return CheckFound(id, range, found, [ms](const index::QueueEntry& entry) { return entry.store_time_ms < ms; });
}

absl::StatusOr<int64_t> QueueEntries::FindByPosition(index::QueueId id, const index::QueueCounters& range,
                                                     LogPosition position) const {
  FULMAR_ASSIGN_OR_RETURN(const int64_t found, rows_.FindByPosition(id, range, position));
  return CheckFound(id, range, found, [position](const index::QueueEntry& entry) { return entry.position < position; });
}

const Queue* QueueEntries::FindWithoutGaps(index::QueueId id) const {
  const Topic* const topic = state_.FindStoredTopic(id.topic_id);
  if (topic == nullptr || topic->definition.retention.latest_of_key) return nullptr;
  if (id.queue < 0 || id.queue >= std::ssize(topic->queues)) return nullptr;
  const Queue* const queue = topic->queues[static_cast<size_t>(id.queue)];
  return queue->has_copies() || queue->compactions > 0 ? nullptr : queue;
}

// A search passes over missing entries, so they can only make its answer too high.
absl::StatusOr<int64_t> QueueEntries::CheckFound(index::QueueId id, const index::QueueCounters& range, int64_t found,
                                                 absl::FunctionRef<bool(const index::QueueEntry&)> is_below) const {
  const Queue* const queue = FindWithoutGaps(id);
  if (queue == nullptr || found <= range.min) return found;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> before, Read(id, found - 1, found, 1));
  if (!before.empty() && !is_below(before.front())) FULMAR_RETURN_IF_ERROR(OnMissing(*queue, range.min));
  return found;
}

// Nothing stores that a topic was once compacted. That is possible only if its definition has changed since the oldest
// message was stored. Versions follow the clock, except those of release 0.1.0, which lie before the topic's creation.
absl::Status QueueEntries::OnMissing(const Queue& queue, int64_t from) const {
  const index::TopicDefinition& topic = state_.FindStoredTopic(queue.id.topic_id)->definition;
  FULMAR_ASSIGN_OR_RETURN(const auto oldest, rows_.Read(queue.id, queue.counters.min, queue.counters.next, 1));
  const int64_t created_ms = absl::ToUnixMillis(topic.created);
  const int64_t changed_ms = absl::ToUnixMillis(index::TimeOfVersion(topic.version));
  const bool is_as_created = std::abs(changed_ms - created_ms) <= 1;
  const bool may_have_been_compacted =
      changed_ms < created_ms || oldest.empty() || changed_ms >= oldest.front().store_time_ms;
  if (!is_as_created && may_have_been_compacted) return absl::OkStatus();
  const absl::Status damage = absl::DataLossError(
      absl::StrCat("the index lacks entries of queue ", queue.id.queue, " of topic '", index::LastNameOf(topic),
                   "' at or after offset ", from, ", although the queue has all up to ", queue.counters.next));
  kv_.ReportDamage(damage);
  return damage;
}

}  // namespace fulmar::broker
