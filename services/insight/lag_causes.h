#ifndef FULMAR_INSIGHT_LAG_CAUSES_H_
#define FULMAR_INSIGHT_LAG_CAUSES_H_

#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// Why the group is behind: one cause for the whole group, or for each of its topics those in its consumers and
// all for which the shards hold messages back. Then one for each way in which it loses messages. The worst comes first.
// None: it keeps up.
std::vector<v1::Finding> CausesOfLag(const v1::GroupFigures& group, absl::Time now);

// Whether one of its causes is more than a note.
bool IsTroubled(const v1::GroupFigures& group);

// Shards do not know which calls are refused. So a group that stands still, although all shards have answered, needs a
// look at the refusals of all processes.
bool MayBeRefused(const v1::GroupFigures& group);
// Puts those of `refusals` that name the group before its other causes, and in the place of those that blame its
// consumers.
void ExplainByRefusals(const std::vector<v1::Finding>& refusals, v1::GroupFigures& group);

// Why a group with old messages has no verdict yet, as after a change of leader. Then nobody knows that all is well.
std::optional<v1::Finding> FirstUnjudged(const google::protobuf::RepeatedPtrField<v1::GroupFigures>& groups);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_LAG_CAUSES_H_
