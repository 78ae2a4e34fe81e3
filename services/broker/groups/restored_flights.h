#ifndef FULMAR_BROKER_GROUPS_RESTORED_FLIGHTS_H_
#define FULMAR_BROKER_GROUPS_RESTORED_FLIGHTS_H_

#include <cstdint>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/broker/queue/group_queue.h"

namespace fulmar::broker {

// What holds for stored flights when they are used again, whether they come with a queue's progress or a channel's.

// Push consumers have had the chance to call since `since_ms`.
inline GroupQueue::RestoreTimes TimesOfRestore(const ShardContext& context, int64_t since_ms) {
  return {.wall_minus_steady = context.WallMinusSteady(),
          .now_ms = context.NowMs(),
          .renew_until_ms = since_ms + absl::ToInt64Milliseconds(context.options.client_silence),
          .max_ms = absl::ToInt64Milliseconds(context.options.max_invisible)};
}

// A client that has not got the answer may ask for it again.
inline void RestoreBatch(int32_t queue, const index::InFlight& message, DeliveredBatches& batches) {
  if (message.batch != 0 && !DeliveredBatches::IsReceived(message.batch))
    batches.Restore(message.batch, {queue, message.offset});
}

// While its topic or group was deleted, a push consumer's acknowledgement may have been refused. It would not repeat
// that.
inline void StopRenewing(absl::Time now, std::vector<index::InFlight>& flights) {
  for (index::InFlight& message : flights) {
    if (!message.auto_renew || message.waiting_retry || message.acknowledged || message.failed) continue;
    message.auto_renew = false;
    message.invisible_until = now;
    message.batch = 0;
  }
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_RESTORED_FLIGHTS_H_
