#ifndef FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_
#define FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_

#include "absl/status/statusor.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/broker/api/channel_calls.h"
#include "services/broker/api/shard.h"
#include "services/v2/call_info.h"

namespace fulmar::broker {

// Checks that the caller may consume the topic in the group. The shard checks the channels' names and the numbers.
absl::StatusOr<SubscribeChannelsCommand> ToSubscribeCommand(
    const apache::rocketmq::v2::SyncLiteSubscriptionRequest& request, const v2edge::CallInfo& call);

// Whether the forward comes from a client that was told v2edge::kAttemptsOfLiteConsumer.
bool ReportsOneFailure(const ::apache::rocketmq::v2::ForwardMessageToDeadLetterQueueRequest& request);
ChangeInvisibleCommand ToFailedAttempt(DeadLetterCommand forward);
// Clients repeat a forward until it succeeds. If its handle no longer counts, there is nothing left to report.
absl::Status AnswerToFailure(const absl::Status& status);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_CHANNEL_CONVERT_H_
