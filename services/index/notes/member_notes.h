#ifndef FULMAR_INDEX_NOTES_MEMBER_NOTES_H_
#define FULMAR_INDEX_NOTES_MEMBER_NOTES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "services/common/base/ids.h"
#include "services/index/progress.h"

// Facts about a group's progress in one queue that are stored as entries of its `members`. Their filters do not parse,
// so earlier versions pass over them.
namespace fulmar::index {

// When the group was last reset (broker/groups/reset_mark.h).
struct ResetNote {
  Term term;              // 0: there was no reset
  uint64_t at = 0;        // the count of deliveries in that term at the reset
  uint64_t saved_at = 0;  // and at the last save in that term, which says how often the serials have wrapped
  std::optional<int64_t> offset = std::nullopt;  // from which no reset has skipped a message
};
ResetNote ResetNoteOf(const QueueProgress& progress);
void AddNote(const ResetNote& note, QueueProgress& progress);

// A log that does not reach `position` needs the queue from `offset` (broker/groups/fallbacks.h).
struct FallbackStep {
  LogPosition position;
  int64_t offset = 0;
};
std::vector<FallbackStep> FallbackStepsOf(const QueueProgress& progress);
void AddNote(const FallbackStep& step, QueueProgress& progress);
bool HasStepsBeyond(LogPosition reach, const QueueProgress& progress);
// Removes these steps, and returns the lowest of their offsets.
std::optional<int64_t> TakeStepsBeyond(LogPosition reach, QueueProgress& progress);

// The dead letters that were given up, as sorted and disjoint ranges (broker/groups/dismissals.h).
std::vector<OffsetRange> DismissedIn(const QueueProgress& progress);
void SetDismissed(const std::vector<OffsetRange>& ranges, QueueProgress& progress);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_NOTES_MEMBER_NOTES_H_
