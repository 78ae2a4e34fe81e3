#ifndef FULMAR_BROKER_GROUPS_RESUMED_PROGRESS_H_
#define FULMAR_BROKER_GROUPS_RESUMED_PROGRESS_H_

#include "services/broker/base/shard_context.h"
#include "services/broker/groups/subscription.h"
#include "services/index/subscription.h"

namespace fulmar::broker {

// Lets the new place of a subscription that was brought back begin at the oldest messages that were open at its
// deletion. Those that the retention has removed meanwhile count as lost. It does nothing for other subscriptions, and
// in queues that have progress already. The caller stores the progress.
void ResumeProgress(ShardContext& context, const index::SubscriptionDefinition& stored, Subscription& place);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_RESUMED_PROGRESS_H_
