#ifndef FULMAR_BROKER_COMPACTION_H_
#define FULMAR_BROKER_COMPACTION_H_

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/retention/queue_walk.h"
#include "services/broker/retention/removals.h"
#include "services/broker/retention/topic_retention.h"

namespace fulmar::broker {

// Errors: IllegalMessageKey (the topic is compacted, and a message has no key: nothing could ever replace it).
absl::Status CheckKeys(const index::TopicDefinition& topic, const SendCommand& command);

// Removes the messages of compacted topics that a later one with the same keys has replaced. Leader only.
//
// A pass over a topic first *learns* the latest position of each key among the messages that are new since the last
// pass, of ShardOptions::compaction_keys keys at most. Then it *sweeps*: it reads all messages, and removes those whose
// key has a later position. The index knows no keys, so sends cost nothing more, and a topic with messages can become a
// compacted one. Cost: a pass waits until a quarter of the topic is new, or 10 ms for each message that the last one
// left.
class Compaction {
 public:
  Compaction(ShardContext& context, Consumers& consumers, Removals& removals, TopicRetention& retention)
      : context_(context), consumers_(consumers), removals_(removals), retention_(retention) {}

  void Start();

 private:
  using Key = std::array<unsigned char, 16>;  // BLAKE2b of a message's keys
  struct Known {
    std::vector<int64_t> learnt;  // by queue: the keys of the messages below have been swept
    std::vector<int64_t> cut;     // by queue: where the last pass let it begin
    int64_t left = 0;             // messages that the last pass left
    int64_t swept_ms = 0, passes = 0;
    bool learnt_all = true;  // the last pass had room for all new keys
    bool spared = false;     // a replaced message had to stay, so all is learnt once more
  };
  struct Pass {
    uint32_t topic_id = 0;
    Known known;                // when it has succeeded
    std::vector<int64_t> ends;  // of the queues, when it began
    std::vector<int64_t> kept;  // the first offset of each that the sweep has not removed
    QueueWalk walk;
    bool sweeps = false;
    absl::btree_map<Key, LogPosition> latest;  // a hash table would grow in one long step
  };

  static std::optional<Key> KeyOf(const WalkedMessage& message);
  void Check();
  void NextTopic();
  bool Begin(const Topic& topic);
  // Null when it is gone, or not compacted any more.
  const Topic* TopicOfPass();
  void Step(const absl::Status& last);
  absl::AnyInvocable<void(const absl::Status&) &&> ThenStep();
  void Learn(index::QueueId queue, const std::vector<WalkedMessage>& messages);
  // Finds out what the readers still need, and then sweeps.
  void AskReaders(index::QueueId queue, std::vector<WalkedMessage> messages);
  // `at_work`: the ids of the subscriptions that have any message of the queue in work.
  void Sweep(index::QueueId queue, const std::vector<WalkedMessage>& messages, int64_t awaited,
             const std::vector<uint64_t>& at_work);
  // A consumer has it, or it waits for a retry or in a line.
  bool IsInWork(const SubscribedQueue& reader, int64_t offset) const;
  // Lets the queues begin with the first message that is left.
  void End(const Topic& topic);

  ShardContext& context_;
  Consumers& consumers_;
  Removals& removals_;
  TopicRetention& retention_;
  Lifetime life_{context_.env.shard};
  std::vector<uint32_t> topics_;  // still to be looked at
  absl::btree_map<uint32_t, Known> known_;
  std::optional<Pass> pass_;
  bool listing_ = false;  // `topics_` is being filled
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_COMPACTION_H_
