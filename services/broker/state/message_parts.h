#ifndef FULMAR_BROKER_STATE_MESSAGE_PARTS_H_
#define FULMAR_BROKER_STATE_MESSAGE_PARTS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "services/common/status.h"

namespace fulmar::broker {

// What an edge copies from a message record into an answer; as in MessageView.
struct MessageParts {
  int64_t store_time_ms = 0;
  std::string_view system, user, body, origin_topic, origin_id;
};

// Only for a record that ParseMessageRecord() has accepted, such as all that the shard delivers. It costs a few loads,
// which is less than carrying the parsed view along. message_record.h shows the layout.
inline MessageParts PartsOfRecord(std::string_view record) {
  constexpr size_t kTimeAt = 24, kLengthsAt = 40;
  std::array<uint32_t, 7> lengths;
  FULMAR_CHECK(record.size() >= kLengthsAt + sizeof lengths);
  std::memcpy(lengths.data(), record.data() + kLengthsAt, sizeof lengths);
  size_t end = kLengthsAt + sizeof lengths + lengths[0] + lengths[1];  // after the id and the tag
  const auto next = [&](uint32_t length) {
    end += length;
    return std::string_view(record.data() + end - length, length);
  };
  MessageParts parts{0, next(lengths[2]), next(lengths[3]), next(lengths[4]), next(lengths[5]), next(lengths[6])};
  FULMAR_CHECK(end <= record.size());
  std::memcpy(&parts.store_time_ms, record.data() + kTimeAt, sizeof parts.store_time_ms);
  return parts;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_MESSAGE_PARTS_H_
