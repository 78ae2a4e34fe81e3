#ifndef FULMAR_BROKER_STREAM_CONSUME_COMMANDS_H_
#define FULMAR_BROKER_STREAM_CONSUME_COMMANDS_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "services/broker/api/shard.h"
#include "services/broker/filter/filter_cache.h"
#include "services/v2/call_info.h"

// From the requests of a Consume stream to the commands of a shard.
namespace fulmar::broker {

uint32_t WindowOf(const stream::v1::Subscribe& request);

// The receive that the stream repeats, without `stream` and `wait`. Checks names, rights and the filter.
absl::StatusOr<ReceiveCommand> ToStreamReceive(const stream::v1::Subscribe& request, const v2edge::CallInfo& call,
                                               FilterCache& filters);

StreamRef StreamOf(const ReceiveCommand& receive);

// Errors: BadRequest.
absl::StatusOr<SettleCommand> ToSettleCommand(const stream::v1::Settle& request, const ReceiveCommand& receive);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_CONSUME_COMMANDS_H_
