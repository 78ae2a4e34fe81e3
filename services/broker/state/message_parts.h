#ifndef FULMAR_BROKER_STATE_MESSAGE_PARTS_H_
#define FULMAR_BROKER_STATE_MESSAGE_PARTS_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "services/common/base/prefetch.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

// What an edge copies from a message record into an answer; as in MessageView.
struct MessageParts {
  int64_t store_time_ms = 0;
  std::string_view system, user, body, origin_topic, origin_id;
};

// The functions below are for records that ParseMessageRecord() has accepted before, such as all that are in a queue.
// They cost a few loads, which is less than carrying the parsed view along. message_record.h shows the layout.
namespace record_layout {

inline constexpr size_t kTopicIdAt = 4, kQueueAt = 8, kOffsetAt = 16, kStoreTimeAt = 24, kLengthsAt = 40;
using Lengths = std::array<uint32_t, 7>;
inline constexpr size_t kPartsAt = kLengthsAt + sizeof(Lengths);

template <class T>
T Load(std::string_view record, size_t at) {
  T value;
  std::memcpy(&value, record.data() + at, sizeof value);
  return value;
}

}  // namespace record_layout

// Whether the bytes are the record of this message, and PartsOfRecord() may read them. They may be any bytes.
[[gnu::always_inline]] inline bool IsRecordOf(std::string_view record, uint32_t topic_id, int32_t queue,
                                              int64_t offset) {
  if (record.size() < record_layout::kPartsAt) return false;
  const auto lengths = record_layout::Load<record_layout::Lengths>(record, record_layout::kLengthsAt);
  uint64_t end = record_layout::kPartsAt;
#pragma GCC unroll 7
  for (const uint32_t length : lengths) end += length;
  return record_layout::Load<uint32_t>(record, record_layout::kTopicIdAt) == topic_id &&
         record_layout::Load<int32_t>(record, record_layout::kQueueAt) == queue &&
         record_layout::Load<int64_t>(record, record_layout::kOffsetAt) == offset && end <= record.size();
}

inline int64_t StoreTimeOfRecord(std::string_view record) {
  FULMAR_CHECK(record_layout::kPartsAt <= record.size());
  return record_layout::Load<int64_t>(record, record_layout::kStoreTimeAt);
}

[[gnu::always_inline]] inline MessageParts PartsOfRecord(std::string_view record) {
  size_t end = record_layout::kPartsAt;
  FULMAR_CHECK(end <= record.size());
  const auto lengths = record_layout::Load<record_layout::Lengths>(record, record_layout::kLengthsAt);
  end += size_t{lengths[0]} + lengths[1];  // the id and the tag
  const auto next = [&](size_t part) {
    end += lengths[part];
    return std::string_view(record.data() + end - lengths[part], lengths[part]);
  };
  const auto time_ms = record_layout::Load<int64_t>(record, record_layout::kStoreTimeAt);
  const MessageParts parts{time_ms, next(2), next(3), next(4), next(5), next(6)};
  FULMAR_CHECK(end <= record.size());
  return parts;
}

// By the time of its delivery, a record has left the processor's caches. This asks for what comes before most bodies.
[[gnu::always_inline]] inline void PrefetchUpToBody(std::string_view record) {
  constexpr size_t kUsualBytes = 320;
  common::Prefetch({record.data(), std::min(kUsualBytes, record.size())});
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_MESSAGE_PARTS_H_
