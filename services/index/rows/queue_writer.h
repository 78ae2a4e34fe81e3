#ifndef FULMAR_INDEX_QUEUE_WRITER_H_
#define FULMAR_INDEX_QUEUE_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "absl/status/status.h"
#include "services/index/rows/group_index.h"
#include "services/index/rows/keys.h"
#include "services/index/rows/queue_index.h"
#include "services/index/store/kv_store.h"

namespace fulmar::index {

// Collects what one batch changes in the entries of queues, and turns it into rows (queue_rows.h). The new entries of
// a queue become runs. A run is split around entries that are replaced or forgotten; as that happens only in Finish(),
// a batch may change the same run many times.
// Borrows: the store, and the batch, which the caller writes after each Finish(). Threads: the store's writer.
// Cost:    an appended entry needs no row and no allocation of its own.
class QueueWriter {
 public:
  QueueWriter(const KvStore& kv, const GroupIndex& groups, KvBatch& batch) : kv_(kv), groups_(groups), batch_(batch) {}

  // Adds an entry whose offset is above all that the queue has had.
  void Append(QueueId queue, const QueueEntry& entry);
  // Lets the runs of this batch take the entries of messages that were held, which needs format version 5.
  void PackHeld() { packs_held_ = true; }
  // Adds an entry at any offset, or replaces the one that is there.
  void Replace(QueueId queue, const QueueEntry& entry);
  // Forgets the entry with this offset, message group and key, if there is one.
  void Forget(QueueId queue, const QueueEntry& entry);
  // Forgets the queue's entries and counters.
  void Remove(QueueId queue);

  // Right before Finish(): the batch moves the end of a queue that has message groups or keys. This writes the
  // blocks that it closes (group_index.h). Errors: as Finish().
  absl::Status CloseBlocks(QueueId queue, int64_t old_end, int64_t new_end);
  // Completes the batch. Errors: DataLoss (a damaged row: do not write the batch).
  absl::Status Finish();

 private:
  // The appended entries of each queue are linked, so that they need no sorting when the queues take turns.
  static constexpr size_t kNoLink = SIZE_MAX;
  struct Appended {
    QueueEntry entry;
    size_t next = kNoLink;
  };
  struct Chain {
    QueueId queue;
    size_t first = 0, last = 0;
  };
  struct Edit {
    QueueEntry entry;
    bool is_forgotten = false;
  };
  using Edits = std::map<int64_t, Edit>;  // by offset

  bool IsEdited(QueueId queue, int64_t offset) const;
  absl::Status EditGroupRows(QueueId queue, const Edits& edits);
  void PackAppended();
  absl::Status SplitStoredRuns(QueueId queue, const Edits& edits) const;
  void WriteEdits(QueueId queue, const Edits& edits);

  const KvStore& kv_;
  const GroupIndex& groups_;
  KvBatch& batch_;
  std::vector<Appended> appended_;
  std::vector<Chain> chains_;  // ordered by queue
  bool packs_held_ = false;
  std::map<QueueId, Edits> edits_;
  std::set<QueueId> removed_;  // the store still shows their rows
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_QUEUE_WRITER_H_
