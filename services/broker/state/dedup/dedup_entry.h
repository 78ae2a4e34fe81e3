#ifndef FULMAR_BROKER_STATE_DEDUP_ENTRY_H_
#define FULMAR_BROKER_STATE_DEDUP_ENTRY_H_

#include <array>
#include <cstdint>

#include "services/common/base/ids.h"

namespace fulmar::broker {

// Names a message among those of its topic. It is a hash of client id, message id and body digest (send/dedup.h).
using DedupKey = std::array<uint8_t, 16>;

// Says where a message lies that was sent to a topic with a dedup window.
struct DedupEntry {
  uint32_t topic_id = 0;
  DedupKey key{};
  int32_t queue = 0;
  int64_t offset = 0;
  int64_t store_time_ms = 0;
  LogPosition position;  // of the newest record that says so: the message's, or a later kDedupEntries
  friend bool operator==(const DedupEntry&, const DedupEntry&) = default;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_DEDUP_ENTRY_H_
