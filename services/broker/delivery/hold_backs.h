#ifndef FULMAR_BROKER_DELIVERY_HOLD_BACKS_H_
#define FULMAR_BROKER_DELIVERY_HOLD_BACKS_H_

#include <cstdint>
#include <vector>

#include "services/broker/api/hold_back.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/parked_receives.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Says why a group gets no message now. Receives, pulls and the reports for operators all ask the same function, Why().
//
// Whatever it answers to a call is noted for the reports, so no call waits for a reason that operators cannot see. A
// rule that holds back a single message, and lets the call go on, says so with Note().
//
// It changes no progress. Borrows everything. Leader only.
class HoldBacks {
 public:
  struct Verdict {
    HoldBack reason = HoldBack::kNone;
    // When to ask again: at most 200 ms, as all waits share one timer. With 0, the rule that ends the wait wakes it.
    int64_t look_again_ms = 0;
    // How many new messages a receive may take.
    int64_t room = 0;

    // Without room, a receive still gets messages that have failed.
    bool lets_pass() const {
      return reason == HoldBack::kNone || reason == HoldBack::kTooManyOut || reason == HoldBack::kTooManyRetries;
    }
  };

  HoldBacks(ShardContext& context, Consumers& consumers, TopicMoves& moves)
      : context_(context), consumers_(consumers), moves_(moves) {}

  Verdict OfReceive(Subscription& subscription, const WaitingReceive& receive);
  // `own` is null if the pull consumes no progress of its group.
  enum class Order { kAny, kMayBeNeeded };
  Verdict OfPull(const index::GroupDefinition& group, Subscription* own, const ClientRef& client, Order order);
  // A receive that has passed OfReceive() also takes from its group's retry topic, which has suspects and room of its
  // own.
  Verdict OfSuspects(Subscription& subscription, uint64_t client);
  Verdict OfRoom(const Subscription& subscription) const;

  // A new leader serves the first groups before it knows how much memory the waiting work of the others takes.
  void SetKnowsAllProgress(bool knows) { knows_all_progress_ = knows; }
  // A call was refused because of a quota, and will soon be repeated.
  void NoteOverQuota(Subscription& subscription);
  // Something is held back for this long, unless it is noted again.
  void Note(Subscription& subscription, HoldBack reason, int64_t for_ms);

  // Returns all reasons that count now, sorted.
  std::vector<HoldBack> Report(const Subscription& subscription) const;

 private:
  struct Call {
    enum class Kind { kReceive, kPull, kPullInOrder, kReport };
    Kind kind;
    const index::GroupDefinition& group;
    const Subscription* subscription;   // null only for a pull
    const ClientRef* client = nullptr;  // null only for a report
    uint64_t client_number = 0;         // of a receive
  };
  // Returns the first reason that applies: a suspension, then what concerns the place (its predecessor, its start, an
  // earlier shard), suspects, the quotas of the group and the client, and last the room.
  Verdict Why(const Call& call) const;
  Verdict WhyOfSuspects(const Subscription& subscription, uint64_t client) const;
  // Notes the verdict, and starts what ends the wait.
  Verdict Follow(Subscription& subscription, Verdict verdict);

  ShardContext& context_;
  Consumers& consumers_;
  TopicMoves& moves_;
  bool knows_all_progress_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_HOLD_BACKS_H_
