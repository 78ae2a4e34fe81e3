#include "services/broker/base/oldest_message.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace fulmar::broker {

void FindOldestStoreTime(ShardContext& context, index::Done<absl::Time> done) {
  std::vector<std::pair<index::QueueId, index::QueueCounters>> filled;
  for (const auto& [name, topic] : context.state.topics()) {
    for (const Queue* queue : topic->queues) {
      if (queue->counters.min < queue->counters.next) filled.emplace_back(queue->id, queue->counters);
    }
  }
  context.env.reader.Post([entries = context.state.index(), filled = std::move(filled),
                           oldest = context.env.clock.Now(),
                           done = context.OnShard<absl::StatusOr<absl::Time>>(std::move(done))]() mutable {
    for (const auto& [id, counters] : filled) {
      const auto first = entries.Read(id, counters.min, counters.next, 1);
      if (first.ok() && !first->empty()) oldest = std::min(oldest, absl::FromUnixMillis(first->front().store_time_ms));
    }
    std::move(done)(oldest);
  });
}

}  // namespace fulmar::broker
