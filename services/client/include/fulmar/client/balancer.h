#ifndef FULMAR_CLIENT_BALANCER_H_
#define FULMAR_CLIENT_BALANCER_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "fulmar/client/message.h"

namespace fulmar::client {

// What one producer knows of a shard, for one topic.
struct ShardLoad {
  std::string_view name{};                    // valid during the call
  size_t active = 0;                          // messages that wait for this shard or for its answer
  std::chrono::microseconds response_time{};  // a moving average; 0 if it has stored nothing in the last 10 s
};

// Chooses the shard for one attempt to send a message without a message group, and returns its index in `shards`.
// There are at least two, sorted by name; those that have just failed are left out.
//
// Each topic gets its own copy of the function, which only the producer's network thread calls. So it can keep state
// without a lock, but must not block. If it throws or returns no valid index, the send fails with kInvalidArgument.
using Balancer = std::function<size_t(const Message& message, std::span<const ShardLoad> shards)>;

// The shards take turns.
Balancer RoundRobin();
// By chance, in proportion to the weights. Shards that are not named have the weight 1. A shard with 0 gets messages
// only when no other is left.
Balancer WeightedRandom(std::map<std::string, unsigned> weights = {});
// The shard with the fewest active messages.
Balancer LeastActive();
// The shard with the least response_time * (active + 1). One without a response time gets one message to measure it.
Balancer ShortestResponse();
// Equal keys go to the same shard, from every producer. When a shard comes or goes, only its own keys move.
// Without `key_of`, the key is the message's first one, or else its id.
Balancer ConsistentHash(std::function<std::string(const Message&)> key_of = {});

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_BALANCER_H_
