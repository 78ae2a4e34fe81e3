#ifndef FULMAR_BROKER_PARTS_INSPECTION_H_
#define FULMAR_BROKER_PARTS_INSPECTION_H_

#include <string>

#include "absl/status/status.h"
#include "services/broker/api/inspector.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/rules.h"

namespace fulmar::broker {

// Both functions run on the thread of a shard that serves.

// Calls `look` at once, with an inspector that is valid until `look` returns.
void LookInto(ShardContext& context, ShardRules& rules, Done<Inspector*> look);

// Counts the messages that a reset would repeat and skip, and returns what ResetOffset::check says to that.
absl::Status CheckReset(ShardContext& context, ShardRules& rules, const std::string& group, const std::string& topic,
                        const ResetOffset& reset);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_INSPECTION_H_
