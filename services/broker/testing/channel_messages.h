#ifndef FULMAR_BROKER_TESTING_CHANNEL_MESSAGES_H_
#define FULMAR_BROKER_TESTING_CHANNEL_MESSAGES_H_

#include <string>
#include <string_view>

#include "services/broker/api/shard.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {

// A message of a lite topic, as an edge would make it.
inline NewMessage MessageOfChannel(std::string_view channel, std::string_view body) {
  std::string system;
  ::fulmar::wire::Writer(system).Bytes(kChannelField, channel);
  const std::string id(body.substr(0, 30));
  const MessageView view{
      .type = kLiteMessage, .message_id = id, .system = system, .body = body, .group_hash = MessageGroupHash(channel)};
  return {.record = EncodeMessageRecord(view), .message_id = id, .group_hash = view.group_hash};
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_CHANNEL_MESSAGES_H_
