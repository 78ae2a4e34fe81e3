#ifndef FULMAR_MIRROR_QUEUE_SCAN_H_
#define FULMAR_MIRROR_QUEUE_SCAN_H_

#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/plan.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// Whether one of the last messages below `cursor` is anything but a copy of what these positions have passed.
absl::StatusOr<bool> IsAhead(Target& target, const TargetQueue& queue, int64_t cursor, const Positions& consumed);

// Goes through a queue of Fulmar, and sorts its messages into those that a group has consumed in RocketMQ and those
// that it still needs. Offsets differ between the two, so the copies' origins decide.
//
//   c: a consumed copy    n: another copy    d: a message that was sent to Fulmar directly
//
//   c c c d c c d n c n n n n ...
//         │ └─┘   │ └ a range too, where several queues of RocketMQ flow into this one
//         │ range └ the next scan resumes here
//         └ the new cursor
//
// Borrows: the positions.
class QueueScan {
 public:
  struct Start {
    int64_t offset = 0;
    int64_t direct = 0;  // messages between the group's cursor and the offset
  };
  QueueScan(const Positions& consumed, Start start)
      : consumed_(&consumed), resume_(start), at_(start.offset), needed_(start.direct) {
    if (start.direct == 0) cursor_ = start.offset;
  }

  // Reads each page of the queue only once for all scans.
  static absl::Status RunAll(Target& target, const TargetQueue& queue, int64_t end, std::span<QueueScan* const> scans);

  // What Fulmar is to end, in the order of its requests. None has `done` yet.
  std::vector<Target::Consumed> Requests(std::optional<int64_t> cursor_before) const;
  // How many consumed messages are open for a group that has `done` so many offsets.
  int64_t Repeats(int64_t done) const;
  const Start& resume() const { return resume_; }
  // Whether it has ended before the end of the queue, so that new messages change nothing.
  bool has_seen_enough() const { return needed_in_a_row_ == kMostInARow; }

  // Copies lie in the order of their times, so after so many that a group still needs, it has hardly consumed any more.
  // Without this bound, every scan would read the group's whole backlog.
  static constexpr int64_t kMostInARow = 1024;

 private:
  // False: it has seen enough.
  bool Take(const Target::Page& page);
  void PassTo(int64_t offset);

  const Positions* consumed_;
  Start resume_;
  int64_t at_, needed_;
  int64_t needed_in_a_row_ = 0;  // since it is blocked
  bool is_blocked_ = false;      // It has met a copy that is not consumed.
  std::optional<int64_t> cursor_;
  std::vector<std::pair<int64_t, int64_t>> ranges_;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_QUEUE_SCAN_H_
