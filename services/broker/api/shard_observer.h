#ifndef FULMAR_BROKER_SHARD_OBSERVER_H_
#define FULMAR_BROKER_SHARD_OBSERVER_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "services/index/balance.h"

namespace fulmar::broker {

// What a shard counts. Called on the shard executor, must be cheap and must not call the shard. The metrics behind it: services/fulmar/nodes/shard_metrics.cc,
// docs/metrics.md.
class ShardObserver {
 public:
  virtual ~ShardObserver() = default;
  virtual void OnStored(std::string_view /*topic*/, uint64_t /*messages*/, uint64_t /*bytes*/) {}
  virtual void OnDelivered(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/, uint64_t /*bytes*/,
                           uint64_t /*redelivered*/) {}
  virtual void OnAcknowledged(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/) {}
  // A member that pulls has failed to process a message.
  virtual void OnHandedBack(std::string_view /*topic*/, std::string_view /*group*/) {}
  virtual void OnDeadLettered(std::string_view /*topic*/, std::string_view /*group*/) {}
  // A client of a broadcast group has no attempt left for a message.
  virtual void OnGivenUp(std::string_view /*topic*/, std::string_view /*group*/) {}
  virtual void OnLost(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/) {}
  // Removed by the broker's limit of size before the topic's own time.
  virtual void OnRemovedEarly(std::string_view /*topic*/, uint64_t /*messages*/) {}
  // Removed because a later message has the same key.
  virtual void OnCompacted(std::string_view /*topic*/, uint64_t /*messages*/) {}
  // A message was written again, so that its segment can go.
  virtual void OnCarried(uint64_t /*bytes*/) {}
  // By overflow, of a topic with a capacity: each message once, and once for each group that had not consumed it.
  virtual void OnDropped(std::string_view /*topic*/, uint64_t /*messages*/) {}
  virtual void OnDroppedOf(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/) {}
  virtual void OnExpired(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/) {}
  // No member of the group takes them.
  virtual void OnFiltered(std::string_view /*topic*/, std::string_view /*group*/, uint64_t /*messages*/) {}
  // The balance of a subscription does not add up.
  virtual void OnUnexplained(std::string_view /*topic*/, std::string_view /*group*/, int64_t /*messages*/) {}
  virtual void OnDeduplicated(std::string_view /*topic*/, uint64_t /*messages*/) {}
  // Nothing comes of them any more, unless they are made again.
  virtual void OnTopicDeleted(std::string_view /*topic*/) {}
  virtual void OnGroupDeleted(std::string_view /*group*/) {}
  // After OnTopicDeleted(): one slice of removing what was counted for the topic's groups. True: nothing is left.
  virtual bool ForgetSome() { return true; }
  enum class Throttled { kSend, kReceive };
  virtual void OnThrottled(Throttled /*what*/) {}  // a call over a quota
  virtual void OnUnreadable() {}
  virtual void OnSendRefused(uint64_t /*messages*/) {}
  enum class TransactionCheck { kAsked, kNotTaken };  // kNotTaken: no producer with a working stream; it does not count
  virtual void OnTransactionCheck(TransactionCheck) {}
  enum class TransactionEnd { kCommitted, kRolledBack };
  virtual void OnTransactionEnd(TransactionEnd) {}
  enum class ProgressResult { kStored, kLogged, kFailed };
  virtual void OnProgressWritten(ProgressResult, absl::Duration /*took*/, uint64_t /*queues*/) {}
};

// One line of lag: a group in a topic of this shard.
struct GroupLag {
  std::string group, topic;
  int64_t lag = 0;            // not yet acknowledged, in flight included
  int64_t in_flight = 0;
  int64_t waiting_retry = 0;
  index::Balance balance;
  bool guessed = false;       // the group has no subscription at all, and nobody reads this topic (groups/first_lags.h)
  absl::Duration age;         // of the oldest message in the lag; only Shard::CollectBacklogs() sets it
};

// Everything that waits on a shard, for its metrics.
struct Backlogs {
  struct Count {
    std::string name;
    int64_t messages = 0;
  };
  std::vector<GroupLag> lags;
  std::vector<Count> dead_letters;  // that were neither sent again nor dismissed, for each group that has had some
  std::vector<Count> delayed;       // for each topic that has some, or has the type `delay`
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_OBSERVER_H_
