#include "services/broker/base/oldest_message.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include "services/broker/base/slices.h"

namespace fulmar::broker {

void FindOldestStoreTime(ShardContext& context, index::Done<absl::Time> done) {
  const auto filled = std::make_shared<std::deque<std::pair<index::QueueId, index::QueueCounters>>>();
  const auto add = [filled](const std::string&, const std::unique_ptr<Topic>& topic) {
    for (const Queue* queue : topic->queues) {
      if (queue->counters.min < queue->counters.next) filled->emplace_back(queue->id, queue->counters);
    }
  };
  auto read = [entries = context.state.index(), filled, oldest = context.env.clock.Now(),
               done = context.OnShard<absl::StatusOr<absl::Time>>(std::move(done))]() mutable {
    for (const auto& [id, counters] : *filled) {
      const auto first = entries.Read(id, counters.min, counters.next, 1);
      if (first.ok() && !first->empty()) oldest = std::min(oldest, absl::FromUnixMillis(first->front().store_time_ms));
    }
    std::move(done)(oldest);
  };
  Slices::Walk(context, context.watch(), common::Work::kReports, context.state.topics(), add,
               [&context, read = std::move(read)]() mutable { context.env.reader.Post(std::move(read)); });
}

}  // namespace fulmar::broker
