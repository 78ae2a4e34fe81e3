#ifndef FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_
#define FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_

#include <cstdint>
#include <memory>

#include "services/broker/base/channel_writes.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/subscription.h"
#include "services/broker/queue/channel_queue.h"

namespace fulmar::broker {

// How ordered queues ask the index. Both borrow all that they are given.
std::unique_ptr<MessageGroups> MessageGroupsOf(ShardState& state, Queue& queue);
std::unique_ptr<ChannelStore> ChannelStoreOf(ShardContext& context, const ChannelWrites& writes, Subscription& reader,
                                             Queue& queue);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_
