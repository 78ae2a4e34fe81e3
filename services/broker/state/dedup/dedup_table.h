#ifndef FULMAR_BROKER_STATE_DEDUP_TABLE_H_
#define FULMAR_BROKER_STATE_DEDUP_TABLE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "services/broker/state/dedup/dedup_entry.h"

namespace fulmar::broker {

// Says in which stretch of the log a dedup key may lie, at the price of one cache line. It keeps only 18 bits of each
// key, so it names a wrong stretch for about one key in 20,000, but it never misses the right one.
//
// The table cannot grow, and forgets nothing. Its owner begins another one, and drops this one as a whole.
class DedupTable {
 public:
  static constexpr size_t kMostKeys = 1 << 20;
  static constexpr size_t kBytesOfKey = 6;  // 64 / 12 in the buckets, and 8 / 64 in the pages
  // The positions of consecutive runs, which have at least kKeysOfPage keys unless they are the newest.
  struct Page {
    LogPosition begin, end;
    friend bool operator==(const Page&, const Page&) = default;
  };

  // The capacity must not exceed kMostKeys.
  explicit DedupTable(size_t capacity) : capacity_(capacity), buckets_(capacity / kKeysOfBucket + 1) {}

  [[nodiscard]] size_t bytes() const { return capacity_ * kBytesOfKey; }
  [[nodiscard]] bool HasRoom(size_t keys) const { return keys_ + keys <= capacity_; }
  // All its runs begin below this position.
  [[nodiscard]] LogPosition end() const { return end_; }

  // The table must have room for the run, which must lie after all earlier ones.
  void Add(std::span<const DedupEntry> run) {
    if (pages_.empty() || keys_ - keys_before_page_ >= kKeysOfPage) {
      pages_.push_back(run.front().position);
      keys_before_page_ = keys_;
    }
    for (const DedupEntry& entry : run) Prefetch(entry.key);
    for (const DedupEntry& entry : run) {
      size_t bucket = HomeOf(entry.key);
      while (buckets_[bucket].is_full()) bucket = After(bucket);
      *std::ranges::find(buckets_[bucket].slots, 0U) = MarkOf(entry.key) | static_cast<uint32_t>(pages_.size() - 1);
    }
    keys_ += run.size();
    end_ = {run.front().position.value + 1};
  }

  // GCC drops the calls of a function that only prefetches, unless it inlines them.
  [[gnu::always_inline]] void Prefetch(const DedupKey& key) const { __builtin_prefetch(&buckets_[HomeOf(key)]); }

  // Calls `visit(Page)` for each page that may have the key, the oldest first.
  template <class Visit>
  void ForEachPage(const DedupKey& key, Visit visit) const {
    const uint32_t mark = MarkOf(key);
    for (size_t at = HomeOf(key);; at = After(at)) {
      const Bucket& bucket = buckets_[at];
      uint32_t matches = 0;  // The compiler counts them with vector instructions.
      for (const uint32_t slot : bucket.slots) matches += static_cast<uint32_t>((slot & ~kPageMask) == mark);
      for (size_t i = 0; matches > 0; ++i) {
        if ((bucket.slots[i] & ~kPageMask) != mark) continue;
        --matches;
        visit(PageAt(bucket.slots[i] & kPageMask));
      }
      if (!bucket.is_full()) return;
    }
  }

 private:
  static constexpr size_t kKeysOfPage = 64;
  static constexpr size_t kKeysOfBucket = 12;  // on average, so few buckets overflow into the next
  static constexpr uint32_t kPageMask = kMostKeys / kKeysOfPage - 1;

  // A slot has the mark of a key in its upper bits and the number of its page in the others, or it is 0.
  struct alignas(64) Bucket {
    std::array<uint32_t, 16> slots{};
    [[nodiscard]] bool is_full() const { return slots.back() != 0; }
  };

  // A key is a hash, so any of its bits serve as one.
  static uint32_t WordOf(const DedupKey& key, size_t word) { return std::bit_cast<std::array<uint32_t, 4>>(key)[word]; }
  static uint32_t MarkOf(const DedupKey& key) { return std::max(WordOf(key, 1) & ~kPageMask, kPageMask + 1); }
  [[nodiscard]] size_t HomeOf(const DedupKey& key) const { return (uint64_t{WordOf(key, 0)} * buckets_.size()) >> 32; }
  [[nodiscard]] size_t After(size_t bucket) const { return bucket + 1 < buckets_.size() ? bucket + 1 : 0; }
  [[nodiscard]] Page PageAt(size_t page) const {
    return {pages_[page], page + 1 < pages_.size() ? pages_[page + 1] : end_};
  }

  size_t capacity_;
  size_t keys_ = 0;
  size_t keys_before_page_ = 0;
  std::vector<Bucket> buckets_;
  std::vector<LogPosition> pages_;  // where each begins
  LogPosition end_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_DEDUP_TABLE_H_
