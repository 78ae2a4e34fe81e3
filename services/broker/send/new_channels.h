#ifndef FULMAR_BROKER_SEND_NEW_CHANNELS_H_
#define FULMAR_BROKER_SEND_NEW_CHANNELS_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/send/placement.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {

// Refuses a send that would begin a channel while the counters of idle channels take more than an eighth of the log's
// size limit. The channels of the messages that are still stored can add about a third to that, so the rest of the log
// stays free for messages. Without a size limit, the counters are bounded by the disk, like all that is stored.
// `command` has passed CheckPlaces(). Errors: PreconditionFailed.
inline absl::Status CheckNewChannels(ShardContext& context, const Topic& topic, const SendCommand& command) {
  const uint64_t limit = context.options.retention_bytes;
  if (!topic.definition.numbers_channels || limit == 0) return absl::OkStatus();
  const uint64_t bytes = context.idle_counters.Bytes(
      [&](uint32_t topic_id) { return context.state.FindStoredTopic(topic_id) != nullptr; });
  if (bytes <= limit / 8) return absl::OkStatus();
  for (const NewMessage& message : command.messages) {
    const absl::StatusOr<MessageView> view = ParseMessageRecord(message.record);
    if (!view.ok()) return view.status();
    const std::string_view channel = ChannelOf(*view);
    const index::QueueId queue{topic.definition.topic_id, QueueOf(topic, command, message).value_or(0)};
    if (context.state.channels().NextNumber({queue, message.group_hash}, channel).value_or(0) > 0) continue;
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "new_channels_refused",
                     {{"shard", context.options.name}, {"topic", topic.definition.name}, {"counter_bytes", bytes}});
    return errors::PreconditionFailed(
        absl::StrCat("topic '", topic.definition.name, "' cannot begin the new channel '", channel,
                     "': the counters of idle channels take ", bytes, " bytes on shard '", context.options.name,
                     "', which is more than an eighth of broker.retention.bytes (", limit,
                     "). Raise that setting, or delete and purge a lite topic that you no longer need"));
  }
  return absl::OkStatus();
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEND_NEW_CHANNELS_H_
