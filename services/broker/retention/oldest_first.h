#ifndef FULMAR_BROKER_OLDEST_FIRST_H_
#define FULMAR_BROKER_OLDEST_FIRST_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <queue>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/shard_state.h"
#include "services/index/rows/queue_index.h"

namespace fulmar::broker {

// Walks the messages of several queues in the order in which they were stored.
// Cost: about 0.5 µs a message, and one seek of the index for each 64 messages of a queue. For one look: nothing may be
// applied meanwhile.
class OldestFirst {
 public:
  explicit OldestFirst(const QueueEntries& index) : index_(index) {}

  // Messages of `queue` with offsets in [from, end). Those of a lower rank come before all others.
  absl::Status Add(const Queue& queue, int64_t from, int64_t end, int64_t rank = 0);
  struct Message {
    const Queue* queue = nullptr;
    index::QueueEntry entry;
  };
  // Nothing: that was all. Errors: the index cannot be read.
  absl::StatusOr<std::optional<Message>> Next();

 private:
  struct Lane {
    const Queue* queue;
    int64_t from, end, rank;
    std::vector<index::QueueEntry> read;
    size_t at = 0;
  };
  // Puts the lane's next message among the others.
  absl::Status Offer(size_t lane);

  const QueueEntries& index_;
  std::vector<Lane> lanes_;
  using First = std::tuple<int64_t /*rank*/, LogPosition, size_t /*lane*/>;
  std::priority_queue<First, std::vector<First>, std::greater<>> first_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_OLDEST_FIRST_H_
