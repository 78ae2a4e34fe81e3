#ifndef FULMAR_BROKER_STATE_GIVEN_NUMBERS_H_
#define FULMAR_BROKER_STATE_GIVEN_NUMBERS_H_

#include <cstdint>
#include <deque>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"

namespace fulmar::broker {

// The numbers that a leader has given to messages in the channels of one queue, until these are applied.
class GivenNumbers {
 public:
  // `stored` says what the index would give.
  int64_t Give(uint64_t channel, int64_t offset, absl::FunctionRef<int64_t()> stored) {
    Counter& counter = counters_[channel];
    if (counter.unapplied++ == 0) counter.next = stored();
    given_.push_back({channel, offset});
    return counter.next++;
  }
  // The index has the messages below this offset.
  void ForgetBelow(int64_t offset) {
    for (; !given_.empty() && given_.front().offset < offset; given_.pop_front()) Release(given_.front().channel, 0);
  }
  // The log has refused those from this offset on.
  void TakeBack(int64_t offset) {
    for (; !given_.empty() && given_.back().offset >= offset; given_.pop_back()) Release(given_.back().channel, 1);
  }
  bool empty() const { return given_.empty(); }

 private:
  struct Counter {
    int64_t next = 0, unapplied = 0;
  };
  struct Given {
    uint64_t channel = 0;
    int64_t offset = 0;
  };

  void Release(uint64_t channel, int64_t unused) {
    const auto counter = counters_.find(channel);
    counter->second.next -= unused;
    if (--counter->second.unapplied == 0) counters_.erase(counter);
  }

  absl::flat_hash_map<uint64_t, Counter> counters_;
  std::deque<Given> given_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_GIVEN_NUMBERS_H_
