#ifndef FULMAR_BROKER_GROUPS_FOREIGN_PROGRESS_H_
#define FULMAR_BROKER_GROUPS_FOREIGN_PROGRESS_H_

#include "services/broker/state/shard_state.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// The offset service keeps progress by name. After a restore, it can therefore give a group that has come back the
// progress of a younger one that had its name meanwhile. Only the generation tells them apart.
inline bool IsOfYoungerGroup(ShardState& state, const Group& group, const index::QueueProgress& copy) {
  const auto generation = [&](const Group& of) {
    return state.subscriptions().GenerationOf(of.definition, copy.topic_id);
  };
  if (copy.generation <= generation(group)) return false;
  for (const auto* const groups : {&state.groups(), &state.deleted_groups()}) {
    for (const auto& [name, other] : *groups) {
      if (generation(*other) == copy.generation) return true;
    }
  }
  return false;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_FOREIGN_PROGRESS_H_
