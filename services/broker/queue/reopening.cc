// How single messages that a group has skipped become open again, while the messages around them stay done.
#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

// The later messages of a message group are counted in the index, which reads a row for each 4,096 offsets that it
// passes. These bounds keep that within a few milliseconds.
constexpr int64_t kOffsetsOfGroupRow = 4096;
constexpr int64_t kMostRepeatedInLine = 4096, kLongestSearchForLine = 1024 * kOffsetsOfGroupRow;

bool EndsAsFiltered(const Flight& flight) { return flight.acked && flight.outcome == index::Outcome::kFiltered; }

}  // namespace

GroupQueue::Reopened GroupQueue::Reopen(int64_t offset, int64_t /*now_ms*/) {
  if (!cursor_.Done(offset)) return Reopened::kWasOpen;
  ++tally().counts.also_offered;
  NoteReopened(offset);
  cursor_.Reopen(offset);
  next_new_ = std::min(next_new_, offset);
  ++resets_;
  return Reopened::kYes;
}

GroupQueue::Reopened OrderedQueue::Reopen(int64_t offset, int64_t now_ms) {
  // Behind an open message of its group, a skipped message is a flight that waits to count as filtered.
  const Flight* const flight = Find(offset);
  if (flight != nullptr ? !EndsAsFiltered(*flight) : !Done(offset)) return Reopened::kWasOpen;
  const absl::StatusOr<uint64_t> group = groups_.GroupOf(offset);
  if (!group.ok()) return Reopened::kNeedsReset;
  const uint64_t id = LineOf(*group, offset);

  int64_t done = flight == nullptr ? 1 : 0;
  if (flight == nullptr && *group != 0) {
    const int64_t end = FirstOpenOf(id);
    if (end - offset > kLongestSearchForLine) return Reopened::kNeedsReset;
    groups_.ForEachOf(id, offset + 1, end, [&done](int64_t) { return ++done <= kMostRepeatedInLine; });
    common::CountVisits(common::kVisitsPerLookUp + static_cast<size_t>((end - offset) / kOffsetsOfGroupRow + done / 4));
    if (done > kMostRepeatedInLine) return Reopened::kNeedsReset;
  }

  tally().counts.also_offered += done;
  ++resets_;
  lowest_delivered_ = std::min(lowest_delivered_, offset);  // so that no forgotten delivery of a later one counts
  Line& line = lines_[id];
  for (const int64_t later : line.flights) {
    Flight& its = *flights_.Find(later);
    if (later >= offset && EndsAsFiltered(its)) TakeBack(later, its, now_ms);
  }
  RepeatFlightsAfter(offset, line, now_ms);
  if (done > 0) {
    line.waiting = offset;
    line.behind += done;
    line.upcoming.clear();
    waiting_ += done;
  }
  Settle(id);
  return Reopened::kYes;
}

}  // namespace fulmar::broker
