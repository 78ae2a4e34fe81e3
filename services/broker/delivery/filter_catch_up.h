#ifndef FULMAR_BROKER_DELIVERY_FILTER_CATCH_UP_H_
#define FULMAR_BROKER_DELIVERY_FILTER_CATCH_UP_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/groups/skipped_messages.h"

namespace fulmar::broker {

// A filter that comes gets the messages that it takes and that its group has skipped within the last day. Older ones
// are counted for the health report, also if the retention has removed them. The rule does not ask why the filter was
// not there: its member may have been down, may start for the first time, or may have been known only to another shard.
//
// It reads the spans of SkippedMessages in slices, and opens those messages again. What the other filters have finished
// stays done, except for the later messages of the same message group. Where the order of a whole queue counts, the
// group goes back to the first such message, as in a reset.
//
// Borrows everything. Leader only. Crash: the progress says which spans have had their review, so the next leader goes
// on from there.
class FilterCatchUp {
 public:
  struct Rules {
    absl::AnyInvocable<bool()> is_serving;                         // the leader has adopted all progress and loans
    absl::AnyInvocable<bool(const SubscribedQueue&)> is_in_order;  // a classic listener may rely on the queue's order
    absl::AnyInvocable<void(SubscribedQueue&, int64_t offset)> reset;
    absl::AnyInvocable<void(SubscribedQueue&)> went_back;  // members that read by offset must go to the cursor
  };
  FilterCatchUp(ShardContext& context, Consumers& consumers, QueueChanges& changes, Rules rules)
      : context_(context), consumers_(consumers), changes_(changes), rules_(std::move(rules)) {}

  // Call it whenever the subscription may have got a filter. The first slice runs at once.
  void Follow(Subscription& subscription) {
    if (subscription.takers.reviewed_version_ != subscription.takers.version()) Begin(subscription);
  }
  // Each second: goes on where it has waited.
  void Sweep();

 private:
  // The work for one subscription.
  struct Run {
    size_t turn = 0;           // the queue that it looks at
    bool must_repeat = false;  // a queue has waited, or the filters have changed since the first turn
    // These message groups come again up to their end, so their later messages need no review. By queue and hash.
    absl::btree_set<std::pair<int32_t, uint64_t>> repeated;
  };
  // A part of a span.
  struct Batch {
    int32_t queue = 0;
    SkippedMessages::Review review;
    std::vector<index::QueueEntry> missed;
    std::vector<MessageToRead> unread;  // only their bodies tell
  };
  enum class Step : uint8_t { kGoesOn, kReads, kQueueIsDone, kQueueWaits };

  void Begin(Subscription& subscription);
  void Continue(uint64_t id);
  // Returns whether no further slice is due now.
  bool Slice(uint64_t id);
  Step ReviewSome(SubscribedQueue& queue);
  // Shortens the batch's review to what it has looked at. Errors: those of the index.
  absl::Status LookAt(const SubscribedQueue& queue, Batch& batch);
  void ReadAndApply(uint64_t id, Batch batch);
  void Apply(SubscribedQueue& queue, const Batch& batch);
  // False: the group had to be reset to the message, so all later ones are open too.
  bool Reopen(SubscribedQueue& queue, const index::QueueEntry& entry);
  bool KeepsOrderOfQueue(const SubscribedQueue& queue, const index::QueueEntry& entry);
  bool HasMovedOn(const SubscribedQueue& queue, const index::QueueEntry& entry);

  ShardContext& context_;
  Consumers& consumers_;
  QueueChanges& changes_;
  Rules rules_;
  absl::btree_map<uint64_t, Run> runs_;  // by the subscription's id
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_FILTER_CATCH_UP_H_
