#ifndef FULMAR_BROKER_API_DELIVERED_HANDLE_H_
#define FULMAR_BROKER_API_DELIVERED_HANDLE_H_

#include <string_view>

#include "services/broker/api/shard.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/state/receipt_handle.h"

namespace fulmar::broker {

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
                       .instance = source->instance},
                      source->key, source->group, source->topic, room);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_DELIVERED_HANDLE_H_
