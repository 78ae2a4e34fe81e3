#ifndef FULMAR_BROKER_STATE_QUEUE_ENTRIES_H_
#define FULMAR_BROKER_STATE_QUEUE_ENTRIES_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/ids.h"
#include "services/index/rows/queue_index.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

class ShardState;
struct Queue;

// Reads the entries of queues as index::QueueIndex does, and checks each answer against the queue's own offsets.
//
// A scan of RocksDB can pass over an unreadable table and still report success. Groups would then skip the missing
// messages, and the retention would remove them. But a queue has an entry for each offset from its minimum to its end,
// unless messages were carried or compacted. So a missing one is damage, which is reported to the store.
//
// Borrows: the store and the state. Threads: the shard's. Errors: DataLoss.
// Cost: Read() compares a few numbers, however many entries it returns. A search takes one more seek.
class QueueEntries {
 public:
  QueueEntries(const index::KvStore& kv, const ShardState& state) : kv_(kv), rows_(kv), state_(state) {}

  absl::StatusOr<std::vector<index::QueueEntry>> Read(index::QueueId id, int64_t from, int64_t to, size_t max) const;
  absl::StatusOr<int64_t> FindByTime(index::QueueId id, const index::QueueCounters& range, absl::Time time) const;
  absl::StatusOr<int64_t> FindByPosition(index::QueueId id, const index::QueueCounters& range,
                                         LogPosition position) const;

 private:
  // Returns null if the queue is unknown or is known to have gaps.
  const Queue* FindWithoutGaps(index::QueueId id) const;
  // Returns `found` if the entry before it is below what was searched for.
  absl::StatusOr<int64_t> CheckFound(index::QueueId id, const index::QueueCounters& range, int64_t found,
                                     absl::FunctionRef<bool(const index::QueueEntry&)> is_below) const;
  // Reports the damage, unless an earlier definition of the topic may explain it.
  absl::Status OnMissing(const Queue& queue, int64_t from) const;

  const index::KvStore& kv_;
  const index::QueueIndex rows_;
  const ShardState& state_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_QUEUE_ENTRIES_H_
