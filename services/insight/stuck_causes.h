#ifndef FULMAR_INSIGHT_STUCK_CAUSES_H_
#define FULMAR_INSIGHT_STUCK_CAUSES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "services/insight/findings.h"

// Judges each front of a group by itself (see insight.proto), because sums hide one that stands among many that move.
namespace fulmar::insight {

// Younger messages are merely on their way. Classic consumers report their progress only every five seconds.
inline constexpr absl::Duration kUsualWait = absl::Seconds(15);
// The offset of a front at which nothing has moved since a skip. Its member may never have seen the message there.
inline constexpr int64_t kAfterSkip = -1;

// Whether so many failed messages are few beside those that the group finishes: about one in ten at most.
bool AreFew(int64_t messages, double done_rate);
// Whether the group finishes all but a few messages, and this one is on its first attempt and may still time out.
bool MayTimeOut(const v1::Reading& reading, const v1::Obstacle& message, absl::Time now);

// One cause for each of the few members that have been stuck longest in this topic, or that fail all its new messages.
std::vector<v1::Finding> StuckMembers(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now);
bool NamesStuckMember(const v1::Finding& cause);
extern const Cause kMemberFails;
// Names a queue that nobody reads, or says that the consumers finish nothing at all.
extern const Cause kQueueUnread, kStalled;
std::optional<v1::Finding> NothingIsRead(const v1::Reading& reading, absl::Time now);
v1::Finding FindingOfStall(const v1::Reading& reading);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_STUCK_CAUSES_H_
