#ifndef FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_
#define FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_

#include <cstdint>
#include <memory>

#include "services/broker/base/channel_writes.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/subscription.h"
#include "services/broker/queue/channel_queue.h"
#include "services/broker/queue/fair_queue.h"

namespace fulmar::broker {

// How ordered queues ask the index. They borrow all that they are given.
std::unique_ptr<MessageGroups> MessageGroupsOf(ShardState& state, Queue& queue);
// This one has QueueEntry::fair_key() in place of the message group.
std::unique_ptr<MessageKeys> FairKeysOf(ShardState& state, Queue& queue);
std::unique_ptr<ChannelStore> ChannelStoreOf(ShardContext& context, const ChannelWrites& writes, Subscription& reader,
                                             Queue& queue);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_INDEXED_GROUPS_H_
