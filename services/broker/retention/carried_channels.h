#ifndef FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
#define FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_

#include <cstddef>
#include <string>

#include "services/broker/base/channel_writes.h"

namespace fulmar::broker {

// Writes again the rows of channels that lie below `end` and are still needed.
//
// A position lies in the log behind the messages that it speaks of. So it is needed only where those were carried.
// All that an idle channel leaves behind is its counter. That is carried for as long as the topic exists, because a
// reader that has kept an offset would skip messages if the channel began at 0 again. IdleCounters is their bound.
// Borrows: the context and the writes.
class CarriedChannels {
 public:
  CarriedChannels(ShardContext& context, ChannelWrites& writes, LogPosition end);

  // One slice. Returns how many rows it has written.
  size_t CarrySome();
  bool is_done() const { return is_done_; }

 private:
  bool MayBeNeeded(const ChannelKey& key) const;
  bool IsNeeded(const ChannelKey& key, const ChannelRow& row) const;
  const Queue* QueueOf(const ChannelKey& key) const;

  ShardContext& context_;
  ChannelWrites& writes_;
  const LogPosition end_;
  std::string from_;
  IdleCounters::ByTopic counter_bytes_;
  bool is_done_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
