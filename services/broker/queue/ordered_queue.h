#ifndef FULMAR_BROKER_QUEUE_ORDERED_QUEUE_H_
#define FULMAR_BROKER_QUEUE_ORDERED_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/late_listeners.h"
#include "services/broker/queue/offset_set.h"
#include "services/broker/queue/split_map.h"

namespace fulmar::broker {

// Which messages of one queue belong to which message group, as the index says. A group is named by the hash of its name; two names of
// one hash are one group, which only orders more than was asked for.
class MessageGroups {
 public:
  virtual ~MessageGroups() = default;
  // 0: a message without a group. Errors: NotFound (retention removed it), others (unreadable now).
  virtual absl::StatusOr<uint64_t> GroupOf(int64_t offset) = 0;
  // Messages of `group` in [from, end), ascending, until `visit` says false.
  virtual void ForEachOf(uint64_t group, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t offset)> visit) = 0;
  // Grows when messages come or go anywhere but at the queue's ends. Earlier answers may then be out of date.
  virtual uint64_t edits() const { return 0; }
};

// What one ordered consumer group knows about one queue. Acknowledgements count in the order of each message group, so that the done part
// of a message group is always its beginning. Hence the whole state is
//
//   front     everything below it was looked at; nothing above it was touched
//   lines     the message groups that have something below the front which is not done; of every other group all of it is done.
//             Of a line: its messages in flight, the first few that wait (the later ones are found in the index), how many wait.
//
//   line g:    done done │ flight flight │ waiting · · · waiting │ front
//                        └ head: the first that is not done
//
// A message may be taken when it is the head of its line, or follows right behind messages that the same receive took. So memory grows with
// the message groups that have something in flight, never with the messages that wait behind them.
// Whenever a listener has a message, everything after it in its message group is still to come. So a delivery voids the acknowledgements of
// later messages, and RepeatAfter() does the same for a listener of which the queue knew nothing.
// A message without a group needs no line if it is held right from the front: its flight counts as a head.
// Borrows: the message groups. Otherwise as GroupQueue.
class OrderedQueue : public GroupQueue {
 public:
  // A seek in the index costs about 10 µs, so a line keeps the offsets of up to `max_upcoming` messages that wait.
  OrderedQueue(int64_t cursor, MessageGroups& groups, size_t max_upcoming = 32)
      : GroupQueue(cursor), groups_(groups), max_upcoming_(max_upcoming) {}
  OrderedQueue* ordered() override { return this; }
  OrderedQueue* in_lines() final { return this; }

  // ---- taking
  // The lowest head that was delivered before and whose time has come.
  std::optional<int64_t> NextReady() const override { return ready_heads_.First(); }
  // The lowest head that was never delivered.
  std::optional<int64_t> NextWaiting() const { return waiting_heads_.First(); }
  // The message behind `taken` in its group, if a receive that holds `taken` and all before it may take it, too.
  std::optional<int64_t> NextBehind(int64_t taken);
  // Whether `offset`, which is in flight, has nothing open between `earlier` of the same group and itself.
  bool Follows(int64_t earlier, int64_t offset) const;
  // The front moves over its message, which is of `group` (0: of none). True: it is the head of its line and can be held or skipped.
  // False: it waits behind others.
  bool Pass(uint64_t group);
  // As Pass(), for a caller that will take the message now. If it has no group, the front moves only with its Hold(), which is much cheaper.
  // Until then, MarkDone() and Reschedule() do nothing to such a message.
  bool Offer(uint64_t group) {
    front_is_stopped_ = false;
    if (group == 0) offered_ = front();
    return group == 0 || Pass(group);
  }
  // For a group that takes the messages without a message group one after the other. Nothing of that is stored, so it can change at any time.
  // Whether this head has no message group, and an earlier message without one is open.
  bool MustWaitInQueue(int64_t head) const;
  // The same for the message at the front, which is of `group`. True: the front stays, and has_ready() says when it can go on.
  bool StopFrontAt(uint64_t group) { return front_is_stopped_ = group == 0 && HasUngrouped(); }
  int64_t WaitingFromFront(int64_t end) const { return front_is_stopped_ && HasUngrouped() ? end - front() : 0; }
  int64_t front() const { return cursor_.cursor(); }
  uint32_t Hold(int64_t offset) override;
  // Heads that came to be since the last call and whose time had already come: their attempts are to be looked at.
  std::vector<int64_t> TakeNewHeads() { return std::exchange(new_heads_, {}); }

  // Nothing is to be taken while the queue is paused. That is not stored.
  void SetPaused(bool is_paused) { is_paused_ = is_paused; }
  bool is_paused() const { return is_paused_; }

  // ---- listeners that finish late
  // A listener has had `offset` until now. The later messages of its message group come again: those that are done if they lie at `from` or
  // above, and those in flight after their listeners have finished. Returns whether there were any.
  virtual bool RepeatAfter(int64_t offset, int64_t from, int64_t now_ms);
  // For an acknowledgement of this leader's delivery that no longer counts. Returns whether its listener was overtaken, and has not reported before.
  bool NoteLateAcknowledgement(int64_t offset, uint32_t serial) { return late_.NoteAcknowledgement(offset, serial); }
  // Whether a listener may still have this message from the last leader: it was open when the progress was restored, and
  // NoteSettledAtLastLeader() has not been called for it or for a later one of its message group.
  bool MayBeOutAtLastLeader(int64_t offset) const;
  void NoteSettledAtLastLeader(int64_t offset);
  bool KnowsDeliveryOf(int64_t offset) const {
    const Flight* const flight = Find(offset);
    return flight != nullptr && flight->was_delivered();
  }

  // Ends the messages of the range, except those that follow an open one of their message group. Each costs a look-up in the index, and so does each
  // message between the front and the range.
  void MarkHeadsDone(index::OffsetRange range);

  // ---- GroupQueue
  // Of a message behind others it is a note: it counts when they are done. Made while it is held, it stays; else it ends with the
  // invisible time, unless the predecessors end by then as dead letters. An acknowledgement also ends when a predecessor is delivered.
  bool MarkDone(int64_t offset, index::Outcome how = index::Outcome::kAcknowledged) override;
  void SkipGap(int64_t begin, int64_t end) override;
  bool IsNext(int64_t offset) const override;
  // A delivery that the last leader had no time to note counts only until this one has delivered an earlier message of the queue.
  Handle Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) override;
  void Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial) override;
  void ResetTo(int64_t cursor) override;
  int64_t MoveUp(int64_t to, index::Outcome how = index::Outcome::kRemoved) override;
  void Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const override;
  common::SlicedWork RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) override;
  // The group was not ordered until now. What is out stays out, under the same handles; what was acknowledged behind an open message counts
  // with it. Where too much lies between, everything from the lowest open message on comes again.
  void TakeOver(const GroupQueue& other) override;
  std::vector<index::OffsetRange> DoneAboveCursor() const override;
  Reopened Reopen(int64_t offset, int64_t now_ms) override;
  int64_t scattered() const override { return static_cast<int64_t>(lines_.size()); }
  void CheckCounts() const override;
  void Audit(int64_t end) const override;
  bool Done(int64_t offset) const override;
  int64_t cursor() const override;
  int64_t Lag(int64_t end) const override { return end - front() + flights() + waiting_; }
  bool has_ready() const override { return !ready_heads_.empty() || !waiting_heads_.empty() || (front_is_stopped_ && !HasUngrouped()); }

  int64_t waiting() const { return waiting_; }
  int64_t lines() const { return static_cast<int64_t>(lines_.size()) + lineless_; }
  // The messages of this message group below the result are done, and the others are not.
  int64_t FirstOpenOf(uint64_t group) const {
    const auto line = lines_.find(group);
    return line == lines_.end() ? front() : line->second.head;
  }

 protected:
  static constexpr int64_t kNone = INT64_MAX;
  struct Line {
    absl::InlinedVector<int64_t, 1> flights;  // ascending
    int64_t waiting = kNone;                  // the first that is neither done nor in flight
    int64_t behind = 0;                       // how many are so, below the front
    int64_t head = kNone;
    // The next ones that wait after `waiting`, ascending, with none left out. It only saves seeks, and may be cleared at any time.
    std::vector<int64_t> upcoming;
    uint64_t upcoming_edits = 0;  // MessageGroups::edits() when `upcoming` was begun
    int64_t searched_to = 0;      // fair groups: no other message of the line lies between `waiting` and here
  };

  static uint64_t LineOf(uint64_t group, int64_t offset);
  std::optional<uint64_t> FindLine(int64_t offset) const;
  bool IsOffered(int64_t offset) const { return offset == offered_ && offset == front(); }
  bool IsLineless(int64_t offset) const {
    const Flight* const flight = Find(offset);
    return flight != nullptr && flight->group == 0;
  }
  bool HasUngrouped() const { return lineless_ > 0 || !lone_heads_.empty(); }
  void OnReady(int64_t offset, bool ready) override;
  void OnAttempt(int64_t offset, uint64_t line, int64_t now_ms) override;
  // The line has another head, or none any more.
  virtual void OnNewHead(uint64_t /*line*/) {}
  // A message below the front waits at the end of its line. True: it is the head.
  bool AddToLine(uint64_t id, int64_t offset);
  // Nothing: the next leader takes the message for one that was never delivered.
  static std::optional<index::InFlight> SavedInOrder(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady);
  void RestoreInOrder(const index::InFlight& saved, const RestoreTimes& times, Flight& flight);
  // The message is delivered again, or ends without an acknowledgement.
  void NoteOvertaken(int64_t offset, const Flight& flight) {
    if (flight.serial != 0 && !flight.nacked && !flight.acked) late_.NoteOvertaken(offset);
  }
  // The part of RepeatAfter() that concerns flights.
  bool RepeatFlightsAfter(int64_t offset, const Line& line, int64_t now_ms);
  // The front goes over messages that an earlier leader delivered. False: too far, or the index cannot be read.
  bool PassUpTo(int64_t end);
  void SaveLines(std::vector<index::SavedLine>& saved) const;
  static index::SavedLine SavedLineOf(uint64_t id, const Line& line);
  // Changes have each line under the offset of its head.
  int64_t SavedAt(int64_t offset) const override;
  int64_t SavedSize() const override { return lines(); }
  int64_t Sweep(index::OffsetRange left, int64_t most, std::vector<int64_t>& offsets, std::vector<index::OffsetRange>& done) const override;
  void SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady, index::QueueProgress& out) const override;
  // `fit` becomes true if the lines have all that is in flight or open. Otherwise the queue must be reset.
  common::SlicedWork RestoreSavedLines(const index::QueueProgress& progress, RestoreTimes times, bool& fit);
  common::SlicedWork RestoreLinesFromIndex(const index::QueueProgress& progress, RestoreTimes times);
  // False: the index does not say in which line the message stands.
  bool AddLineOf(int64_t offset, std::vector<uint64_t>& ids) const;
  void AddRestoredToLine(uint64_t id, Line& line, const index::InFlight& saved, const RestoreTimes& times);
  void EndRestoredLine(uint64_t id);
  void BeginAsConcurrent(const index::QueueProgress& progress, absl::FunctionRef<void(const index::InFlight&, Flight&)> add);
  // Takes the first waiting message of the line (or, with its offset, another one) out of those that wait.
  void StopWaiting(uint64_t id, Line& line, int64_t offset);
  void AddUpcoming(Line& line, int64_t offset);
  // Returns the message that waits next after `line.waiting`, or kNone if the index has none.
  int64_t PopUpcoming(uint64_t id, Line& line);
  Flight& AddFlight(uint64_t id, Line& line, int64_t offset);
  void RemoveFlight(Line& line, int64_t offset);
  // Sets the head anew; the line goes when nothing is left of it.
  void Settle(uint64_t id);

  MessageGroups& groups_;
  const size_t max_upcoming_;
  SplitMap<uint64_t, Line> lines_;
  std::optional<uint64_t> followed_;  // the line of the last NextBehind(), which saves Hold() a look-up in the index
  SplitMap<int64_t, uint64_t> line_of_head_;
  OffsetSet heads_, ready_heads_, waiting_heads_;
  OffsetSet lone_heads_;  // messages without a group that have a line of their own
  bool front_is_stopped_ = false;
  bool is_paused_ = false;
  std::vector<int64_t> new_heads_;
  int64_t waiting_ = 0;
  int64_t lineless_ = 0;     // flights that stand in no line
  int64_t offered_ = kNone;  // the last message without a group that Offer() has seen
  int64_t lowest_delivered_ = kNone;  // of the messages with a line, since the progress was restored
  // From where the last leader's deliveries may be unsettled: for these lines, and for all others.
  SplitMap<uint64_t, int64_t> unsettled_in_line_;
  int64_t unsettled_from_ = front();
  LateListeners late_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_ORDERED_QUEUE_H_
