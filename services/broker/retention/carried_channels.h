#ifndef FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
#define FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_

#include <string>

#include "services/broker/base/channel_writes.h"

namespace fulmar::broker {

// Writes again some of the rows of channels that lie below `end` and are still needed. `from` begins as "", and says
// where the next call goes on. Returns how many it has written, and resets `from` at the end.
//
// A position lies in the log behind the messages that it speaks of. So it is needed only where those were carried, and
// an idle channel leaves nothing behind once its messages are gone.
size_t CarrySomeChannelRows(ShardState& state, ChannelWrites& writes, LogPosition end,
                            std::optional<std::string>& from);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_CARRIED_CHANNELS_H_
