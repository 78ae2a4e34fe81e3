#ifndef FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_
#define FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "services/broker/state/message_record.h"

namespace fulmar::broker {

// The user property that says how often a message has failed in a group whose members share the queues. Classic clients
// have a field of their own for it.
inline constexpr std::string_view kRetriesProperty = "RECONSUME_TIME";
// 0: never, or the property is not there.
int32_t RetriesOf(const MessageView& message);

// How a group came by a message. Copies in its retry topic and its dead letters carry this with them.
struct MessageSource {
  std::string_view topic;  // that the group read it from; empty: not known
  int64_t since_ms = 0;    // wall clock: when its time to live began; 0: when the copy enters its queue
  int32_t failures = 0;
  uint32_t topic_id = 0;  // of a retry: tells its topic from a later one with that name; 0: not known
  int32_t queue = 0;      // in that topic; 0 also if it is not known
  // Of a retry: its group, and SubscriptionTable::GenerationOf() when it was stored. 0: not known.
  std::string_view group = {};
  uint64_t generation = 0;
  uint64_t passed_call = 0;  // for EncodeCopy(): the send-back that stores the copy (passed_call.h); 0: none
};
// Of a retry or a dead letter of `group`. Views into the copy.
MessageSource SourceOfCopy(const MessageView& copy, std::string_view group);
// Of any message that came into `queue` of `topic` at `entered_ms`. Views into the arguments.
MessageSource SourceOf(const MessageView& message, std::string_view topic, int64_t entered_ms, int32_t queue = 0);

// The record of a retry or a dead letter.
std::string EncodeCopy(MessageView message, const MessageSource& source);
// The record of a retry as its consumer first saw it in `topic`, without what EncodeCopy() has added.
std::string EncodeAsOriginal(MessageView retry, std::string_view topic);

// MessageView::user with another value for `key`; an empty value removes it.
std::string WithUserProperty(std::string_view user, std::string_view key, std::string_view value);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_MESSAGE_RETRIES_H_
