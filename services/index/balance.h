#ifndef FULMAR_INDEX_BALANCE_H_
#define FULMAR_INDEX_BALANCE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <numeric>

namespace fulmar::index {

// How a message has ended for a group. The numbers are stored.
enum class Outcome : uint8_t {
  kAcknowledged = 0,
  kFiltered = 1,   // no filter of the group takes it
  kExpired = 2,    // its time to live was over
  kDropped = 3,    // the topic was full
  kRemoved = 4,    // by retention
  kCompacted = 5,  // a later message has the same key
  kSkipped = 6,    // by a reset
  kDead = 7,       // it had no attempt left
  kRetried = 8,    // a classic consumer handed it back, and a copy is offered in the group's retry topic
  kUnread = 9,     // nobody subscribes to its channel; it waits again when somebody does
};
inline constexpr size_t kOutcomes = 10;

// How many messages have ended in each way.
struct Outcomes {
  std::array<int64_t, kOutcomes> of{};
  int64_t unexplained = 0;  // they ended without being counted, which is a fault of ours; negative: counted too often

  int64_t& operator[](Outcome how) { return of[static_cast<size_t>(how)]; }
  int64_t operator[](Outcome how) const { return of[static_cast<size_t>(how)]; }
  int64_t Sum() const { return std::accumulate(of.begin(), of.end(), unexplained); }
  friend bool operator==(const Outcomes&, const Outcomes&) = default;
};

// What a group's progress in one queue has counted.
struct QueueCounts {
  int64_t began = 0;         // so many offsets were done when the counting began
  int64_t also_offered = 0;  // once more after a reset or a restore, or dropped before they got an offset
  Outcomes ended;

  int64_t OfferedBelow(int64_t end) const { return end - began + also_offered; }
  friend bool operator==(const QueueCounts&, const QueueCounts&) = default;
};

// Of one or several queues: offered = waiting + ended.Sum().
struct Balance {
  int64_t offered = 0, waiting = 0;
  Outcomes ended;

  Balance& operator+=(const Balance& more) {
    offered += more.offered;
    waiting += more.waiting;
    ended.unexplained += more.ended.unexplained;
    for (size_t i = 0; i < kOutcomes; ++i) ended.of[i] += more.ended.of[i];
    return *this;
  }
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_BALANCE_H_
