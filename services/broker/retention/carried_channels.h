#ifndef FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
#define FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "services/broker/base/channel_writes.h"

namespace fulmar::broker {

// Writes again the rows of channels that lie below `end` and are still needed.
//
// A position lies in the log behind the messages that it speaks of. So it is needed only where those were carried.
// All that an idle channel leaves behind is its counter. Counters may take an eighth of what is removed, because a
// log that is at its limit would otherwise copy more and more of them round and round. A first walk therefore adds
// them up, and gives that room to those that have been idle for the shortest time.
// Borrows: the context and the writes.
class CarriedChannels {
 public:
  CarriedChannels(ShardContext& context, ChannelWrites& writes, LogPosition end);

  // One slice. Returns how many rows it has written.
  size_t CarrySome();
  bool is_done() const { return is_done_; }

 private:
  bool MayBeNeeded(const ChannelKey& key) const;
  bool IsNeeded(const ChannelKey& key, ChannelRow& row);
  bool Walk(absl::FunctionRef<bool(const ChannelKey&)> matters, absl::FunctionRef<void(ChannelRow)> visit);
  void MeasureSome();
  const Queue* QueueOf(const ChannelKey& key) const;

  ShardContext& context_;
  ChannelWrites& writes_;
  const LogPosition end_;
  std::string from_;
  // By the number of their copies: at first the bytes of the counters, and then those for which there is no room.
  std::array<int64_t, UINT8_MAX + 1> bytes_of_counters_{};
  bool is_measured_ = false, is_done_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
