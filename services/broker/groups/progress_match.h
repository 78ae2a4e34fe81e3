#ifndef FULMAR_BROKER_GROUPS_PROGRESS_MATCH_H_
#define FULMAR_BROKER_GROUPS_PROGRESS_MATCH_H_

#include "services/broker/state/shard_state.h"
#include "services/index/deleted.h"
#include "services/index/progress.h"

// The offset service keeps progress under the names of groups, and after a restore or an absence a name can mean
// another group there than in the shard's log. So the ids decide to whom a claimed copy belongs.
namespace fulmar::broker {

// Translates a copy from the offset service into the terms of this shard's log:
//
// - It gets the id of its group, if it is from before format version 3 and has none.
// - It gets the name that this group has here.
// - It is marked as `deleted` if another group has that name here, or if its subscription was deleted since. Only its
//   sequence counts then, or the service would take the next copies under that name for late ones.
//
// A copy of a group that the shard does not know stays as it is.
void MatchProgress(ShardState& state, index::QueueProgress& copy);

// Whether a matched or logged copy that has waited under the group's name is that group's. One without an id is,
// because both the log and the service move or drop their rows when a name changes hands.
inline bool IsProgressOf(const Group& group, const index::QueueProgress& copy) {
  return copy.group_id == 0 || copy.group_id == index::IdOf(group.definition);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_PROGRESS_MATCH_H_
