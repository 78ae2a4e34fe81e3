#ifndef FULMAR_BROKER_GROUPS_LINEAGE_H_
#define FULMAR_BROKER_GROUPS_LINEAGE_H_

#include <cstdint>
#include <optional>

#include "services/common/base/ids.h"
#include "services/index/progress.h"

// The name of a log's history: its latest leaders, each with a random id and the position at which its messages begin.
// A leader adds itself in the log first and at the offset service then. So if the service names a leader that the log
// does not, its progress was made with another copy of the log.
//
// Stored as progress (index::IsLineage) with one entry of `members` for each leader, oldest first.
namespace fulmar::broker {

index::QueueProgress EmptyLineage();
void AddLeader(uint64_t id, LogPosition from, index::QueueProgress& lineage);

// The position from which `other` may have other messages than `own`. None if both end with the same leader.
std::optional<LogPosition> ForkOf(const index::QueueProgress& own, const index::QueueProgress& other);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_LINEAGE_H_
