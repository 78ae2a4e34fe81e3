#include "services/broker/groups/resumed_progress.h"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "services/broker/groups/removed_messages.h"
#include "services/broker/groups/starts/group_start.h"

namespace fulmar::broker {

void ResumeProgress(ShardContext& context, const index::SubscriptionDefinition& stored, Subscription& place) {
  if (!stored.remains || place.channels() != nullptr) return;
  for (const index::SubscriptionRemains::Position& position : stored.remains->positions) {
    SubscribedQueue* const queue = position.shard == context.options.name ? QueueIn(&place, position.queue) : nullptr;
    if (queue == nullptr || queue->writes.ServiceHasAny() || queue->progress.flights() > 0) continue;
    const index::QueueCounts counts = queue->progress.counts();
    if (counts != index::QueueCounts{.began = counts.began}) continue;
    // A log that was restored since the deletion has given these offsets to other messages.
    const int64_t first = std::min(position.offset, StartOf(context, stored.remains->deleted, queue->queue));
    queue->skipped = SkippedMessages::Decode(position.skipped);
    queue->skipped.CutAt(first);
    if (first < queue->queue.counters.min) {
      queue->progress.ResetTo(first);
    } else if (first > queue->progress.cursor()) {
      queue->progress.StartAt(first);
    } else {
      continue;
    }
    queue->progress.ContinueCounts(std::nullopt, GroupQueue::Gaps::kNone);  // The balance begins anew.
    if (const uint64_t lost = PassRemovedMessages(*queue); lost > 0)
      context.observer().OnLost(place.topic_name(), place.group_name(), lost);
  }
}

}  // namespace fulmar::broker
