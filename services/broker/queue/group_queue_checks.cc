// The invariants of GroupQueue and OrderedQueue. They compare counts and tables that the queue keeps side by side, so
// only a fault of ours can break them. The balance is not among them: it comes from stored counts, and one that does
// not add up is reported without ending the process (ProgressFlusher).
#include <algorithm>

#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

void GroupQueue::CheckCounts() const {
  FULMAR_CHECK(cursor_.done_above() >= 0, "fewer than no messages are done above the cursor");
  FULMAR_CHECK(out_ >= 0 && out_ <= std::ssize(times_), "a message that is out has no end of its invisible time");
  FULMAR_CHECK(times_.size() + ready_.size() <= flights_.size(), "a time or a retry belongs to no flight");
}

void OrderedQueue::CheckCounts() const {
  GroupQueue::CheckCounts();
  FULMAR_CHECK(line_of_head_.size() == lines_.size(), "a message group has not exactly one next message");
  FULMAR_CHECK(lineless_ >= 0 && lineless_ <= flights(), "the messages without a message group are miscounted");
}

void GroupQueue::Audit(int64_t end) const {
  CheckCounts();
  FULMAR_CHECK(cursor_.done_end() <= end, "the group is done with a message that does not exist yet");
  int64_t out = 0, ready = 0, timed = 0;
  const int64_t lowest = cursor();
  flights_.ForEach([&](int64_t offset, const Flight& flight) {
    FULMAR_CHECK(offset >= lowest && offset < end && !Done(offset), "a flight is done, or outside of its queue");
    FULMAR_CHECK(flight.ready == ready_.contains(offset), "a retry is due in only one of two places");
    out += CountsAsOut(flight) ? 1 : 0;
    ready += flight.ready ? 1 : 0;
    timed += !flight.ready && flight.state != Flight::State::kHeld ? 1 : 0;
  });
  int64_t found_out = 0;
  ForEachOut([&found_out](const Flight&) { ++found_out; });
  FULMAR_CHECK(out == out_ && out == found_out, "the messages that are out are miscounted");
  FULMAR_CHECK(ready == std::ssize(ready_) && timed == std::ssize(times_), "a flight would never come again");
}

void OrderedQueue::Audit(int64_t end) const {
  GroupQueue::Audit(end);
  int64_t waiting = 0, in_lines = 0;
  size_t heads = 0;
  heads_.ForEach([&](int64_t head) {
    FULMAR_CHECK(line_of_head_.contains(head), "a head has no line");
    const uint64_t id = line_of_head_.at(head);
    ++heads;
    const auto found = lines_.find(id);
    FULMAR_CHECK(found != lines_.end() && found->second.head == head, "a next message belongs to no message group");
    const Line& line = found->second;
    FULMAR_CHECK(std::ranges::is_sorted(line.flights), "the flights of a message group are out of order");
    FULMAR_CHECK(head == std::min(line.waiting, line.flights.empty() ? kNone : line.flights.front()) && head < front(),
                 "the next message of a message group is not its first open one");
    for (const int64_t offset : line.flights)
      FULMAR_CHECK(Find(offset) != nullptr && Find(offset)->group == id, "a flight is in another message group");
    const Flight* const first = Find(head);
    FULMAR_CHECK(
        waiting_heads_.Has(head) == (first == nullptr) && ready_heads_.Has(head) == (first != nullptr && first->ready),
        "the next message of a message group is not offered when it should be");
    waiting += line.behind;
    in_lines += std::ssize(line.flights);
  });
  FULMAR_CHECK(heads == lines_.size(), "the cursor could pass the next message of a message group");
  FULMAR_CHECK(waiting == waiting_ && in_lines + lineless_ == flights(), "the lag of an ordered group is miscounted");
}

}  // namespace fulmar::broker
