#ifndef FULMAR_BROKER_PARTS_LAG_FACTS_H_
#define FULMAR_BROKER_PARTS_LAG_FACTS_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/groups/consumers.h"

// The figures that both the metrics and the inspector report, so that a dashboard and `fulmarctl` agree. They come from
// the index and the groups' progress, so the next leader finds the same. Threads: that of a shard that serves.
namespace fulmar::broker {

// Returns the offset of the oldest message that the group waits for in this queue.
//
// What a classic member's filter has passed over stays open until that member saves its offset, but waits for nobody.
// The result lies after such messages. If the member has fetched several since, it is one of those.
int64_t FirstWaitingIn(ShardState& state, const MemberQueues& members, const SubscribedQueue& queue);

// Returns since when that message has waited for the group. A channel may have had no subscriber when it was `stored`.
absl::Time WaitingSince(const SubscribedQueue& queue, absl::Time stored);

struct DeadLetterCounts {
  int64_t stored = 0;
  int64_t waiting = 0;  // These were neither sent again nor dismissed.
};
DeadLetterCounts CountDeadLettersIn(const Topic& letters, Consumers& consumers);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_LAG_FACTS_H_
