#ifndef FULMAR_BROKER_GROUPS_DISMISSALS_H_
#define FULMAR_BROKER_GROUPS_DISMISSALS_H_

#include <cstdint>
#include <vector>

#include "services/broker/queue/group_queue.h"
#include "services/index/notes/member_notes.h"

namespace fulmar::broker {

// The dead letters of one queue that an operator has given up.
//
// The progress of the redrive group is done with them, as with those that were sent again. After a restore, it goes
// back, because the copies of the sent ones may be lost. A dismissed letter has no copy, so it is ended again.
//
// Pure data, which is stored with that progress.
class Dismissals {
 public:
  Dismissals() = default;
  explicit Dismissals(const index::QueueProgress& saved) : ranges_(index::DismissedIn(saved)) {}
  void SaveTo(index::QueueProgress& progress) const { index::SetDismissed(ranges_, progress); }

  // Beyond 5,000 separate runs of letters, it forgets the oldest run, which would then wait again after a restore.
  void Add(int64_t offset);
  // Forgets the letters from `end` on.
  void CutAt(int64_t end);
  // Returns the offset after the last dismissed letter.
  int64_t end() const { return ranges_.empty() ? 0 : ranges_.back().end; }

  // Ends all dismissed letters in a progress that has gone back.
  void ApplyTo(GroupQueue& progress) const;

 private:
  std::vector<index::OffsetRange> ranges_;  // sorted; they do not touch each other
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_DISMISSALS_H_
