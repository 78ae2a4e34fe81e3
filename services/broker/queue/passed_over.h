#ifndef FULMAR_BROKER_PASSED_OVER_H_
#define FULMAR_BROKER_PASSED_OVER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "services/index/balance.h"

namespace fulmar::broker {

// A member that reads by offset ends all messages below the offset that it saves. This remembers which of them it did
// not process, so that they do not count as acknowledged. Pure data.
class PassedOver {
 public:
  // About 200 KiB. A member that saves its offset now and then stays far below that.
  static constexpr size_t kMaxRuns = 8192;

  // The messages in [begin, end). If `begin` was noted before, that counts.
  void Note(int64_t begin, int64_t end, index::Outcome how) {
    const auto next = runs_.upper_bound(begin);
    if (next != runs_.end()) end = std::min(end, next->first);
    if (next != runs_.begin()) {
      Run& before = std::prev(next)->second;
      if (before.end == begin && before.how == how) before.end = end;
      if (before.end > begin) return;
    }
    if (runs_.size() < kMaxRuns) runs_.emplace_hint(next, begin, Run{end, how});
  }

  bool Has(int64_t offset) const {
    const auto next = runs_.upper_bound(offset);
    return next != runs_.begin() && std::prev(next)->second.end > offset;
  }

  // A member with another filter has got the message after all.
  void Given(int64_t offset) {
    auto it = runs_.upper_bound(offset);
    if (it == runs_.begin()) return;
    const Run run = (--it)->second;
    if (run.end <= offset || run.how != index::Outcome::kFiltered) return;
    it->second.end = offset;
    if (it->first == offset) runs_.erase(it);
    if (offset + 1 < run.end && runs_.size() < kMaxRuns) runs_.emplace(offset + 1, run);
  }

  // Calls `move_up` for ascending offsets up to `to`, each time with the outcome of what lies below.
  void TakeBelow(int64_t to, absl::FunctionRef<void(int64_t, index::Outcome)> move_up) {
    while (!runs_.empty() && runs_.begin()->first < to) {
      const int64_t begin = runs_.begin()->first;
      const Run run = runs_.begin()->second;
      runs_.erase(runs_.begin());
      if (run.end > to) runs_.emplace(to, run);
      move_up(begin, index::Outcome::kAcknowledged);
      move_up(std::min(run.end, to), run.how);
    }
    move_up(to, index::Outcome::kAcknowledged);
  }

 private:
  struct Run {
    int64_t end = 0;
    index::Outcome how{};
  };
  absl::btree_map<int64_t, Run> runs_;  // by their first offset
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PASSED_OVER_H_
