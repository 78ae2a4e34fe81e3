#ifndef FULMAR_BROKER_GROUPS_WAITING_WORK_H_
#define FULMAR_BROKER_GROUPS_WAITING_WORK_H_

#include <algorithm>
#include <cstdint>

#include "services/broker/queue/group_queue.h"

// The shard's one budget of memory for waiting work: the messages that are out or wait for a retry, and the message
// groups that they block. Consumers keeps the sum, and HoldBacks applies the rule.
//
// The memory is reckoned from counts, so that a simulation takes the same steps in every run.
namespace fulmar::broker::waiting_work {

// A flight and its time take half of this. The rest is for its copies while the progress is saved, stored by an offset
// service in the same process, or claimed.
inline constexpr int64_t kBytesOfMessage = 256;
// The same for the line of a message group, or for a gap among finished messages and the page that it has to itself.
inline constexpr int64_t kBytesOfLine = 256;

inline int64_t BytesOf(const GroupQueue& progress) {
  return kBytesOfMessage * progress.flights() + kBytesOfLine * progress.scattered();
}

struct Use {
  int64_t budget_bytes = 0;
  int64_t shard_bytes = 0;  // of all places
  int64_t own_bytes = 0;    // of the place that asks
  int64_t own_flights = 0;
};

// Returns how many new messages a place may take.
//
// Anybody may use the first three quarters of the budget. After that, a place may have a sixteenth of what is free. So
// those that have spent it wait, and any number of further failing groups leave most of the rest to the others.
inline int64_t RoomOf(const Use& use) {
  constexpr int64_t kMostOfMessage = kBytesOfMessage + kBytesOfLine;
  const int64_t free = use.budget_bytes - use.shard_bytes;
  const int64_t bytes = std::max(free - use.budget_bytes / 4, free / 16 - use.own_bytes);
  // A place may always have a few messages. A new leader can inherit more than its budget, and a line without a flight
  // ends only when its messages are delivered.
  const int64_t few = std::max<int64_t>(1, use.budget_bytes / 4096 / kBytesOfMessage);
  return std::max({bytes / kMostOfMessage, few - use.own_flights, int64_t{0}});
}

}  // namespace fulmar::broker::waiting_work

#endif  // FULMAR_BROKER_GROUPS_WAITING_WORK_H_
