#ifndef FULMAR_CLIENT_TESTING_SAME_MESSAGE_H_
#define FULMAR_CLIENT_TESTING_SAME_MESSAGE_H_

#include <tuple>

#include "fulmar/client/message.h"

namespace fulmar::client::internal {

// For comparisons: all fields but topic and receipt.
inline auto SentFields(const Message& m) {
  return std::tie(m.body, m.tag, m.keys, m.properties, m.message_group, m.deliver_at, m.priority, m.ttl,
                  m.trace_context, m.id, m.channel);
}
inline auto AllFields(const ReceivedMessage& m) {
  return std::tuple_cat(SentFields(m), std::tie(m.attempt, m.queue, m.offset, m.sent_at, m.stored_at, m.sender_host,
                                                m.dead_letter_of, m.compressed, m.ledger_token));
}

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_TESTING_SAME_MESSAGE_H_
