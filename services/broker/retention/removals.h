#ifndef FULMAR_BROKER_REMOVALS_H_
#define FULMAR_BROKER_REMOVALS_H_

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/state/cleaning_records.h"

namespace fulmar::broker {

// Removes the oldest messages of queues while their segments stay: a record in the log says which offset is the first
// from then on. So every replica and every rebuilt index agrees. Consumers go on behind the gap, and whatever they had
// not consumed is counted. Leader only.
class Removals {
 public:
  Removals(ShardContext& context, Consumers& consumers) : context_(context), consumers_(consumers) {}

  enum class Why : uint8_t { kRetention, kOverflow, kCompaction };
  using Cuts = absl::btree_map<index::QueueId, int64_t>;  // the first offset that stays
  // Each cut moves every reader of its topic, so many go through the log in several turns.
  // `done` when the messages are gone and the readers have moved; not at all if the leader stops serving before that.
  // Errors: those of the log; then some of them may be there still.
  void Remove(Cuts cuts, Why why, absl::AnyInvocable<void(const absl::Status&) &&> done);
  // The same for single messages, which leave gaps. Consumers pass these when they get there.
  void Remove(const MessagesRemoved& messages, absl::AnyInvocable<void(const absl::Status&) &&> done);
  // A record that removes messages of this queue is on its way through the log.
  bool UnderWay(index::QueueId queue) const { return under_way_.contains(queue); }

  // Also while readers move.
  bool AnyUnderWay() const { return !under_way_.empty() || !consumers_.topic_changes().empty(); }
  // Only this leader knows which messages were dropped and not removed, so it drops none while it hands over.
  void SetHandingOver(bool is) { is_handing_over_ = is; }

  // The log says that the queue begins at its counters.min, which was `from` before.
  void OnMoved(Queue& queue, int64_t from);
  // Its counters.min has moved because segments go. That also takes it over gaps that compaction has left.
  void OnTrimmed(Queue& queue);
  // The topic is full, and drops new messages that were for its readers.
  void CountNeverStored(uint32_t topic_id, uint64_t messages);

 private:
  void RemoveInTurns(Cuts cuts, Why why, absl::AnyInvocable<void(const absl::Status&) &&> done);
  // Consumers leave what lies below counters.min.
  void MoveConsumers(Queue& queue, Why why);
  void Append(index::QueueId queue, log::RecordType type, std::string body,
              absl::AnyInvocable<void(const absl::Status&) &&> done);
  // In a compacted queue, a cut also passes gaps, which are no loss. Notes which messages it really removes, and
  // returns how far it may go in one turn.
  int64_t NoteSurvivors(const Queue& queue, int64_t to);
  // Counts the messages of [from, counters.min) that a group had not consumed. To be called before the readers move.
  void CountDropped(const Queue& queue, int64_t from);

  ShardContext& context_;
  Consumers& consumers_;
  bool is_handing_over_ = false;
  Cuts overflow_, compacted_;  // decided for that reason: up to here
  struct Survivors {
    int64_t below = 0;
    std::vector<int64_t> offsets;  // ascending
  };
  absl::btree_map<index::QueueId, Survivors> survivors_;
  absl::btree_map<index::QueueId, int> under_way_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_REMOVALS_H_
