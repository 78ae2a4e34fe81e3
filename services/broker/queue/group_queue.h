#ifndef FULMAR_BROKER_QUEUE_GROUP_QUEUE_H_
#define FULMAR_BROKER_QUEUE_GROUP_QUEUE_H_

#include <array>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "services/broker/queue/copy_chain.h"
#include "services/broker/queue/due_times.h"
#include "services/broker/queue/offset_map.h"
#include "services/broker/queue/passed_over.h"
#include "services/broker/queue/queue_cursor.h"
#include "services/broker/queue/suspicion.h"
#include "services/common/threads/sliced_work.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// One message between its first hand-out and its end. Times are milliseconds of the steady clock.
//
//            Hold            Deliver                    MarkDone
//   (open) ────────► kHeld ──────────► kOut ──────────────────────► (done)
//                     │ ▲                │  ▲ Reschedule (new handle)
//             Release │ │ Hold   Return, │  │
//                     ▼ │        restore ▼  │
//                    kWaiting ◄───────────  (its time comes: ready, then Hold again)
struct Flight {
  enum class State : uint8_t {
    kHeld,     // somebody works on it (reads its body, moves it to the dead letters): nobody else may take it
    kOut,      // delivered; the handle with `serial` ends it
    kWaiting,  // nobody holds a handle; delivered again at `until_ms`
  };
  State state = State::kHeld;
  bool ready = false;      // its time has come: it may be taken
  bool auto_renew = false;
  bool in_doubt = false;   // its client may not have got it: it is renewed no more
  bool nacked = false;     // the consumer gave it back (shown as waiting for its retry)
  Suspicion suspicion{};   // that it kills its consumers; it ends when one of them reports a failure
  bool acked = false;      // ordered groups: counts when the messages of its message group before it are done
  bool repeats = false;    // ordered groups: a listener may have had an earlier one since, so no acknowledgement ends this delivery
  bool untried = false;    // ordered groups: its time ended behind an open message, so its last attempt does not count
  bool passed_over = false;  // the same when its time ends: one before it became a dead letter meanwhile, and consumers stop at such a message
  bool excused = false;    // if its time ends, the attempt does not count: its client would have reported a failure, or is not to blame
  bool paused = false;     // its consumer has asked for a pause, so the attempt does not count when its time ends
  bool left = false;       // other members may take it at once: `until_ms` is when everybody looks at it again
  bool at_work = false;    // fair groups: it counts towards the limit of its key
  index::Outcome outcome = index::Outcome::kAcknowledged;  // with `acked`: as what it will count
  int32_t attempt = 0;     // of the last delivery that counts, from 1; 0: there was none
  uint32_t serial = 0;     // of the delivery or change that made the valid handle; 0: by an earlier leader
  uint32_t hold = 0;       // which Hold() has it
  int32_t kept_s = 0;      // so long after `since_ms`, its stream last asked to keep it
  uint64_t client = 0;     // ClientTable number
  int64_t until_ms = 0;
  int64_t given_ms = 0;    // how long until_ms was away when it was set
  int64_t since_ms = 0;    // of this delivery
  uint64_t group = 0;      // ordered groups: the line of its message group; 0: it stands in none
  uint64_t key = 0;        // fair groups: its key, which is never 0
  uint64_t batch = 0;      // the receive that got it (delivered_batches.h)

  // A message also has a flight while it is read for its first delivery.
  bool was_delivered() const { return attempt > 0 || serial != 0 || state == State::kOut || suspicion.is_suspect(); }
};

class ChannelQueue;
class FairQueue;
class OrderedQueue;

// What one (group, queue) knows about consumption: the cursor, what is done above it, what is out, what waits for its retry.
// A pure state machine: no clock, no log, no callbacks kept. Every offset is in exactly one of: done, flight, open (never delivered).
// For groups that get message groups in order there is OrderedQueue, and FairQueue uses its lines to take turns between keys.
class GroupQueue {
 public:
  explicit GroupQueue(int64_t cursor) { cursor_.Reset(cursor); }
  virtual ~GroupQueue() = default;
  GroupQueue(const GroupQueue&) = delete;
  GroupQueue& operator=(const GroupQueue&) = delete;
  // Not null when the group gets its message groups in order.
  virtual OrderedQueue* ordered() { return nullptr; }
  // Not null when the group takes turns between keys.
  virtual FairQueue* fair() { return nullptr; }
  // Not null in both cases, since messages then wait in lines.
  virtual OrderedQueue* in_lines() { return nullptr; }
  // Not null when the members of the group get only the channels that they have subscribed to.
  virtual ChannelQueue* channels() { return nullptr; }

  // ---- taking
  // The lowest open offset below `end`.
  std::optional<int64_t> NextNew(int64_t end) { return SeekNew(end) ? std::optional(next_new_) : std::nullopt; }
  // The lowest offset whose time has come.
  virtual std::optional<int64_t> NextReady() const;
  // Takes an offset that is not done out of the reach of others; who held it before holds it no more. The result must come with
  // Deliver(), Release() or MarkDone().
  virtual uint32_t Hold(int64_t offset);
  [[gnu::always_inline]] bool IsHeld(int64_t offset, uint32_t hold) const {
    const Flight* flight = Find(offset);
    return flight != nullptr && flight->state == Flight::State::kHeld && flight->hold == hold;
  }
  // `again`: the answer of this attempt was lost, the attempt is the same.
  struct Delivery { int64_t now_ms, until_ms; uint64_t client; uint32_t serial; bool auto_renew; bool again = false; uint64_t batch = 0; bool excused = false; };
  // A held offset has had at least so many attempts, elsewhere.
  void CountEarlier(int64_t offset, int32_t attempts);
  // A held offset is out from now on; counts the attempt.
  const Flight& Deliver(int64_t offset, const Delivery& delivery);
  // Copies the flight of `first`, which was just delivered, to the offsets behind it while each `belongs`, with serials that grow by one. All of them must have been open
  // when they were held, one right after the other. Returns how many are out. It may stop early: the caller takes the rest one by one. Not for an ordered queue; a fair one copies nothing.
  uint32_t ContinueRun(int64_t first, absl::FunctionRef<bool(uint32_t distance)> belongs);
  // A held offset is not taken after all: ready again at `at_ms`. The attempt does not count. With kKeep the handle of the last
  // delivery stays good.
  enum class OldHandle { kVoid, kKeep };
  void Release(int64_t offset, int64_t now_ms, int64_t at_ms, OldHandle old_handle = OldHandle::kVoid);

  // A held message is for other members, who may take it until `until_ms`. As Release() with kKeep; but it waits for nothing, so the next
  // leader offers it to everybody at once.
  void Leave(int64_t offset, int64_t now_ms, int64_t until_ms);

  // A held message could be given to nobody: that counts as a failed attempt. Ready again at `at_ms`.
  void Fail(int64_t offset, int64_t now_ms, int64_t at_ms);
  // It was released, by the holder with this hold, and nobody has taken it since.
  bool IsWaiting(int64_t offset, uint32_t hold) const;
  // NextNew() goes on behind `offset`, which it named, and which stays open; until LookAgain().
  void PassOver(int64_t offset) { next_new_ = offset + 1; }
  void LookAgain() { next_new_ = cursor_.cursor(); }

  // ---- ending
  // False when it was done before. From any state.
  virtual bool MarkDone(int64_t offset, index::Outcome how = index::Outcome::kAcknowledged);
  // The same for a whole range, in a time that does not grow with its length unless the queue is fair. Not for an ordered queue.
  virtual void MarkAllDone(index::OffsetRange range);
  // What a consumer's acknowledgement does, after Check() has said kCurrent. False: the message `repeats`, and is ready to come again.
  bool Acknowledge(int64_t offset, int64_t now_ms);
  // Check() and Acknowledge() for up to `count` handles of this term, whose offsets and serials grow by one. Returns how many have ended, from the first on.
  // It may stop early: the caller takes the rest one by one.
  uint32_t AcknowledgeRun(int64_t offset, uint32_t serial, uint32_t count);
  // The queue has no messages in [begin, end). Ends `begin`, and with it as much of the gap as nobody has looked at.
  virtual void SkipGap(int64_t begin, int64_t end);
  // Whether its end, now, would be more than a note that waits for its predecessors.
  virtual bool IsNext(int64_t) const { return true; }
  // A delivery that never reached its client: ready at once, the attempt does not count. False for a stale serial.
  bool Return(int64_t offset, uint32_t serial, int64_t now_ms);
  // A message that waits for its retry is ready at once.
  void EndWait(int64_t offset, int64_t now_ms);
  // What a handle of this (offset, attempt, serial) means now. `own_term`: made under the present leader's term.
  // Expired but not taken again counts as current: the work is done, so why do it twice.
  enum class Handle { kCurrent, kDone, kStale };
  virtual Handle Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term);
  // The consumer wants it invisible until then, under a new handle. Only after Check() said kCurrent.
  virtual void Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial);

  // After Reschedule(): nobody works on the message, which waits for its retry.
  void NoteFailure(int64_t offset);
  // After Reschedule(): see Flight::paused.
  void NotePause(int64_t offset);

  // As Reschedule(), but the handle stays, and the message is out as `to` says; `to.serial` is not used.
  void Keep(int64_t offset, int32_t attempt, const Delivery& to);

  // ---- time
  // Calls `decide` for each flight whose time has come; a time in the future postpones it, nothing makes it ready. The attempt does not count
  // while an earlier message of its message group is open: consumers stop there, and nobody may have tried this one.
  // It stops after kMostDueAtOnce flights, and next_time_ms() then lies in the past.
  static constexpr int kMostDueAtOnce = 2048;
  void OnTime(int64_t now_ms, absl::FunctionRef<std::optional<int64_t>(int64_t offset, Flight&)> decide);
  // When the next flight's time comes.
  std::optional<int64_t> next_time_ms() const;
  // Every auto-renewed or excused delivery to a client that is gone ends when `end_ms` says, and is renewed no more. Returns how many.
  int64_t GiveBack(absl::FunctionRef<bool(uint64_t client)> gone, int64_t now_ms, absl::FunctionRef<int64_t(Flight&)> end_ms);
  int64_t GiveBackIf(absl::FunctionRef<bool(const Flight&)> ends, int64_t now_ms, absl::FunctionRef<int64_t(Flight&)> end_ms);
  // As Return(), for the auto-renewed or excused deliveries that `ends` names and whose time is not over. Returns how many.
  int64_t ReturnIf(absl::FunctionRef<bool(const Flight&)> ends, int64_t now_ms);
  // Visits those that are with a client now.
  void ForEachOut(absl::FunctionRef<void(const Flight&)> visit) const;
  void ForEachSuspect(absl::FunctionRef<void(Suspicion)> visit) const;
  // How many wait that nobody has had yet, because they were left for another member.
  int64_t CountLeftUntried() const;
  // Deliveries that may not have reached their client. True: the progress said that one had.
  bool Doubt(absl::FunctionRef<bool(const Flight&)> in_doubt);
  // Notes the auto-renewed deliveries that have. True: of one that was not known.
  bool NoteReceived(absl::FunctionRef<bool(const Flight&)> received);

  // ---- moving
  // Counts nothing: for a progress that is being restored.
  virtual void ResetTo(int64_t cursor);
  // The group had another order until now, with `other` as its queue (changing_order.cc). The caller continues the counts.
  virtual void TakeOver(const GroupQueue& other);
  // What is done above the cursor, ascending. A queue with lines leaves out what is too costly to find.
  virtual std::vector<index::OffsetRange> DoneAboveCursor() const { return cursor_.RangesAbove(); }
  // A reset. The open messages below `cursor` end as `of_passed`, and the done ones from there on are offered again.
  void MoveTo(int64_t cursor, index::Outcome of_passed);
  // The group begins there: what lies below was never offered to it. Once the counts were stored, it was, and counts as skipped.
  void StartAt(int64_t offset);
  // A member that reads by offset has finished everything below `offset`. That counts as acknowledged, except what was noted as something else.
  void Commit(int64_t offset);
  void NotePassedOver(int64_t offset, index::Outcome how) { tally().passed_over.Note(offset, offset + 1, how); }
  bool WasPassedOver(int64_t offset) const { return tally_ != nullptr && tally_->passed_over.Has(offset); }
  void NotePulled(int64_t offset) {
    if (tally_ != nullptr) tally_->passed_over.Given(offset);
  }
  void NoteGap(int64_t begin, int64_t end) {
    if (begin < end) tally().passed_over.Note(begin, end, index::Outcome::kCompacted);
  }
  // A message that was skipped is offered again (reopening.cc). In an ordered group, so are the later ones of its message group.
  // kNeedsReset: these are too many to find in one step, and nothing has changed.
  enum class Reopened { kYes, kWasOpen, kNeedsReset };
  virtual Reopened Reopen(int64_t offset, int64_t now_ms);
  // In how many separate places messages are open among done ones. A copy of the progress grows with that.
  virtual int64_t scattered() const { return cursor_.ranges(); }
  // Grows whenever messages that were done may have become open again.
  uint64_t resets() const { return resets_; }
  // Everything below `to` is gone. Returns how many were not done.
  virtual int64_t MoveUp(int64_t to, index::Outcome how = index::Outcome::kRemoved);

  // ---- counting (group_queue_counts.cc)
  index::QueueCounts counts() const;
  index::Balance BalanceBelow(int64_t end) const;
  // The topic was full, and dropped messages before they got an offset.
  void CountNeverStored(int64_t messages);
  // Call it whenever the counts are stored. It finds messages that have ended without being counted, or have left those that were offered. They count as
  // unexplained from now on. Returns how many are new; anything but 0 is a fault of ours.
  int64_t BookUnexplained();
  // After a restore: goes on from these counts, or begins to count. What is open again counts as offered again. Compaction may have left `gaps` meanwhile.
  enum class Gaps { kNone, kPossible };
  void ContinueCounts(const std::optional<index::QueueCounts>& earlier, Gaps gaps);

  // ---- keeping
  // Times as the wall clock shows them: `wall_minus_steady` is Now() - Steady().
  virtual void Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const;
  // Makes the next copy of a chain (saving.cc), in a time that grows with the changes since the last one and with the size of a part. It is a whole one if
  // the progress is small. `sequence` is that of the last copy of any chain, and is raised. The caller has filled in everything about `out` but its offsets.
  SaveRest SaveNext(Chain which, const SaveRules& rules, uint64_t& sequence, index::QueueProgress& out);
  // Whether Save() would make more than one part.
  bool NeedsParts(const SaveRules& rules) const { return rules.may_split && SavedSize() > rules.part_size; }
  // The next copy follows no earlier one.
  void EndChain(Chain which);
  // The next copies follow the last one, but also sweep over everything. False: there is no complete chain to follow.
  bool RenewChain(Chain which);
  const CopyChain* FindChain(Chain which) const;
  struct RestoreTimes {
    absl::Duration wall_minus_steady;
    int64_t now_ms = 0;
    int64_t renew_until_ms = 0;  // when what was auto-renewed under an earlier leader becomes visible
    int64_t max_ms = INT64_MAX;  // longest invisible time, where the record does not say what was given
  };
  // No message stays invisible for longer than it was given, wherever the wall clock has gone since.
  // Nothing else may use the queue until the work is over (restoring.cc).
  // If the queue then says the same as a large `progress`, Chain::kFlushed follows that copy.
  virtual common::SlicedWork RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times);
  void Restore(const index::QueueProgress& progress, const RestoreTimes& times) { RestoreInSlices(progress, times).Finish(); }

  // ---- checking (group_queue_checks.cc)
  // Both end the process if an invariant is broken. The first compares counts, and follows every change of a group's progress.
  virtual void CheckCounts() const;
  // This one looks at every flight, so only tests call it. `end` is the offset of the queue's next message.
  virtual void Audit(int64_t end) const;

  // ---- looking
  [[gnu::always_inline]] const Flight* Find(int64_t offset) const { return flights_.Find(offset); }
  // In the order of their offsets.
  void ForEachFlight(absl::FunctionRef<void(int64_t offset, const Flight&)> visit) const { flights_.ForEach(visit); }
  static bool CountsAsOut(const Flight& flight) { return flight.state == Flight::State::kOut && !flight.nacked && !flight.ready; }
  // A message can be out without an attempt, because a last one does not count when its stream ends in order.
  static bool WasDelivered(const Flight& flight) { return flight.attempt > 0 || CountsAsOut(flight) || flight.suspicion.is_suspect(); }
  // Only its attempts and what it is suspected of may be changed.
  Flight* FindForBlame(int64_t offset) { return flights_.Find(offset); }
  virtual bool Done(int64_t offset) const { return cursor_.Done(offset); }
  // The lowest offset that is not done.
  virtual int64_t cursor() const { return cursor_.cursor(); }
  // Not done below `end`, in flight included.
  virtual int64_t Lag(int64_t end) const { return end - cursor_.cursor() - cursor_.done_above(); }
  int64_t flights() const { return static_cast<int64_t>(flights_.size()); }
  int64_t out() const { return out_; }  // with a client now; flights() - out() wait
  // Out, or held by somebody who works on it.
  int64_t busy() const { return out_ + flights() - std::ssize(times_) - std::ssize(ready_); }
  // Whether somebody works on one. In an ordered group, one that has ended behind an open message stays held, and does not count.
  bool HasHeld() const;
  virtual bool has_ready() const { return !ready_.empty(); }
  // What the age of the backlog is measured by.
  int64_t first_open() const { return cursor(); }

 protected:
  struct Tally {
    index::QueueCounts counts;
    PassedOver passed_over;
  };
  // To be called before the change that is counted. A queue in which nothing has ended has no memory for it.
  Tally& tally() { return tally_ != nullptr ? *tally_ : BeginTally(); }
  Tally& BeginTally();
  // Ends `begin`, and the open offsets that follow it below `end`.
  void MarkRunDone(int64_t begin, int64_t end, index::Outcome how);
  int64_t DoneInAll() const { return -Lag(0); }
  int64_t Unexplained() const;

  // The flight that the caller has got by Hold().
  Flight& Held(int64_t offset);
  // Moves next_new_ to the lowest open offset. False: none is below `end`.
  bool SeekNew(int64_t end);
  void SetTime(int64_t offset, Flight& flight, int64_t now_ms, int64_t until_ms);
  void ClearTime(int64_t offset, Flight& flight);
  void SetReady(int64_t offset, Flight& flight);
  virtual void OnReady(int64_t /*offset*/, bool /*ready*/) {}
  // A message with a line begins another attempt.
  virtual void OnAttempt(int64_t /*offset*/, uint64_t /*line*/, int64_t /*now_ms*/) {}
  // Return() from any state.
  void TakeBack(int64_t offset, Flight& flight, int64_t now_ms);
  void Changed(int64_t offset);
  void RunChanged(int64_t begin, int64_t end);
  // Visits the flights that do not merely wait for their retry.
  template <class Visit>
  void ForEachActive(Visit visit) const;
  // These tell the chains what the next copy must say.
  void NoteUnsaved(int64_t offset) {
    if (chains_ != nullptr) NoteInChains(offset);
  }
  void NoteFlightUnsaved(int64_t offset) {
    if (chains_ != nullptr) NoteInChains(SavedAt(offset));
  }
  void NoteInChains(int64_t offset);
  void NoteDone(index::OffsetRange range);
  // To be called before the cursor knows it.
  void NoteReopened(int64_t offset);
  // The offset under which changes have this flight.
  virtual int64_t SavedAt(int64_t offset) const { return offset; }
  // The flights and ranges, or the lines, of a whole copy.
  virtual int64_t SavedSize() const { return flights() + cursor_.ranges(); }
  CopyChain& BeginChain(Chain which, uint64_t base);
  void FollowRestored(const index::QueueProgress& progress);
  void BeginSweep(CopyChain& chain, CopyChain::Sweep sweep) const;
  // Adds up to `most` of what a whole copy has in `left`, in ascending order. Returns where to go on.
  virtual int64_t Sweep(index::OffsetRange left, int64_t most, std::vector<int64_t>& offsets, std::vector<index::OffsetRange>& done) const;
  SaveRest SaveChanges(CopyChain& chain, const SaveRules& rules, index::QueueProgress& out);
  void SaveAnchor(CopyChain& chain, index::QueueProgress& out);
  // Says what has become of these ascending offsets.
  virtual void SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady, index::QueueProgress& out) const;
  // The offset lies after all of the ranges.
  static void AddToRanges(int64_t offset, std::vector<index::OffsetRange>& ranges);
  // What Saved() says of a flight has changed. Only called with `follows_flights_`.
  virtual void OnFlightChanged(int64_t /*offset*/) {}
  static index::InFlight Saved(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady);
  void AddRestored(const index::InFlight& saved, const RestoreTimes& times, Flight& flight);
  // `flight`, which is new here, is as `other` is in another queue.
  void AddFrom(const Flight& other, int64_t offset, Flight& flight);

  std::unique_ptr<Tally> tally_;
  static constexpr int64_t kNeverStored = INT64_MIN;
  int64_t stored_offer_ = kNeverStored;  // OfferedBelow(0) of the counts that were stored last, which never goes down
  QueueCursor cursor_;
  OffsetMap<Flight> flights_;
  DueTimes times_;  // of kOut and kWaiting that are not ready
  absl::btree_set<int64_t> ready_;
  int64_t next_new_ = 0;  // no open offset lies between the cursor and here
  int64_t out_ = 0;
  uint64_t resets_ = 0;
  uint32_t last_hold_ = 0;
  bool follows_flights_ = false;
  using Chains = std::array<std::unique_ptr<CopyChain>, 2>;
  std::unique_ptr<Chains> chains_;  // null in a queue whose progress is small
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_GROUP_QUEUE_H_
