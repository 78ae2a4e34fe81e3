#ifndef FULMAR_BROKER_BASE_OUTDATED_DELETION_H_
#define FULMAR_BROKER_BASE_OUTDATED_DELETION_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// A shard that was away, cut off or restored may take messages for a topic before it hears of its deletion. The
// deletion was not meant for those, so the topic is set aside with them.
// `version` is that of the deletion. `follows_since` says when this leader began to follow the definitions.
bool IsDeletionOfTopicOutdated(const ShardContext& context, const Topic& topic, uint64_t version,
                               absl::Time follows_since);

// The same for a group: whether its topics have taken messages since, or one of its subscriptions was stored since.
bool IsDeletionOfGroupOutdated(ShardContext& context, const Group& group, uint64_t version, absl::Time follows_since);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_OUTDATED_DELETION_H_
