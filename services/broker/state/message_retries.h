#ifndef FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_
#define FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_

#include <cstdint>
#include <string_view>

#include "services/broker/state/message_record.h"

namespace fulmar::broker {

// The user property that says how often a message has failed in a group whose members share the queues. Classic clients
// have a field of their own for it.
inline constexpr std::string_view kRetriesProperty = "RECONSUME_TIME";
// 0: never, or the property is not there.
int32_t RetriesOf(const MessageView& message);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_
