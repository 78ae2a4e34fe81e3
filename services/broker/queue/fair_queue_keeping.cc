// How a fair queue saves and restores its progress. That has the form of ordered progress, in which each flight is a
// line of its own and names its key. So copies of changes and their merge work as for ordered queues.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <vector>

#include "services/broker/queue/fair_queue.h"

namespace fulmar::broker {

void FairQueue::SaveFlight(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady,
                           index::QueueProgress& out) const {
  out.lines.push_back({flight.key, 1, {offset}});
  if (WasDelivered(flight)) {
    out.in_flight.push_back(Saved(offset, flight, wall_minus_steady));
  } else {
    out.in_flight.push_back({.offset = offset, .waiting_retry = true});  // Only the heads of lines are `open`.
  }
}

void FairQueue::SaveLine(int64_t head, index::QueueProgress& out) const {
  const uint64_t key = line_of_head_.at(head);
  // Until it ends, a line still counts the messages that compaction has taken out of it.
  out.lines.push_back({key, std::min(lines_.at(key).behind, front() - head), {head}});
  out.open.push_back(head);
}

void FairQueue::Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const {
  out.cursor = front();
  out.ordered = out.fair = true;
  out.acked.clear();
  out.in_flight.clear();
  out.open.clear();
  out.lines.clear();
  out.in_flight.reserve(flights_.size());
  out.lines.reserve(static_cast<size_t>(lines()));
  flights_.ForEach([&](int64_t offset, const Flight& flight) { SaveFlight(offset, flight, wall_minus_steady, out); });
  heads_.ForEach([&](int64_t head) { SaveLine(head, out); });
}

void FairQueue::SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady,
                            index::QueueProgress& out) const {
  out.ordered = out.fair = true;
  for (const int64_t offset : offsets) {
    if (const Flight* const flight = Find(offset)) {
      SaveFlight(offset, *flight, wall_minus_steady, out);
    } else if (heads_.Has(offset)) {
      SaveLine(offset, out);
    } else {
      AddToRanges(offset, out.acked);
    }
  }
}

common::SlicedWork FairQueue::RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) {
  if (!progress.ordered) {
    GroupQueue concurrent(0);
    for (common::SlicedWork work = concurrent.RestoreInSlices(progress, times); !work.Resume();) co_yield 0;
    co_return TakeOver(concurrent);
  }
  // The lines of an ordered group may have other keys, and progress that was cut off has none.
  if (!progress.fair || progress.lines.size() != progress.in_flight.size() + progress.open.size())
    co_return ResetTo(index::LowestOpen(progress));
  ResetTo(progress.cursor);
  bool is_as_stored = true;
  for (const index::SavedLine& saved : progress.lines) {
    const int64_t first = saved.offsets.front();
    const index::InFlight* const message = index::FindInFlight(progress, first);
    const bool is_known = Find(first) != nullptr || heads_.Has(first) || (!message && lines_.contains(saved.group));
    if (saved.group == 0 || is_known) co_return ResetTo(index::LowestOpen(progress));
    if (message != nullptr) {
      RestoreFlight(saved.group, *message, times);
    } else if (first >= keys_.first_kept()) {
      AddLine({first, saved.group}, saved.messages);
    } else {
      is_as_stored = false;
      for (common::SlicedWork work = RestoreLine(saved); !work.Resume();) co_yield 0;
    }
    co_yield 1;
  }
  if (is_as_stored) FollowRestored(progress);
}

void FairQueue::RestoreFlight(uint64_t key, const index::InFlight& saved, const RestoreTimes& times) {
  Flight& flight = NewFlight({saved.offset, key});
  if (saved == index::InFlight{.offset = saved.offset, .waiting_retry = true}) return MakeDue(saved.offset, flight);
  AddRestored(saved, times, flight);
  SetAtWork(flight, CountsAsOut(flight));
}

// Retention has removed the beginning of this line since it was saved, and its rows in the index. So this counts what
// is left. The removed messages form a line of their own until MoveUp() counts them.
common::SlicedWork FairQueue::RestoreLine(index::SavedLine saved) {
  constexpr int64_t kCountedAtOnce = 4096;
  int64_t first = kNone, left = 0;
  for (int64_t from = keys_.first_kept(); from < front(); from += kCountedAtOnce) {
    keys_.ForEachOf(saved.group, from, std::min(front(), from + kCountedAtOnce), [&](int64_t offset) {
      first = std::min(first, offset);
      ++left;
      return true;
    });
    co_yield kCountedAtOnce / 32;
  }
  if (left > 0) AddLine({first, saved.group}, left);
  const int64_t head = saved.offsets.front();
  if (left < saved.messages) AddLine({head, LineOf(0, head)}, saved.messages - left);
}

void FairQueue::AddLine(const Keyed& head, int64_t messages) {
  Line& line = lines_[head.key];
  line.waiting = head.offset;
  line.behind = messages;
  waiting_ += messages;
  Settle(head.key);
  Offer(head.key);
}

}  // namespace fulmar::broker
