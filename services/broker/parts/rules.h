#ifndef FULMAR_BROKER_PARTS_RULES_H_
#define FULMAR_BROKER_PARTS_RULES_H_

#include <memory>

#include "absl/functional/any_invocable.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/delivery/pulls.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/delivery/stored_subscriptions.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/held/producers.h"
#include "services/broker/held/recalls.h"
#include "services/broker/held/transaction_lists.h"
#include "services/broker/held/transactions.h"
#include "services/broker/lookups.h"
#include "services/broker/members/group_members.h"
#include "services/broker/members/queue_locks.h"
#include "services/broker/parts/leader_duties.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/retention/capacity.h"
#include "services/broker/retention/removals.h"
#include "services/broker/send/dedup.h"
#include "services/broker/send/sender.h"
#include "services/broker/settle/acknowledgements.h"
#include "services/broker/settle/dead_letter_retries.h"
#include "services/broker/settle/dead_letters.h"
#include "services/broker/settle/failed_messages.h"
#include "services/broker/settle/remedies.h"

namespace fulmar::broker {

// The rule classes of one shard, connected to each other. Each of them guards its own state, so they are public.
// Owns: the rules, and the leader's duties. Borrows: the context and the phase. Threads: the shard's.
// Invariant: the duties exist from MakeDuties() to Stop(), which is while the shard serves.
class ShardRules {
 public:
  struct Reactions {
    absl::AnyInvocable<void(const absl::Status&)> refused;  // The offset service does not accept the claim any more.
    HistoryCheck::Calls calls;
  };
  ShardRules(ShardContext& context, const ShardPhase& phase, Reactions reactions);

  // The leader calls these two when it has adopted all progress: the first before it enters kServing, the second after.
  void MakeDuties(const TopicReaders::Claimed& claimed);
  void Start();
  // Ends everything that runs or waits while the shard serves. Receives and pulls are told `to_polls`.
  void Stop(const absl::Status& why, const absl::Status& to_polls);
  // Null unless the shard serves.
  LeaderDuties* duties() const { return duties_.get(); }

  // Makes the end of subscriptions durable: forgets their progress, or logs it if they can come back.
  void StoreEnd(Consumers::Ended& ended);

 private:
  ShardContext& context_;
  const ShardPhase& phase_;
  absl::AnyInvocable<void(const absl::Status&)> refused_;

 public:
  QueueChanges queue_changes;
  ClientTable clients;
  Producers producers;
  Consumers consumers;
  AutoCreate definitions;
  ProgressFlusher progress;
  HistoryCheck history;
  RetryTimes retry;
  DeadLetters dead_letters;
  GroupMembers members;
  TopicMoves moves;
  HoldBacks hold_backs;
  GroupFilters filters;
  StoredSubscriptions subscriptions;
  ChannelSubscriptions channels;
  Delivery delivery;
  Acknowledgements acknowledgements;
  QueueLocks locks;
  MemberQueues member_queues;
  Pulls pulls;
  FailedMessages failed_messages;
  Remedies remedies;
  DeadLetterRetries dead_letter_retries;
  Dedup dedup;
  Removals removals;
  RetentionPause retention_pause{context_};
  Capacity capacity;
  Sender sender;
  HeldEnds held_ends;
  Recalls recalls;
  Transactions transactions;
  TransactionLists transaction_lists;
  Lookups lookups;
  AskProducer ask_producer;

 private:
  std::unique_ptr<LeaderDuties> duties_;  // last, because they borrow the rules
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_RULES_H_
