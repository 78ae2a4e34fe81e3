// How a queue takes over from one of another kind when its group changes its order. What is out stays out under the
// same handles, and nothing that is open is lost. All of it takes one step, so what lies beyond the bounds here comes
// again.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <span>
#include <vector>

#include "services/broker/queue/fair_queue.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

// So many offsets are looked at from the first message that waits in a line, which takes some 20 ms.
constexpr int64_t kOffsetsOfChange = 1 << 19;
// The searches for the messages of lines may cost about as much as so many rows of the index.
constexpr int64_t kRowsOfChange = 20'000, kRowsOfSeek = 4, kOffsetsOfRow = 4096;
// Each range of done messages and each line takes 256 bytes of the budget for waiting work.
constexpr size_t kRangesOfChange = 1 << 16, kLinesOfChange = 1 << 13;
// So many open messages among done ones get a flight each. Later ones begin lines.
constexpr int64_t kSinglesOfChange = 1024;

}  // namespace

std::vector<index::OffsetRange> OrderedQueue::DoneAboveCursor() const {
  const int64_t begin = heads_.First().value_or(front());
  int64_t end = std::min(front(), begin + kOffsetsOfChange), rows = 0;
  std::vector<bool> is_open(static_cast<size_t>(end - begin));
  const auto note = [&](int64_t offset) { is_open[static_cast<size_t>(offset - begin)] = true; };
  for (auto head = heads_.First(); head && *head < end; head = heads_.FirstFrom(*head + 1)) {
    const uint64_t id = line_of_head_.at(*head);
    const Line& line = lines_.at(id);
    if (rows > kRowsOfChange) end = *head;
    if (line.waiting >= end) continue;
    note(line.waiting);
    if (line.behind == 1) continue;
    int64_t left = line.behind - 1, last = end;
    groups_.ForEachOf(id, line.waiting + 1, end, [&](int64_t offset) {
      note(offset);
      left -= std::ranges::binary_search(line.flights, offset) ? 0 : 1;
      if (left == 0) last = offset;
      return left > 0;
    });
    rows += kRowsOfSeek + (last - line.waiting) / kOffsetsOfRow;
  }
  common::CountVisits(static_cast<size_t>(rows + (end - begin) / 64));

  std::vector<index::OffsetRange> done;
  for (int64_t at = cursor(); at < begin;) {  // Below the first line, only flights are open.
    const int64_t open = std::min(begin, flights_.FirstFrom(at).value_or(begin));
    if (at < open) done.push_back({at, open});
    at = open + 1;
  }
  const size_t most = done.size() + kRangesOfChange;
  for (int64_t at = begin; at < end && done.size() < most; ++at) {
    if (!is_open[static_cast<size_t>(at - begin)] && Find(at) == nullptr) AddToRanges(at, done);
  }
  return done;
}

void GroupQueue::TakeOver(const GroupQueue& other) {
  ResetTo(other.cursor());
  cursor_.Reset(other.cursor(), other.DoneAboveCursor());
  other.ForEachFlight([this](int64_t offset, const Flight& flight) {
    if (WasDelivered(flight)) AddFrom(flight, offset, flights_[offset]);
  });
}

void OrderedQueue::TakeOver(const GroupQueue& other) {
  GroupQueue concurrent(0);
  concurrent.TakeOver(other);
  index::QueueProgress progress;
  concurrent.Save({}, progress);
  BeginAsConcurrent(progress, [&](const index::InFlight& saved, Flight& flight) {
    AddFrom(*concurrent.Find(saved.offset), saved.offset, flight);
  });
}

// A line has all later messages of its key. So those come again if they were done or out, which an ordered group with
// the same keys never has, and a concurrent one only after a filter has left many messages open.
void FairQueue::TakeOver(const GroupQueue& other) {
  ResetTo(other.cursor());
  const std::vector<index::OffsetRange> done = other.DoneAboveCursor();
  int64_t end = done.empty() ? front() : done.back().end;
  other.ForEachFlight([&end](int64_t offset, const Flight&) { end = std::max(end, offset + 1); });

  int64_t singles = 0, walked = 0;
  auto range = done.begin();
  while (front() < end && walked < kOffsetsOfChange && lines_.size() < kLinesOfChange) {
    const int64_t offset = front();
    while (range != done.end() && range->end <= offset) ++range;
    const bool is_done = range != done.end() && range->begin <= offset;
    if (is_done && waiting_ == 0) {
      cursor_.MoveUp(range->end);
      continue;
    }
    const absl::StatusOr<std::span<const Keyed>> messages = MessagesFrom(offset, end);
    if (!messages.ok() || offset < keys_.first_kept()) break;
    if (messages->empty() || messages->front().offset != offset) {  // ContinueCounts() counts such a gap.
      cursor_.MoveUp(messages->empty() ? end : messages->front().offset);
      continue;
    }
    const Keyed message = messages->front();
    const Flight* const flight = other.Find(offset);
    const bool stays_out = flight != nullptr && WasDelivered(*flight) && !flight->acked;
    walked += waiting_ > 0 ? 1 : 0;
    if (lines_.contains(message.key) || (!is_done && !stays_out && ++singles > kSinglesOfChange)) {
      PassMessage(message);
      continue;
    }
    cursor_.MoveUp(offset + 1);
    if (is_done) continue;
    Flight& own = NewFlight(message);
    if (!stays_out) {
      MakeDue(offset, own);
      continue;
    }
    AddFrom(*flight, offset, own);
    own.repeats = false;
    own.ready ? OnReady(offset, true) : OnFlightChanged(offset);
  }
  common::CountVisits(static_cast<size_t>(flights() + walked / 8));
}

}  // namespace fulmar::broker
