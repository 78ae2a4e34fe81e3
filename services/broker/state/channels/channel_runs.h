#ifndef FULMAR_BROKER_STATE_CHANNEL_RUNS_H_
#define FULMAR_BROKER_STATE_CHANNEL_RUNS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/message_record.h"
#include "services/index/rows/keys.h"

namespace fulmar::broker {

// A channel of a queue, by the hash of its name.
struct ChannelId {
  index::QueueId queue;
  uint64_t hash = 0;
  friend auto operator<=>(const ChannelId&, const ChannelId&) = default;
  template <typename H>
  friend H AbslHashValue(H state, const ChannelId& id) {
    return H::combine(std::move(state), id.queue.topic_id, id.hash);
  }
};

// Messages that follow each other in one channel.
struct ChannelRun {
  int64_t NumberAt(size_t i) const {
    return first_number == kNoNumber ? kNoNumber : first_number + static_cast<int64_t>(i);
  }
  int64_t next_number() const { return NumberAt(offsets.size()); }

  std::string name;
  int64_t first_number = kNoNumber;
  std::vector<int64_t> offsets;  // In the queue, ascending.
};

// The key has the last offset, so a seek for any offset finds the run that has it.
std::string KeyOfChannelRun(ChannelId channel, int64_t last_offset);
// Of its messages in [from, to), which are not none.
std::string EncodeChannelRun(const ChannelRun& run, size_t from, size_t to);
// Errors: DataLoss.
absl::StatusOr<ChannelRun> DecodeChannelRun(std::string_view bytes);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CHANNEL_RUNS_H_
