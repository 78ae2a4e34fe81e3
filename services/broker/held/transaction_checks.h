#ifndef FULMAR_BROKER_TRANSACTION_CHECKS_H_
#define FULMAR_BROKER_TRANSACTION_CHECKS_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/held/producers.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/held/timers.h"
#include "services/broker/api/transaction.h"

namespace fulmar::broker {

// Asks producers what became of half messages whose end did not come. They answer with EndTransaction, or not at all.
//
//   its time has come ─► checks left? ─ no ─► parked: an operator decides
//                           │ yes
//                           ▼
//                        its sender has a stream ─ takes the question ─► this check counts: again after the interval
//                           │ no
//                           ▼
//                        the other producers of its topic who have not said "roll back" ─ some took it ─► this check counts
//                           │ there are none                                             └ nobody did ─► it does not
//                           ▼
//                        passed over until somebody comes who may know: costs nothing meanwhile
//
// Two programs may send to one topic, and neither knows the transactions of the other, so who is asked must not matter. "Commit" counts from anyone,
// for nobody invents it. "Roll back" is also what a program says of a message that it never saw: it counts at once from the sender only. When all
// others have said it, the message waits for kRollBackAfter, so that the sender's program may come back from a failure and be asked. That costs
// nothing: nobody waits for a message that is not delivered.
//
// A classic message names its producer group. The members of that group then take the place of the topic's producers. Of either, only those are asked
// who call as the user who has sent the message.
//
// The right to change the message is not held while somebody is asked, so an end that comes meanwhile does not wait; the check then changes
// nothing. A crash between the question and its record may have one asked once more than was counted, never less.
// Leader only. Borrows: everything given.
class TransactionChecks {
 public:
  TransactionChecks(ShardContext& context, HeldEnds& ends, Producers& producers, const AskProducer& ask);

  void Start();
  void Add(HeldDue due) { line_.Add(due); }
  // Each second or so: producers may have come to topics that had none.
  void Look();

  static constexpr size_t kMaxUnderWay = 32;  // questions, each with a body of up to 4 MiB
  static constexpr int kMaxTries = 4;   // clients of one check that do not take the question
  static constexpr int kMaxOthers = 8;  // clients of one check that take it in place of the sender; 15 checks reach all that are known of a topic
  static constexpr size_t kMaxSenders = 1000;    // of a topic without a producer that are waited for
  static constexpr absl::Duration kRollBackAfter = absl::Hours(24);
  static constexpr absl::Duration kTakeWithin = absl::Seconds(5);  // a client that does not read is as good as gone

 private:
  struct Question {
    HeldDue due;
    OrphanedTransaction text;
    std::vector<std::string> clients;  // still to be tried, the last one first
    uint64_t sender = 0, asking = 0;   // ClientHash()
    int took = 0, did_not = 0;
    HeldTimers::Fired done;
    uint64_t step = 0;  // of last_step_: answers to an earlier one are late
    common::Executor::TimerId timer = 0;
  };
  void Fire(HeldTimers::Due message, HeldTimers::Fired done);
  void FireIn(HeldEnds::Turn turn, HeldDue due, HeldTimers::Fired done);
  // Those who may be asked about a message.
  struct Circle {
    std::string name;   // under which `producers_` has them
    uint64_t user = 0;  // OwnerOf() the message
    friend auto operator<=>(const Circle&, const Circle&) = default;
  };
  // Its sender, then the others: who was asked least often first, and of them those who sent half messages. Without those who said "roll back".
  std::vector<std::string> WhoMayKnow(int64_t id, const HeldState& state, const Circle& circle);
  // All others who must know of a message if their program sent it have said "roll back".
  bool OthersRolledBack(int64_t id, const Topic& topic, const Circle& circle);
  void PassOver(const HeldState& state, const Circle& circle, HeldTimers::Fired done);
  void Ask(HeldDue due, const HeldState& state, const Topic& topic, std::vector<std::string> clients, HeldTimers::Fired done);
  void AskNext(int64_t id);
  void OnTaken(int64_t id, uint64_t step, bool taken);
  void Count(int64_t id, bool asked);
  void Finish(int64_t id, uint64_t step, bool settled);
  Question* Get(int64_t id, uint64_t step);
  // Still the one whose time has come.
  bool Waits(HeldDue due) const;
  struct PassedOver;
  // Somebody came who may know of what was passed over of this topic.
  bool SomebodyCame(uint32_t topic_id, const Circle& circle, const PassedOver& passed);

  ShardContext& context_;
  HeldEnds& ends_;
  Producers& producers_;
  const AskProducer& ask_;
  HeldTimers line_;
  absl::btree_map<int64_t, Question> questions_;  // by the message's number
  uint64_t last_step_ = 0;
  struct PassedOver {
    absl::btree_set<uint64_t> senders;  // by ClientHash(): they may come back, and name no topic
    absl::btree_set<uint64_t> present;  // numbers of those who were there
  };
  absl::btree_map<std::pair<uint32_t, Circle>, PassedOver> passed_over_;  // by topic and circle
  int64_t looked_ms_ = 0;                              // since when nothing that was passed over was looked at
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRANSACTION_CHECKS_H_
