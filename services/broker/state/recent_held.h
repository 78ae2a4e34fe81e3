#ifndef FULMAR_BROKER_STATE_RECENT_HELD_H_
#define FULMAR_BROKER_STATE_RECENT_HELD_H_

#include <cstddef>
#include <cstdint>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace fulmar::broker {

// What was last written or read of held messages, by their ids, so that a message with a short delay or a quick commit
// never makes the shard ask RocksDB, and any other only once. It knows the last 28,000 to 56,000, in two tables of
// which the older is emptied when the newer is full.
template <class Value>
class RecentHeld {
 public:
  // Valid until the next change.
  Value* Find(int64_t id) {
    for (Table* const table : {&newer_, &older_}) {
      if (const auto found = table->find(id); found != table->end()) return &found->second;
    }
    return nullptr;
  }
  // The value stands for so many messages, at least one.
  Value& Put(int64_t id, Value value, size_t messages = 1) {
    if (newer_.size() + more_in_newer_ >= kEach) {
      more_in_newer_ = 0;
      older_.swap(newer_);
      newer_.clear();
      newer_.reserve(kEach);
    }
    more_in_newer_ += messages - 1;
    return newer_.insert_or_assign(id, std::move(value)).first->second;
  }
  void Erase(int64_t id) {
    newer_.erase(id);
    older_.erase(id);
  }

 private:
  using Table = absl::flat_hash_map<int64_t, Value>;
  static constexpr size_t kEach = 28'000;  // fits into 32,768 slots
  Table newer_, older_;
  size_t more_in_newer_ = 0;  // messages beyond one for each element
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_RECENT_HELD_H_
