#ifndef FULMAR_MIRROR_POSITIONS_H_
#define FULMAR_MIRROR_POSITIONS_H_

#include <map>
#include <set>
#include <string>

#include "services/mirror/checkpoint.h"
#include "services/mirror/plan.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// Moves each group forward in a queue of Fulmar, over the copies of what it has consumed in RocketMQ, up to the first
// message that is something else. Offsets differ between the two, so the copies' origins decide.
// A group that is behind where it was `moved` has been reset, and stays there until it consumes more in RocketMQ.
// Returns those groups.
absl::StatusOr<std::set<std::string>> MoveGroups(Target& target, const TargetQueue& queue,
                                                 const std::map<std::string, Positions>& groups,
                                                 std::map<std::string, Moved>& moved);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_POSITIONS_H_
