#ifndef FULMAR_BROKER_QUEUE_COPY_CHAIN_H_
#define FULMAR_BROKER_QUEUE_COPY_CHAIN_H_

#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/time/time.h"
#include "services/index/progress.h"

// Large progress is stored as a chain of copies, none of which grows with it. Each copy of changes names the one
// before.
//
//   whole 7 ◄─ changes 8 ◄─ changes 9 ◄─ changes 10 ◄─ changes 11          anchor 9, whole at 11
//                                        └─ with a sweep over everything ─┘
//
// A whole copy that does not fit into one part is a *sweep*: each of the next copies also repeats some of what has not
// changed. When these are stored, an *anchor* takes the place of the whole copy, and deletes what precedes the sweep.
// So the old chain counts until the new one is complete, wherever a crash comes. An anchor without all its parts
// still holds: it says that everything from the lowest open message on is open.
//
// A new leader continues the chain that it has restored. A sweep that has no chain to continue counts only with its
// anchor. Changes that fill several parts count only with the last one. index::MergeChanges() reads all this.
namespace fulmar::broker {

// A queue has one chain for the flusher, and one for the periodic copies in the shard's log.
enum class Chain : uint8_t { kFlushed, kPeriodic };

struct SaveRules {
  absl::Duration wall_minus_steady;
  int64_t part_size = 0;   // the messages, ranges or lines of one copy
  bool may_split = false;  // Before format version 5, there are neither parts nor changes of ordered progress.
};

// What is left to write after a copy.
enum class SaveRest : uint8_t {
  kNothing,
  kLater,  // The copy makes all changes durable, but a sweep goes on.
  kNow,    // The next copy belongs to this one, and may be written only when this one is stored.
};

// The offsets at which progress has changed. Up to 64 neighbours share a word, and the last one is found at once.
class UnsavedOffsets {
 public:
  UnsavedOffsets() = default;
  UnsavedOffsets(const UnsavedOffsets&) = delete;
  UnsavedOffsets& operator=(const UnsavedOffsets&) = delete;

  int64_t size() const { return size_; }
  void Add(int64_t offset) {
    const int64_t begin = offset & ~int64_t{63};
    if (last_word_ == nullptr || begin != last_begin_) {
      last_begin_ = begin;
      last_word_ = &words_[begin];
    }
    const uint64_t bit = uint64_t{1} << (offset & 63);
    size_ += (*last_word_ & bit) == 0 ? 1 : 0;
    *last_word_ |= bit;
  }
  // Removes and returns the lowest ones.
  std::vector<int64_t> Take(int64_t most) {
    std::vector<int64_t> taken;
    last_word_ = nullptr;
    for (; most > 0 && size_ > 0; --most, --size_) {
      auto& [begin, word] = *words_.begin();
      taken.push_back(begin + std::countr_zero(word));
      word &= word - 1;
      if (word == 0) words_.erase(words_.begin());
    }
    return taken;
  }

 private:
  absl::btree_map<int64_t, uint64_t> words_;  // by the offset of their lowest bit; none is 0
  int64_t size_ = 0;
  int64_t last_begin_ = 0;
  uint64_t* last_word_ = nullptr;
};

// What the next copy of one chain must say. GroupQueue keeps it (saving.cc).
struct CopyChain {
  enum class Sweep : uint8_t { kNone, kFirst, kRenewing };  // The first one has no chain to continue.

  bool is_under_way() const { return sweep != Sweep::kNone || left_over > 0; }

  UnsavedOffsets unsaved;                // of an ordered queue: where a line begins, or has begun
  std::vector<index::OffsetRange> done;  // what has ended in bulk
  int64_t left_over = 0;                 // so many of `unsaved` did not fit into the last copy
  uint64_t base = 0, last = 0;           // the sequences of the whole copy or the anchor, and of the last copy
  int64_t changes = 0;                   // copies since the base
  size_t whole_bytes = 0, changes_bytes = 0;
  Sweep sweep = Sweep::kNone;
  index::OffsetRange unswept;
  bool may_split = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_COPY_CHAIN_H_
