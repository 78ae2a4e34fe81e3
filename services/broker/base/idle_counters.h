#ifndef FULMAR_BROKER_BASE_IDLE_COUNTERS_H_
#define FULMAR_BROKER_BASE_IDLE_COUNTERS_H_

#include <cstdint>
#include <deque>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "services/common/base/ids.h"

namespace fulmar::broker {

// How many bytes of the log the counters of idle channels take. A log with a size limit copies them round and round,
// so the shard refuses new channels when they take too much of it (send/new_channels.h).
//
// The retention reports what it carries, which costs no walk over all counters. A channel that has woken up counts
// until its old copy goes. Crash: a new leader learns the sum again as it carries them.
class IdleCounters {
 public:
  using ByTopic = absl::btree_map<uint32_t, uint64_t>;  // bytes, by topic id

  // The counters that lay below `from` were written again near `to`.
  void NoteCarried(LogPosition from, LogPosition to, ByTopic bytes) {
    for (; !copies_.empty() && copies_.front().first < from; copies_.pop_front()) {
      for (const auto& [topic_id, gone] : copies_.front().second) {
        if ((sums_[topic_id] -= gone) == 0) sums_.erase(topic_id);
      }
    }
    for (const auto& [topic_id, more] : bytes) sums_[topic_id] += more;
    if (!bytes.empty()) copies_.emplace_back(to, std::move(bytes));
  }
  uint64_t Bytes(absl::FunctionRef<bool(uint32_t topic_id)> still_exists) const {
    uint64_t all = 0;
    for (const auto& [topic_id, bytes] : sums_) all += still_exists(topic_id) ? bytes : 0;
    return all;
  }

 private:
  std::deque<std::pair<LogPosition, ByTopic>> copies_;
  ByTopic sums_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_IDLE_COUNTERS_H_
