#ifndef FULMAR_BROKER_GROUPS_SUCCESSION_H_
#define FULMAR_BROKER_GROUPS_SUCCESSION_H_

#include <cstdint>
#include <optional>

#include "services/index/progress.h"

namespace fulmar::broker {

// Whether the place of a broadcast client counts for the start of newcomers. Only BroadcastStarts changes it. Its own
// client always continues from the place, whatever this says.
//
//   kCounts ──a newcomer takes it──► taken, and still kCounts ──no other client is missing──► kSucceeded
//      └────────────────── others have read the topic for long without it ─────────────────► kLeftBehind
//
// The place counts again when its client returns. Crash: only standing() is stored, so the rest begins anew.
class Succession {
 public:
  index::Standing standing() const { return standing_; }
  bool counts() const { return standing_ == index::Standing::kCounts; }
  // Whether its client is gone, nobody else reads the topic, and it was among the last who did.
  bool is_awaited() const { return was_among_last_ && counts(); }
  void Restore(index::Standing stored) { standing_ = stored; }
  // The retention has removed them while its client was away. They count as lost once somebody continues here.
  void NoteRemoved(uint64_t messages) { removed_meanwhile_ += messages; }

 private:
  friend class BroadcastStarts;

  void Set(index::Standing standing) {
    is_unsaved_ = is_unsaved_ || standing != standing_;
    standing_ = standing;
  }
  void NoteReturn() {
    Set(index::Standing::kCounts);
    taken_ms_ = missed_since_ms_ = std::nullopt;
  }

  index::Standing standing_ = index::Standing::kCounts;
  int64_t came_ms_ = INT64_MIN;             // when its client began here, if that was under this leader
  std::optional<int64_t> taken_ms_;         // when a newcomer took it
  std::optional<int64_t> missed_since_ms_;  // when another client first read the topic without it
  uint64_t removed_meanwhile_ = 0;
  bool was_among_last_ = false, is_unsaved_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUCCESSION_H_
