#ifndef FULMAR_BROKER_GROUPS_CHANNEL_START_H_
#define FULMAR_BROKER_GROUPS_CHANNEL_START_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "services/broker/api/channel_calls.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Errors: IllegalOffset.
absl::Status CheckChannelStart(const ChannelStart& start);
// The offset from which the channel's messages are to come. `start` is checked, and not kPosition.
// Errors: those of the index.
absl::StatusOr<int64_t> OffsetOfStart(const ShardContext& context, const Topic& topic, const Queue& queue,
                                      uint64_t channel, const ChannelStart& start);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_CHANNEL_START_H_
