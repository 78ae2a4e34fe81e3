#ifndef FULMAR_BROKER_GROUPS_PROGRESS_WRITES_H_
#define FULMAR_BROKER_GROUPS_PROGRESS_WRITES_H_

#include <cstdint>
#include <utility>

#include "services/broker/groups/place_id.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// Which copies of one queue's progress were written, where they went, and whether another one is due.
// Consumers begins it, and only ProgressFlusher changes it afterwards.
//
// - Each copy has a higher sequence than all before it, also those of earlier leaders.
// - The offset service never confirms a copy that was not written.
// - A copy that has only changes follows the previous copy into the same sink. After any doubt, the next one is whole.
// - Progress that was once worth keeping stays so.
class ProgressWrites {
 public:
  enum class Sink : uint8_t { kNone, kService, kLog };

  // Whether something has happened that the next leader must know: a chosen start, a delivery, or the end of a message.
  bool is_worth_keeping() const { return worth_keeping_; }
  // Whether it is worth keeping, yet nobody has a copy and no background write is due.
  bool LacksFirstCopy() const { return worth_keeping_ && !was_copied_ && confirmed_ == 0 && !in_background_; }
  bool ServiceHasAny() const { return confirmed_ > 0; }
  bool ServiceHas(uint64_t sequence) const { return confirmed_ >= sequence; }
  bool IsNewerThan(uint64_t sequence) const { return sequence_ > sequence; }
  bool LastCopyIsInLog() const { return last_sink_ == Sink::kLog; }

  // Any rule may ask for this, if it has changed something that a copy of the changes would leave out before format
  // version 5.
  void MakeNextCopyWhole() { wants_whole_ = true; }
  // Returns the state for progress that replaces this one. It goes on counting, and begins with a whole copy.
  ProgressWrites ForNewProgress() const;

 private:
  friend class Consumers;
  friend class ProgressFlusher;

  // ---- for Consumers
  void BeginAfter(uint64_t sequence) { sequence_ = sequence; }
  void ContinueFrom(const index::QueueProgress& adopted);
  void Keep() { worth_keeping_ = true; }
  EndedPlace::Queue DeletionOf(int32_t queue) const { return {queue, changes_at_service_, sequence_ + 1}; }

  // ---- for ProgressFlusher
  // Both return false if such a write was due already.
  bool MarkChanged() {
    Keep();
    return !std::exchange(marked_, true);
  }
  bool MarkInBackground() {
    Keep();
    return !std::exchange(in_background_, true);
  }
  void LeaveBackground() { in_background_ = false; }

  // A copy is being made, and gets its sequence from sequence().
  void BeginCopy(Sink sink);
  uint64_t& sequence() { return sequence_; }
  // Whether the next copy into this sink may follow the last one.
  bool MayGoOnIn(Sink sink, bool may_split) {
    return (!std::exchange(wants_whole_, false) || may_split) && last_sink_ == sink;
  }
  // Completes `copy`, which says whether it replaces changes.
  void EndCopy(Sink sink, index::QueueProgress& copy);
  // Completes a whole copy for the log that only repeats the last one, and so gets no sequence of its own.
  void NameRepeatedCopy(index::QueueProgress& copy) const;
  // The last copy may not have arrived.
  void DoubtLastCopy();

  // The offset service has answered a write, or has said at the claim what it has.
  void Confirm(uint64_t sequence);
  // `is_followed`: the queue's chain goes on from the copy with this sequence.
  void FindAtService(uint64_t sequence, bool is_followed);
  bool LastCopyIsAtService() const { return last_sink_ == Sink::kService; }
  bool ServiceLacksLastCopy() const { return sequence_ > confirmed_; }
  bool was_copied() const { return was_copied_; }
  bool was_sent_to_service() const { return sent_; }

  bool& HasChangesIn(Sink sink) { return sink == Sink::kService ? changes_at_service_ : changes_in_log_; }

  uint64_t sequence_ = 0;   // of the last copy, wherever it went
  uint64_t confirmed_ = 0;  // of the last copy that the offset service has
  Sink last_sink_ = Sink::kNone;
  bool changes_at_service_ = false, changes_in_log_ = false;  // no whole copy has replaced them yet
  bool worth_keeping_ = false, was_copied_ = false, wants_whole_ = false;
  bool marked_ = false, in_background_ = false;
  bool sent_ = false;  // since the claim
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_PROGRESS_WRITES_H_
