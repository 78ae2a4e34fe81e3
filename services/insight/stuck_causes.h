#ifndef FULMAR_INSIGHT_STUCK_CAUSES_H_
#define FULMAR_INSIGHT_STUCK_CAUSES_H_

#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "services/insight/reports.h"

// Judges each front of a group by itself (see insight.proto), because sums hide one that stands among many that move.
namespace fulmar::insight {

// Younger messages are merely on their way. Classic consumers report their progress only every five seconds.
inline constexpr absl::Duration kUsualWait = absl::Seconds(15);

// One cause for each of the few members that have been stuck longest in this topic.
std::vector<v1::Finding> StuckMembers(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now);
// Names a queue that nobody reads.
std::optional<v1::Finding> UnreadQueue(const v1::Reading& reading, absl::Time now);
// Whether the oldest message is at a front that was never seen to move. Then it is too early to blame the pace.
bool MayBeStuck(const v1::Reading& reading);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_STUCK_CAUSES_H_
