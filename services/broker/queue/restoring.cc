// How a queue takes over stored progress, in slices.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {

using common::SlicedWork;

SlicedWork GroupQueue::RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) {
  // If the group was ordered or fair when it was saved, everything from its first open message on comes again.
  ResetTo(progress.ordered ? index::LowestOpen(progress) : progress.cursor);
  if (progress.ordered) co_return;
  for (const index::OffsetRange& range : progress.acked) {
    if (const int64_t begin = std::max(range.begin, cursor_.done_end()); begin < range.end)
      cursor_.MarkRunDone(begin, range.end);
    co_yield 1;
  }
  next_new_ = cursor_.cursor();
  for (const index::InFlight& saved : progress.in_flight) {
    if (!cursor_.Done(saved.offset)) AddRestored(saved, times, flights_[saved.offset]);
    co_yield 1;
  }
  // Otherwise the first receive would pass all of them in one step.
  while (next_new_ < flights_.End() && (cursor_.Done(next_new_) || Find(next_new_) != nullptr)) {
    next_new_ = cursor_.NextOpen(next_new_ + 1);
    co_yield next_new_ % 16 == 0 ? 1 : 0;
  }
  FollowRestored(progress);
}

SlicedWork OrderedQueue::RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) {
  if (!progress.ordered) {
    BeginAsConcurrent(progress,
                      [&](const index::InFlight& saved, Flight& flight) { AddRestored(saved, times, flight); });
    co_return;
  }
  if (progress.fair) co_return ResetTo(index::LowestOpen(progress));  // Its lines are those of other keys.
  bool fit = false;
  // The lines still count what retention has removed since, which would include the lowest message.
  if (!progress.lines.empty() && groups_.GroupOf(index::LowestOpen(progress)).ok()) {
    for (SlicedWork work = RestoreSavedLines(progress, times, fit); !work.Resume();) co_yield 0;
  }
  if (fit) co_return FollowRestored(progress);
  for (SlicedWork work = RestoreLinesFromIndex(progress, times); !work.Resume();) co_yield 0;
}

SlicedWork OrderedQueue::RestoreSavedLines(const index::QueueProgress& progress, RestoreTimes times, bool& fit) {
  ResetTo(progress.cursor);
  size_t in_flight = 0, open = 0;
  for (const index::SavedLine& saved : progress.lines) {
    const auto [element, is_new] = lines_.try_emplace(saved.group);
    Line& line = element->second;
    const bool begins_open = std::ranges::binary_search(progress.open, saved.offsets.front());
    if (!is_new || (!begins_open && index::FindInFlight(progress, saved.offsets.front()) == nullptr)) co_return;
    for (const int64_t offset : saved.offsets) {
      const index::InFlight* const message = index::FindInFlight(progress, offset);
      if (message != nullptr) AddRestoredToLine(saved.group, line, *message, times);
      if (message == nullptr) line.waiting = std::min(line.waiting, offset);
    }
    if (line.waiting != kNone) line.behind = saved.messages - std::ssize(line.flights);
    in_flight += line.flights.size();
    open += begins_open ? 1 : 0;
    EndRestoredLine(saved.group);
    co_yield saved.offsets.size();
  }
  fit = in_flight == progress.in_flight.size() && open == progress.open.size();
}

// Only its entry says in which line a message stands. If one is gone or unreadable, the messages behind it would count
// as done. So the front goes back to it: in order all the same, but from there on once more.
SlicedWork OrderedQueue::RestoreLinesFromIndex(const index::QueueProgress& progress, RestoreTimes times) {
  int64_t known_to = progress.cursor;
  std::vector<uint64_t> of_flights, of_open, ids;
  for (const index::InFlight& saved : progress.in_flight) {
    if (saved.offset < known_to && !AddLineOf(saved.offset, of_flights)) known_to = saved.offset;
    co_yield 2;
  }
  for (const int64_t open : progress.open) {
    if (open < known_to && !AddLineOf(open, of_open)) known_to = open;
    co_yield 2;
  }
  ResetTo(known_to);
  for (size_t i = 0; i < of_flights.size() && progress.in_flight[i].offset < known_to; ++i) {
    if (!lines_.contains(of_flights[i])) ids.push_back(of_flights[i]);
    AddRestoredToLine(of_flights[i], lines_[of_flights[i]], progress.in_flight[i], times);
    co_yield 1;
  }
  for (size_t i = 0; i < of_open.size() && progress.open[i] < known_to; ++i) {
    if (!lines_.contains(of_open[i])) ids.push_back(of_open[i]);
    Line& line = lines_[of_open[i]];
    line.waiting = progress.open[i];
    line.behind = 1;
    co_yield 1;
  }
  for (const uint64_t id : ids) {
    Line& line = lines_.at(id);
    const int64_t head = std::min(line.waiting, line.flights.empty() ? kNone : line.flights.front());
    groups_.ForEachOf(id, head + 1, front(), [&line](int64_t offset) {
      if (std::ranges::binary_search(line.flights, offset)) return true;
      if (line.waiting == kNone) line.waiting = offset;
      ++line.behind;
      return true;
    });
    EndRestoredLine(id);
    co_yield 4;
  }
}

bool OrderedQueue::AddLineOf(int64_t offset, std::vector<uint64_t>& ids) const {
  const absl::StatusOr<uint64_t> group = groups_.GroupOf(offset);
  if (group.ok()) ids.push_back(LineOf(*group, offset));
  return group.ok();
}

void OrderedQueue::AddRestoredToLine(uint64_t id, Line& line, const index::InFlight& saved, const RestoreTimes& times) {
  Flight& flight = flights_[saved.offset];
  flight.group = id;
  line.flights.push_back(saved.offset);
  RestoreInOrder(saved, times, flight);
}

void OrderedQueue::EndRestoredLine(uint64_t id) {
  waiting_ += lines_.at(id).behind;
  Settle(id);
  unsettled_in_line_[id] = lines_.at(id).head;
}

}  // namespace fulmar::broker
