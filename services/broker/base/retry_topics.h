#ifndef FULMAR_BROKER_BASE_RETRY_TOPICS_H_
#define FULMAR_BROKER_BASE_RETRY_TOPICS_H_

#include <cstdint>
#include <string_view>

#include "services/broker/base/shard_context.h"

// A group's topic %RETRY%<group> holds copies of messages that the group is to get again.
namespace fulmar::broker {

// Null: this shard has none.
Topic* FindRetryTopic(ShardContext& context, std::string_view group);

// Copies that wait for their time, and are in no queue yet; 0 for all other topics. With thousands of delayed messages,
// the first answers after a restart can be too low: the rest is counted between other tasks.
int64_t RetriesNotDue(ShardContext& context, const Topic& topic);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_RETRY_TOPICS_H_
