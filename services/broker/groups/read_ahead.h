#ifndef FULMAR_BROKER_GROUPS_READ_AHEAD_H_
#define FULMAR_BROKER_GROUPS_READ_AHEAD_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/shard_state.h"

namespace fulmar::broker {

// The index entries of one queue that were read ahead for one group. Rules get them through Consumers::Entry().
//
// The entries ascend, and the index had no others between them. They are forgotten when the queue is edited.
class ReadAhead {
 public:
  // Returns where the gap ends that the last look-up has run into.
  int64_t EndOfGap(const Queue& queue) const { return window_.empty() ? queue.counters.next : window_.front().offset; }

 private:
  friend class Consumers;

  // The heads of channels lie all over their queue, so reading ahead would be in vain.
  enum class Far : uint8_t { kAsUsed, kNot };
  // The entry is good until the next call. Errors: NotFound (it was removed), and those of the index.
  absl::StatusOr<const index::QueueEntry*> Read(ShardState& state, const Queue& queue, int64_t offset, Far far);
  bool empty() const { return window_.empty(); }
  bool Reaches(int64_t offset) const { return !window_.empty() && offset <= window_.back().offset; }
  void Free() { window_ = std::vector<index::QueueEntry>(); }

  const index::QueueEntry* Find(int64_t offset) const;

  std::vector<index::QueueEntry> window_;
  uint64_t edits_ = 0;  // Queue::edits when they were read
};

// The index entries that the fair groups of a shard have read ahead. Keys that take turns are at different places of
// their queue, so one window would not do. A page goes when its messages have been taken, or when all take 16 MiB.
class EntryPages {
 public:
  EntryPages();
  ~EntryPages();
  EntryPages(const EntryPages&) = delete;
  EntryPages& operator=(const EntryPages&) = delete;
  EntryPages(EntryPages&&) = delete;
  EntryPages& operator=(EntryPages&&) = delete;

  // `reader` is the id of a subscription. The entry is good until the next call. Null: it is missing or unreadable.
  const index::QueueEntry* Find(ShardState& state, uint64_t reader, const Queue& queue, int64_t offset);
  void Clear();

 private:
  struct Table;
  std::unique_ptr<Table> table_;  // null until it is used
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_READ_AHEAD_H_
