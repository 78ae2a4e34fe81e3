#ifndef FULMAR_BROKER_CARRIER_H_
#define FULMAR_BROKER_CARRIER_H_

#include <cstdint>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/retention/queue_walk.h"
#include "services/broker/retention/removals.h"
#include "services/broker/retention/topic_retention.h"

namespace fulmar::broker {

// Empties old segments: it appends the messages of queues that still lie there again, at the head of the log. They keep
// their queue, offset, time and the position by which clients name them, so consumers notice nothing. Leader only.
// Crash: a copy counts as soon as it is applied, and the next leader carries the rest.
class Carrier {
 public:
  Carrier(ShardContext& context, Removals& removals, TopicRetention& topics)
      : context_(context), removals_(removals), topics_(topics) {}

  struct Task {
    LogPosition end;     // no message of a queue lies below afterwards
    LogPosition doomed;  // messages that were stored below are removed instead, unless their topic keeps them
    LogPosition spared;  // a topic's longer time keeps only those that were stored from here on
    log::AppendClass append_class = log::AppendClass::kUser;
  };
  // One task at a time. Errors: those of reading and appending; the segments must stay.
  void Carry(const Task& task, DoneStatus done);

 private:
  void Step(const absl::Status& last);
  DoneStatus ThenStep();
  absl::StatusOr<int64_t> FirstToStay(const Queue& queue, int64_t kept);
  // `kept`: as TopicRetention::FindKept() has found it.
  absl::Status BeginQueue(const Queue& queue, int64_t kept);
  void Append(index::QueueId id, std::vector<WalkedMessage> messages);

  ShardContext& context_;
  Removals& removals_;
  TopicRetention& topics_;
  Task task_;
  DoneStatus done_;
  std::vector<index::QueueId> queues_;  // still to be looked at
  QueueWalk walk_;                      // of the present one
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CARRIER_H_
