#ifndef FULMAR_BROKER_SETTLE_CHANNEL_LISTS_H_
#define FULMAR_BROKER_SETTLE_CHANNEL_LISTS_H_

#include "services/broker/api/channel_calls.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/settle/remedies.h"

namespace fulmar::broker {

// Answers ChannelCalls::ListChannels(), in slices. The rules must live as long as the shard. Leader only.
struct ChannelListRules {
  Consumers& consumers;
  const ClientTable& clients;
  Remedies& remedies;
};
void ListChannelsInSlices(ShardContext& context, ChannelListRules rules, ListChannelsCommand command,
                          Done<ChannelList> done);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_CHANNEL_LISTS_H_
