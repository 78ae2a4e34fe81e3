#ifndef FULMAR_BROKER_API_DELIVERED_HANDLE_H_
#define FULMAR_BROKER_API_DELIVERED_HANDLE_H_

#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>

#include "services/broker/api/shard.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/state/message_parts.h"
#include "services/broker/state/receipt_handle.h"

namespace fulmar::broker {

// Returns what a handle of these messages says about their store times. There is at least one.
inline StoreSpan StoreSpanOf(std::span<const Delivered> messages) {
  StoreSpan span{.first_ms = INT64_MAX, .last_ms = INT64_MIN};
  for (const Delivered& message : messages) {
    const int64_t ms = StoreTimeOfRecord(message.record.view());
    span = {std::min(span.first_ms, ms), std::max(span.last_ms, ms)};
  }
  return span;
}

// The receipt handle of a message: made in `room` if its answer has a `source`, else the one that it carries.
inline std::string_view ReceiptHandleOf(const Delivered& message, const HandleSource* source, HandleText& room) {
  if (source == nullptr) return message.receipt_handle;
  return EncodeHandle({.shard = source->shard,
                       .topic_id = source->topic_id,
                       .queue = message.queue,
                       .offset = message.offset,
                       .attempt = message.attempt,
                       .term = source->term,
                       .serial = message.serial,
                       .instance = source->instance,
                       .stored = StoreSpanOf({&message, 1})},
                      source->key, source->group, source->topic, room);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_DELIVERED_HANDLE_H_
