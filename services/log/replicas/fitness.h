#ifndef FULMAR_LOG_REPLICAS_FITNESS_H_
#define FULMAR_LOG_REPLICAS_FITNESS_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/log/api/replicated_log.h"

// The one rule by which a leader hands over unasked: it has an ailment, and another voter has none.
//
// An ailment is a comparison. A replica has a slow disk, too little room or a bad network only if others do clearly
// better, so nobody has one when all machines suffer alike.
namespace fulmar::log {

// Fills in the ailment of each replica, and the successor, from their vitals and disks. A leader needs `room_to_lead`
// bytes of free space, beside what it keeps for cleaning; 0: space does not count.
void JudgeFitness(ReplicaGroup& group, uint64_t room_to_lead);

// Returns the time from which a write of this replica is clearly slower than those of the fastest other voter.
absl::Duration ClearlySlowWrite(const ReplicaGroup& group);

// Returns the ailment for which this replica should hand over to `group.successor` now, or kNone.
Ailment AilmentToFlee(const ReplicaGroup& group);

// Says when a replica may try to hand over again. Each attempt pauses the clients, and a cause that moves with the
// leadership would send it round for ever. So the pause doubles with each attempt, until there is calm.
class HandoverPace {
 public:
  // `now` is steady time.
  bool Allows(absl::Duration now) const { return now >= next_; }
  void OnAttempt(absl::Duration now);

 private:
  absl::Duration next_ = -absl::InfiniteDuration();
  absl::Duration pause_;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_FITNESS_H_
