#include "services/broker/state/cleaning_records.h"

#include <algorithm>

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

constexpr uint8_t kCleaningVersion = 1, kRemovedWithKeysVersion = 2;

}  // namespace

std::string EncodeCarriedMessage(const CarriedMessage& carried) {
  std::string body;
  body.reserve(kCarriedHeaderBytes + carried.message.size());
  index::ByteWriter writer(body);
  writer.U8(kCleaningVersion);
  writer.U8(0);
  writer.I64(carried.position.value);
  writer.I64(carried.held);
  body.append(carried.message);
  return body;
}

absl::StatusOr<CarriedMessage> DecodeCarriedMessage(std::string_view body) {
  index::ByteReader reader(body.substr(0, kCarriedHeaderBytes));
  if (reader.U8() != kCleaningVersion) reader.Fail();
  if (reader.U8() != 0) reader.Fail();
  CarriedMessage carried;
  carried.position.value = reader.I64();
  carried.held = reader.I64();
  if (carried.position.value < 0 || carried.held < 0) reader.Fail();
  FULMAR_RETURN_IF_ERROR(reader.Finish("carried message"));
  carried.message = body.substr(kCarriedHeaderBytes);
  return carried;
}

std::string EncodeMessagesRemoved(const MessagesRemoved& removed) {
  std::string body;
  index::ByteWriter writer(body);
  const bool has_keys = std::ranges::any_of(removed.messages, [](const auto& message) { return message.key != 0; });
  writer.U8(has_keys ? kRemovedWithKeysVersion : kCleaningVersion);
  writer.U32(removed.queue.topic_id);
  writer.U32(static_cast<uint32_t>(removed.queue.queue));
  writer.Varint(removed.messages.size());
  for (const MessagesRemoved::Message& message : removed.messages) {
    writer.Varint(static_cast<uint64_t>(message.offset));
    writer.Varint(message.group);
    if (has_keys) writer.Varint(message.key);
  }
  return body;
}

absl::StatusOr<MessagesRemoved> DecodeMessagesRemoved(std::string_view body) {
  index::ByteReader reader(body);
  const uint8_t version = reader.U8();
  if (version != kCleaningVersion && version != kRemovedWithKeysVersion) reader.Fail();
  MessagesRemoved removed;
  removed.queue.topic_id = reader.U32();
  removed.queue.queue = static_cast<int32_t>(reader.U32());
  removed.messages.resize(reader.Count(2));
  for (MessagesRemoved::Message& message : removed.messages) {
    message.offset = static_cast<int64_t>(reader.Varint());
    message.group = reader.Varint();
    if (version == kRemovedWithKeysVersion) message.key = reader.Varint();
    if (message.offset < 0) reader.Fail();
  }
  FULMAR_RETURN_IF_ERROR(reader.Finish("removed messages"));
  return removed;
}

}  // namespace fulmar::broker
