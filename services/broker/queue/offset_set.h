#ifndef FULMAR_BROKER_QUEUE_OFFSET_SET_H_
#define FULMAR_BROKER_QUEUE_OFFSET_SET_H_

#include <bit>
#include <cstdint>
#include <optional>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// An ordered set of the offsets of a queue. Up to 64 neighbours share a word, so most changes only flip a bit.
class OffsetSet {
 public:
  bool empty() const { return words_.empty(); }
  bool Has(int64_t offset) const {
    const auto word = words_.find(BeginOf(offset));
    return word != words_.end() && (word->second & BitOf(offset)) != 0;
  }
  std::optional<int64_t> First() const {
    if (empty()) return std::nullopt;
    return words_.begin()->first + std::countr_zero(words_.begin()->second);
  }
  std::optional<int64_t> FirstFrom(int64_t from) const {
    for (auto word = words_.lower_bound(BeginOf(from)); word != words_.end(); ++word) {
      const uint64_t left = word->first < from ? word->second & ~(BitOf(from) - 1) : word->second;
      if (left != 0) return word->first + std::countr_zero(left);
    }
    return std::nullopt;
  }
  // Calls `visit(offset)` in ascending order. It must not change the set.
  template <class Visit>
  void ForEach(Visit visit) const {
    for (const auto& [begin, word] : words_) {
      for (uint64_t left = word; left != 0; left &= left - 1) visit(begin + std::countr_zero(left));
    }
  }

  void Add(int64_t offset) { words_[BeginOf(offset)] |= BitOf(offset); }
  void Erase(int64_t offset) {
    if (empty()) return;
    const auto word = words_.find(BeginOf(offset));
    if (word == words_.end()) return;
    word->second &= ~BitOf(offset);
    if (word->second == 0) words_.erase(word);
  }
  void Clear() { words_.clear(); }

 private:
  static int64_t BeginOf(int64_t offset) { return offset & ~int64_t{63}; }
  static uint64_t BitOf(int64_t offset) { return uint64_t{1} << (offset & 63); }

  absl::btree_map<int64_t, uint64_t> words_;  // by the offset of their lowest bit; none is 0
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_OFFSET_SET_H_
