#ifndef FULMAR_CLASSIC_COPY_CALLS_H_
#define FULMAR_CLASSIC_COPY_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/base/record_convert.h"

namespace fulmar::classic {

// Three requests of our own, for `fulmar mirror`. All name a `topic` and need the right `admin`.
//
//   STORE_COPIES   The body is stored messages, as a pull brings them. Each names its queue, unless it has a sharding
//                  key. Unlike with a send, it keeps the time and the host of its birth and its failed attempts, and
//                  does not wait again for its time or its transaction.
//   LIST_ORIGINS   The property FULMAR_MIRRORED in `queueId`, from `queueOffset` on:
//                  {"next":7,"messages":[{"offset":6,"origin":"..."}]}
//                  Unlike a pull, it brings no bodies and takes the queue from no consumer.
//   END_CONSUMED_COPIES
//                  broker::ConsumedElsewhere for `consumerGroup` and `queueId`. The body is
//                  {"done":3,"cursor":5,"ranges":[[6,9]]}, or {} to ask only. The answer is the broker::GroupPlace:
//                  {"cursor":5,"end":12,"done":8,"acknowledged":8,"hasMembers":false,"wasMoved":true}
void AddCopyCalls(Calls& calls, SendLimits limits);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_COPY_CALLS_H_
