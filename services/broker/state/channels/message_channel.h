#ifndef FULMAR_BROKER_STATE_MESSAGE_CHANNEL_H_
#define FULMAR_BROKER_STATE_MESSAGE_CHANNEL_H_

#include <cstdint>
#include <string_view>

#include "services/broker/state/message_record.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::broker {

// A message of a lite topic has this type, names its channel in this field of its system properties, and has the hash
// of that name in place of a message group's.
inline constexpr uint8_t kLiteMessage = 5;
inline constexpr uint32_t kChannelField = 21;

// Both return nothing for a message without a channel.
inline std::string_view ChannelIn(std::string_view system) {
  for (::fulmar::wire::Reader in(system); in.Next();) {
    if (in.field() == kChannelField) return in.bytes();
  }
  return {};
}
inline std::string_view ChannelOf(const MessageView& message) {
  return message.type == kLiteMessage && message.group_hash != 0 ? ChannelIn(message.system) : std::string_view();
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_MESSAGE_CHANNEL_H_
