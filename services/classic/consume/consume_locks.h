#ifndef FULMAR_CLASSIC_CONSUME_LOCKS_H_
#define FULMAR_CLASSIC_CONSUME_LOCKS_H_

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// What consumers that keep an order need: LOCK_BATCH_MQ and UNLOCK_BATCH_MQ.
void AddLockHandlers(Calls& calls);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_LOCKS_H_
