#ifndef FULMAR_BROKER_STATE_RECENT_ENTRIES_H_
#define FULMAR_BROKER_STATE_RECENT_ENTRIES_H_

#include <cstdint>
#include <vector>

#include "services/index/rows/queue_index.h"

namespace fulmar::broker {

// The newest index entries of one queue, so that consumers at its end never ask RocksDB. A ring that grows with use.
class RecentEntries {
 public:
  void Add(const index::QueueEntry& entry) {
    if (entry.offset != end_) count_ = 0;
    if (count_ == ring_.size() && count_ < (is_long_ ? kLong : kUsual)) Grow();
    ring_[static_cast<size_t>(entry.offset) & (ring_.size() - 1)] = entry;
    if (count_ < ring_.size()) ++count_;
    end_ = entry.offset + 1;
  }
  const index::QueueEntry* Find(int64_t offset) const {
    if (offset >= end_ || offset < end_ - static_cast<int64_t>(count_)) return nullptr;
    return &ring_[static_cast<size_t>(offset) & (ring_.size() - 1)];
  }
  bool empty() const { return count_ == 0; }
  void Clear() {
    ring_ = std::vector<index::QueueEntry>();  // frees it
    count_ = 0;
    is_long_ = false;
  }

  // One entry of the log can have several rounds of the usual ring, and ordered groups take messages from all over
  // their backlog. So the ring of a very busy queue may be longer.
  // WantsToBeLong() is true at most once for each round of the ring.
  bool WantsToBeLong() const {
    if (is_long_ || count_ != kUsual || static_cast<size_t>(end_) % kUsual != 0) return false;
    return ring_.back().store_time_ms - ring_.front().store_time_ms < kBusyMs;
  }
  void Lengthen() { is_long_ = true; }
  bool is_long() const { return is_long_; }
  bool IsIdle(int64_t now_ms) const {
    const index::QueueEntry* const earlier = Find(end_ - static_cast<int64_t>(kUsual));
    return earlier == nullptr || now_ms - earlier->store_time_ms > 10 * kBusyMs;
  }

 private:
  static constexpr size_t kMin = 16, kUsual = 1024, kLong = 16384;  // 1 KiB, 64 KiB, 1 MiB
  static constexpr int64_t kBusyMs = 500;
  [[gnu::noinline]] void Grow() {
    std::vector<index::QueueEntry> larger(ring_.empty() ? kMin : ring_.size() * 2);
    for (const index::QueueEntry& entry : ring_) larger[static_cast<size_t>(entry.offset) & (larger.size() - 1)] = entry;
    ring_ = std::move(larger);
  }
  std::vector<index::QueueEntry> ring_;
  size_t count_ = 0;  // offsets [end_ - count_, end_) are there
  int64_t end_ = 0;
  bool is_long_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_RECENT_ENTRIES_H_
