#ifndef FULMAR_BROKER_BASE_STORE_TIMES_H_
#define FULMAR_BROKER_BASE_STORE_TIMES_H_

#include <cstdint>
#include <optional>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {

// Finds out for reports when messages were stored. It remembers its answers, because many clients of a broadcast
// group stand at the same message. Unlike Consumers::Entry(), it leaves alone what a group has read ahead.
// Borrows: the state. Threads: the shard's.
class StoreTimes {
 public:
  explicit StoreTimes(ShardState& state) : state_(state) {}

  // Returns the time of the first message at or after `offset`, unless there is none or the index cannot be read.
  std::optional<absl::Time> At(const Queue& queue, int64_t offset) {
    if (offset >= queue.counters.next) return std::nullopt;
    const auto [time, is_new] = known_.try_emplace({queue.id, offset});
    if (!is_new) return time->second;
    common::CountVisits(2);
    if (const auto last = of_last_report_.find(time->first); last != of_last_report_.end() && last->second)
      return time->second = last->second;
    common::CountVisits(common::kVisitsPerLookUp);
    const auto entries = state_.index().Read(queue.id, offset, queue.counters.next, 1);
    if (entries.ok() && !entries->empty()) time->second = absl::FromUnixMillis(entries->front().store_time_ms);
    return time->second;
  }

  // For a report that is repeated: the next one reads the index only for the messages that this one has not asked
  // about.
  void BeginNextReport() { of_last_report_ = std::exchange(known_, {}); }

 private:
  ShardState& state_;
  absl::btree_map<std::pair<index::QueueId, int64_t>, std::optional<absl::Time>> known_, of_last_report_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_STORE_TIMES_H_
