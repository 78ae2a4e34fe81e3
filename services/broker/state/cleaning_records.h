#ifndef FULMAR_BROKER_STATE_CLEANING_RECORDS_H_
#define FULMAR_BROKER_STATE_CLEANING_RECORDS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/common/base/ids.h"
#include "services/index/rows/keys.h"

// The bodies of the records that clean a log. Numbers are little-endian. Decoders return DataLoss for anything else.
namespace fulmar::broker {

// kCarriedMessage:  u8 version=1 | u8 0 | i64 position | i64 held | the message, as in a record kMessage
// A held message has its kind in the second byte, which is never 0. So look-ups can tell the two apart.
struct CarriedMessage {
  LogPosition position;  // of the record that gave it its offset
  int64_t held = 0;      // its id, if it was delayed or half
  std::string_view message;
};
inline constexpr uint32_t kCarriedHeaderBytes = 18;
std::string EncodeCarriedMessage(const CarriedMessage& carried);
// The result points into `body`.
absl::StatusOr<CarriedMessage> DecodeCarriedMessage(std::string_view body);

// kMessagesRemoved:  u8 version=1 | u32 topic id | u32 queue | varint count | each: varint offset, varint message group
// The version is 2 if one of the messages has a fair key. Each then ends with the hash of that as a varint.
struct MessagesRemoved {
  struct Message {
    int64_t offset = 0;
    uint64_t group = 0;
    uint64_t key = 0;
  };
  index::QueueId queue;
  std::vector<Message> messages;
};
std::string EncodeMessagesRemoved(const MessagesRemoved& removed);
absl::StatusOr<MessagesRemoved> DecodeMessagesRemoved(std::string_view body);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CLEANING_RECORDS_H_
