#ifndef FULMAR_TOOLS_FULMARCTL_CLASSIC_READERS_H_
#define FULMAR_TOOLS_FULMARCTL_CLASSIC_READERS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "tools/fulmarctl/session.h"

// What it can cost classic consumers when the queues or shards of a topic change.
namespace fulmar::ctl {

using TopicDescription = absl::StatusOr<admin::v1::DescribeTopicResponse>;

inline bool HasMessageGroups(const admin::v1::Topic& topic) {
  return topic.type() == admin::v1::TOPIC_TYPE_FIFO || topic.type() == admin::v1::TOPIC_TYPE_MIXED;
}

TopicDescription DescriptionOf(Session& session, const std::string& topic);

// Says on standard error which order the change from `before` to `now` may have broken.
void WarnOfNewOrder(const TopicDescription& before, const admin::v1::Topic& now);

// Returns a warning if the group may consist of BROADCASTING consumers, which the reset does not move, and one if the
// reset would replay across such a change for a group that may read in order.
std::string RisksOfReset(Session& session, const admin::v1::ResetGroupOffsetRequest& reset);

// Warns of what the drain of `shard` can cost the readers of these topics. Unless it is forced, it refuses to break
// an order.
enum class Forced : bool { kNo, kYes };
absl::Status CheckReadersOfDrain(Session& session, const std::string& shard,
                                 const std::vector<admin::v1::Topic>& topics, Forced forced);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_CLASSIC_READERS_H_
