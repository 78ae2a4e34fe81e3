#ifndef FULMAR_BROKER_SETTLE_REDRIVEN_MESSAGE_H_
#define FULMAR_BROKER_SETTLE_REDRIVEN_MESSAGE_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "services/broker/api/shard.h"
#include "services/broker/state/message_record.h"
#include "services/index/definitions.h"

// From a dead letter to the message that it was.
namespace fulmar::broker {

// The topic that it came from; empty: it does not say.
std::string_view OriginOfLetter(const MessageView& letter);
// How often it was sent again before.
int32_t RedrivesOf(const MessageView& letter);
// MessageView::user of the copy that is sent again.
std::string WithOneMoreRedrive(const MessageView& letter);

// Sends the stored message to `target`, into the queue that it had, without what the server, the mirror and the archive
// have added. It is visible at once, unless its delivery time is after `now`. Other values of `unique` pass a dedup
// window.
SendCommand RedriveOf(MessageView letter, const index::TopicDefinition& target, uint64_t unique, absl::Time now);

// The record of a delayed message that says when it is due, which that of a classic producer does not.
std::string WithDeliveryTime(MessageView message, int64_t due_ms);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_REDRIVEN_MESSAGE_H_
