#ifndef FULMAR_BROKER_GROUPS_BUSIEST_KEYS_H_
#define FULMAR_BROKER_GROUPS_BUSIEST_KEYS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "services/broker/api/key_backlog.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

inline constexpr size_t kMostKeysOfTopic = 10;
// Of the messages that the group has not looked at yet, only so many are counted. The counts are too low beyond that.
inline constexpr int64_t kMostUnseenCounted = 1 << 20;

// Finds the keys with the most unfinished messages in each topic of a fair group, the largest first. Queues know only
// hashes, so each name costs the read of one message. A key whose message cannot be read is left out.
// `done` runs on the shard, after some slices and reads. It gets no error.
void FindBusiestKeys(ShardContext& context, Consumers& consumers, const std::string& group,
                     Done<std::vector<KeyBacklog>> done);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_BUSIEST_KEYS_H_
