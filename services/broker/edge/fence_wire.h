#ifndef FULMAR_BROKER_EDGE_FENCE_WIRE_H_
#define FULMAR_BROKER_EDGE_FENCE_WIRE_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "services/broker/api/shard.h"
#include "services/common/base/errors.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::broker {

// The field in which a SendMessageRequest of the official protocol may have a fulmar.stream.v1.Fence.
inline constexpr uint32_t kFenceOfOfficialSend = 1000;

// `bytes`: of a fulmar.stream.v1.Fence; empty: the send has none. Errors: BadRequest.
inline absl::Status ReadFence(std::string_view bytes, SendCommand& send) {
  if (bytes.empty()) return absl::OkStatus();
  SendFence& fence = send.fence.emplace();
  ::fulmar::wire::Reader in(bytes);
  while (in.Next()) {
    if (!in.Is(::fulmar::wire::WireType::kVarint)) continue;
    if (in.field() == 1) fence.producer = in.varint();
    if (in.field() == 2) fence.generation = in.varint();
    if (in.field() == 3) fence.epoch = in.varint();
  }
  return in.ok() ? absl::OkStatus() : errors::BadRequest("the bytes of the fence are no Fence");
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_FENCE_WIRE_H_
