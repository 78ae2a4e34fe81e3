#ifndef FULMAR_INSIGHT_LAG_CAUSES_H_
#define FULMAR_INSIGHT_LAG_CAUSES_H_

#include <vector>

#include "absl/time/time.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// Why the group is behind: one cause for the whole group, or at most one for each of its topics, the worst first. None:
// it keeps up. The console translates each code, in services/console/web/src/text.
std::vector<v1::Finding> CausesOfLag(const v1::GroupFigures& group, absl::Time now);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_LAG_CAUSES_H_
