#ifndef FULMAR_BROKER_PLACEMENT_H_
#define FULMAR_BROKER_PLACEMENT_H_

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/channels/message_channel.h"

// Which messages a topic takes, and into which queue each goes.
namespace fulmar::broker {

// The protocol's numbers for SendCommand::type.
namespace sent_as {
inline constexpr uint8_t kNormal = 1, kFifo = 2, kDelay = 3, kTransaction = 4, kLite = kLiteMessage, kPriority = 6;
}  // namespace sent_as

// Of the protocol's SystemProperties. The last value of a field counts.
inline constexpr uint32_t kTypeField = 6, kMessageGroupField = 17;

// The type of a topic binds gRPC producers only, as in RocketMQ. Channels and priorities need their type for all.
// Errors: MessagePropertyConflict, IllegalMessageGroup, IllegalLiteTopic, BadRequest (no such queue).
absl::Status CheckPlaces(const Topic& topic, const SendCommand& command, const ShardOptions& options);

// Whether the messages must go to the shard that has the topic's message groups.
bool NeedsHomeShard(const Topic& topic, const SendCommand& command);

// By the message's priority in a topic of that type, else by its message group, else the one that its producer chose.
// Nothing: any queue will do. `command` has passed CheckPlaces().
std::optional<int32_t> QueueOf(const Topic& topic, const SendCommand& command, const NewMessage& message);

// A classic producer keeps an order by choosing a queue. This gives its message the message group "queue-N", so that
// consumers which know no queues keep that order, too.
void JoinGroupOfQueue(NewMessage& message, int32_t queue);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PLACEMENT_H_
