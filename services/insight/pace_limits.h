#ifndef FULMAR_INSIGHT_PACE_LIMITS_H_
#define FULMAR_INSIGHT_PACE_LIMITS_H_

#include "services/insight/reports.h"

namespace fulmar::insight {

// Adds to a verdict on a group's pace what limits that pace, and whether more consumers help. No other text of a cause
// advises them. The argument `limit` names what was found, and the console translates it
// (services/console/web/src/text/limits.ts).
void AddLimitOfPace(const v1::Reading& reading, v1::Finding& verdict);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_PACE_LIMITS_H_
