#ifndef FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_
#define FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_

#include "absl/status/statusor.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/broker/api/channel_calls.h"
#include "services/v2/call_info.h"

namespace fulmar::broker {

// Checks that the caller may consume the topic in the group. The shard checks the channels' names and the numbers.
absl::StatusOr<SubscribeChannelsCommand> ToSubscribeCommand(
    const apache::rocketmq::v2::SyncLiteSubscriptionRequest& request, const v2edge::CallInfo& call);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_
