#ifndef FULMAR_BROKER_GROUPS_SUBSCRIPTION_H_
#define FULMAR_BROKER_GROUPS_SUBSCRIPTION_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/channel_readers.h"
#include "services/broker/groups/consumer_activity.h"
#include "services/broker/groups/dismissals.h"
#include "services/broker/groups/failure_runs.h"
#include "services/broker/groups/fallbacks.h"
#include "services/broker/groups/move_wait.h"
#include "services/broker/groups/pace/member_paces.h"
#include "services/broker/groups/place_id.h"
#include "services/broker/groups/progress_writes.h"
#include "services/broker/groups/queue_loan.h"
#include "services/broker/groups/read_ahead.h"
#include "services/broker/groups/recent_hold_backs.h"
#include "services/broker/groups/reset_mark.h"
#include "services/broker/groups/retry_alarm.h"
#include "services/broker/groups/skipped_messages.h"
#include "services/broker/groups/starts/subscription_start.h"
#include "services/broker/groups/succession.h"
#include "services/broker/groups/suspects.h"
#include "services/broker/groups/takers.h"
#include "services/broker/groups/topic_changes.h"
#include "services/broker/groups/waiting_line.h"
#include "services/broker/queue/broadcast_instances.h"
#include "services/broker/queue/channel_queue.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/broker/queue/group_queue.h"

// What a leader knows of one group in one topic. Each rule has a part of its own here. The part's header says what
// always holds in it, and names as its friend the rule that may change it. Other rules can only ask it questions.
//
// Consumers owns all of this. Threads: the shard's. Crash: only what ProgressFlusher has written is left.
namespace fulmar::broker {

class KeyTurns;

// One group in one queue. A change of order replaces it, so a rule that keeps one beyond its step keeps the
// subscription's id and the queue's number instead. Only the messages that a receive has taken point to it.
class SubscribedQueue {
 private:
  const std::unique_ptr<MessageGroups> message_groups_;  // null unless the group is ordered or fair
  const std::unique_ptr<GroupQueue> progress_;

 public:
  // If the subscription has channels(), `in_order` is a ChannelStore. If it has turns(), it is a MessageKeys.
  // Without `restored` progress, which borrows `in_order`, it begins at `cursor`.
  SubscribedQueue(Subscription& of, Queue& its_queue, int64_t cursor, std::unique_ptr<MessageGroups> in_order,
                  std::unique_ptr<GroupQueue> restored = nullptr);

  Subscription& subscription;
  Queue& queue;
  const int32_t number;  // of the queue, which stays valid when that is gone
  // Any rule may change the progress, and then calls QueueChanges::Changed().
  GroupQueue& progress;

  ProgressWrites writes;
  QueueLoan loan;
  QueueBasis basis;
  RetryAlarm retry_alarm;
  ReadAhead read_ahead;
  Fallbacks fallbacks{progress.cursor()};
  Dismissals dismissals;
  ResetMark reset_mark;
  SkippedMessages skipped;

  // The group skips this message. `reader` is as in SkippedMessages::Note().
  void NoteSkipped(int64_t offset, const Takers::Message& message, const Filter* reader, absl::Time now);
  // Moves the group, and voids all handles that were made so far, also for later leaders.
  void ResetTo(const ShardContext& context, int64_t offset, index::Outcome of_passed = index::Outcome::kSkipped);
  // Counts the messages that have failed and will come again, but not those that only wait for another member.
  int64_t WaitingForRetry() const;
  // Ends the process if the progress contradicts itself or its queue. It looks at every flight (api/audits.h).
  void Audit() const;

 private:
  friend class Consumers;

  int64_t counted_out_ = 0;    // its share of Subscription::out_
  int64_t counted_bytes_ = 0;  // its share of Consumers::waiting_bytes()
};

// The queues in which a subscription has progress, in the order of their numbers.
//
// These are the topic's first queue, every queue that has ever had a message, and those that Consumers::QueueOf() was
// asked for. In all others, the group stands at offset 0 and has nothing to do, which takes no memory.
class SubscribedQueues {
 public:
  auto begin() const { return all_.begin(); }
  auto end() const { return all_.end(); }
  size_t size() const { return all_.size(); }
  bool empty() const { return all_.empty(); }
  SubscribedQueue& first() const { return *all_.front(); }
  // For going round: the turn after the last queue's is that of the first.
  SubscribedQueue& InTurn(size_t turn) const { return *all_[turn % all_.size()]; }

  // Returns null if there is no progress in the queue with this number, or no such queue.
  SubscribedQueue* Find(int64_t number) const {
    const auto guess = static_cast<size_t>(number);
    return guess < all_.size() && all_[guess]->number == number ? all_[guess].get() : Search(number);
  }
  // The same, but it ends the process without progress. A number that was found once is found in all later steps.
  SubscribedQueue& At(int64_t number) const;

 private:
  friend class Consumers;

  SubscribedQueue* Search(int64_t number) const;
  SubscribedQueue& Add(std::unique_ptr<SubscribedQueue> queue);

  std::vector<std::unique_ptr<SubscribedQueue>> all_;
};

// The place of a group in a topic. In a broadcast group, each client has one of its own.
//
// Consumers brings it up to date whenever it gives it out. So a rule that keeps one beyond its step keeps its id.
class Subscription {
 public:
  Subscription(uint64_t its_id, Group& its_group, Topic& its_topic, BroadcastInstances::Instance* its_instance,
               const TopicChanges& changes, WaitingLine::Index& lines);

  const uint64_t id;  // grows with each new one, and orders what must not be ordered by address
  Topic* const topic;
  Group* const group;
  BroadcastInstances::Instance* const instance;  // null unless it is of a broadcast group
  // `topic` and `group` dangle between a deletion and the end of the subscription. These two stay valid.
  const std::string group_key;
  const uint32_t topic_id;

  WaitingLine waiting;
  MemberPaces paces;
  Suspects suspects{*this};
  Takers takers;
  DeliveredBatches batches;
  ConsumerActivity activity;
  FailureRuns failures;
  StartWait start_wait;
  StartChoice start_choice;
  MoveWait move_wait;
  const std::unique_ptr<Succession> succession;  // null unless it is of a broadcast group
  RecentHoldBacks hold_backs;
  TopicChanges::Mark change_mark;

  const SubscribedQueues& queues() const { return queues_; }
  // Whether the progress of its queues is an OrderedQueue.
  bool ordered() const { return ordered_; }
  // Not null if that is a FairQueue instead.
  const std::shared_ptr<KeyTurns>& turns() const { return turns_; }
  // Not null if that is a ChannelQueue.
  ChannelReaders* channels() const { return channels_.get(); }
  // What channels() should be, by the definitions.
  bool ShouldSelectChannels() const {
    return instance == nullptr && index::SelectsChannels(group->definition, topic->definition);
  }
  // The number of the queue that has the messages of this channel.
  int64_t HomeOf(uint64_t channel) const { return static_cast<int64_t>(channel % topic->queues.size()); }
  // Whether the channel has subscribers, and the client with this ClientTable number is not among them.
  bool IsOthersChannel(uint64_t channel, uint64_t client, const ClientTable& clients) const;
  const std::string& topic_name() const { return topic->definition.name; }
  const std::string& group_name() const { return group->definition.name; }
  uint64_t instance_id() const { return instance == nullptr ? 0 : instance->id; }
  // Empty unless it is of a broadcast group.
  std::string_view client_id() const { return instance == nullptr ? std::string_view() : instance->client_id; }
  PlaceId place() const { return {group_key, topic_id, std::string(client_id())}; }
  // A group that changes its mode keeps the progress of the other one, in case it is changed back.
  bool in_use() const { return (instance != nullptr) == (group->definition.mode == index::ConsumeMode::kBroadcast); }

  // While an entry of the log is applied, the topic or the group can go before the subscription does.
  bool HasDefinitionsIn(ShardState& state) const {
    return state.FindTopic(topic_id) == topic && state.FindGroup(group_key) == group;
  }
  // Returns what the handles of an answer are made of. Answers share it for as long as it stays the same.
  const std::shared_ptr<const HandleSource>& HandleSourceIn(const ShardContext& context);
  // Ends the process if a queue has messages and no progress. It looks at every queue (api/audits.h).
  void Audit() const;

 private:
  friend class Consumers;

  SubscribedQueues queues_;
  bool ordered_;
  std::shared_ptr<KeyTurns> turns_;
  std::unique_ptr<ChannelReaders> channels_;
  int64_t out_ = 0;  // messages that are out, as Consumers::CountOut() last saw them
  std::shared_ptr<const HandleSource> handle_source_;
};

// Returns null if there is no such subscription, or if it has no progress in that queue.
inline SubscribedQueue* QueueIn(const Subscription* subscription, int64_t number) {
  return subscription == nullptr ? nullptr : subscription->queues().Find(number);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUBSCRIPTION_H_
