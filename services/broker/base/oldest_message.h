#ifndef FULMAR_BROKER_BASE_OLDEST_MESSAGE_H_
#define FULMAR_BROKER_BASE_OLDEST_MESSAGE_H_

#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// Shard::OldestStoreTime(). On the shard's thread; the index is read on a thread for cold reads.
void FindOldestStoreTime(ShardContext& context, index::Done<absl::Time> done);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_OLDEST_MESSAGE_H_
