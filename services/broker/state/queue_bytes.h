#ifndef FULMAR_BROKER_STATE_QUEUE_BYTES_H_
#define FULMAR_BROKER_STATE_QUEUE_BYTES_H_

#include <cstddef>
#include <cstdint>
#include <deque>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/state/shard_state.h"
#include "services/index/rows/queue_index.h"

namespace fulmar::broker {

// How large the messages of one queue are together, from any offset on.
// Memory: 8 bytes for 256 messages. Cost: 0.3 µs a message, once; a question reads up to 256 entries of the index.
class QueueBytes {
 public:
  // Counts what came since the last call, at most `budget` messages, and takes them off it. Nothing is left to count
  // when some of it remains.
  absl::Status Count(const QueueEntries& index, const Queue& queue, size_t& budget);
  // Of the counted messages from `offset` on, which is not below the queue's first.
  absl::StatusOr<uint64_t> From(const QueueEntries& index, const Queue& queue, int64_t offset) const;
  // The same for the offsets [from, to).
  absl::StatusOr<uint64_t> Between(const QueueEntries& index, const Queue& queue, int64_t from, int64_t to) const;

 private:
  static constexpr int64_t kStep = 256;
  static int64_t StepAt(int64_t offset) { return (offset + kStep - 1) / kStep; }
  void CountTo(int64_t end);

  uint64_t compactions_ = 0;   // of the queue, when counting began
  int64_t end_ = 0;            // counted up to here
  uint64_t total_ = 0;         // of everything ever counted
  int64_t first_step_ = 0;     // of sums_.front()
  std::deque<uint64_t> sums_;  // `total_` when end_ was 256 times the step
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_QUEUE_BYTES_H_
