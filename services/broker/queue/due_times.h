#ifndef FULMAR_BROKER_QUEUE_DUE_TIMES_H_
#define FULMAR_BROKER_QUEUE_DUE_TIMES_H_

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// A set of (time, offset), ordered by time and then by offset. The messages of one answer have the same time and mostly
// follow each other, so up to 64 of them share one word, and the word that was used last is found without a search.
class DueTimes {
 public:
  DueTimes() = default;
  DueTimes(const DueTimes&) = delete;
  DueTimes& operator=(const DueTimes&) = delete;

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  // Both only if it is not empty.
  int64_t first_ms() const { return words_.begin()->first.first; }
  int64_t first_offset() const { return words_.begin()->first.second + std::countr_zero(words_.begin()->second); }

  void Add(int64_t time_ms, int64_t offset) {
    uint64_t& word = WordOf(time_ms, offset);
    size_ += (word & BitOf(offset)) == 0;
    word |= BitOf(offset);
  }
  // No offset in [begin, end) may be there yet.
  void AddRun(int64_t time_ms, int64_t begin, int64_t end) {
    size_ += static_cast<size_t>(end - begin);
    for (; begin < end; begin = (begin | 63) + 1)
      WordOf(time_ms, begin) |= 2 * BitOf(std::min(end - 1, begin | 63)) - BitOf(begin);
  }
  void Erase(int64_t time_ms, int64_t offset) {
    uint64_t& word = WordOf(time_ms, offset);
    size_ -= (word & BitOf(offset)) != 0;
    word &= ~BitOf(offset);
    if (word != 0) return;
    words_.erase(last_key_);
    last_word_ = nullptr;
  }
  // All offsets in [begin, end) must be there with this time.
  void EraseRun(int64_t time_ms, int64_t begin, int64_t end) {
    while (begin < end) {
      const int64_t last = std::min(end - 1, begin | 63);
      WordOf(time_ms, begin) &= ~(BitOf(last) - BitOf(begin));
      size_ -= static_cast<size_t>(last - begin);
      Erase(time_ms, last);
      begin = last + 1;
    }
  }
  void Clear() {
    words_.clear();
    last_word_ = nullptr;
    size_ = 0;
  }

 private:
  using Key = std::pair<int64_t, int64_t>;  // the time, and the offset of the lowest bit

  static uint64_t BitOf(int64_t offset) { return uint64_t{1} << (offset & 63); }
  uint64_t& WordOf(int64_t time_ms, int64_t offset) {
    const Key key(time_ms, offset & ~int64_t{63});
    if (last_word_ == nullptr || key != last_key_) Search(key);
    return *last_word_;
  }
  [[gnu::noinline]] void Search(Key key) {
    last_key_ = key;
    last_word_ = &words_[key];
  }

  absl::btree_map<Key, uint64_t> words_;  // none is 0
  size_t size_ = 0;
  Key last_key_;
  uint64_t* last_word_ = nullptr;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_DUE_TIMES_H_
