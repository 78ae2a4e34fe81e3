#include "services/client/producer/balancers.h"

#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "services/client/base/chance.h"

namespace fulmar::client {
namespace {

using Shards = std::span<const ShardLoad>;

struct ByLoad {
  size_t operator()(const Message&, Shards shards) const { return choose(shards); }
  std::function<size_t(Shards)> choose;
};

// Each of several equals has the same chance.
template <class Cost>
size_t Cheapest(Shards shards, Cost cost_of) {
  size_t best = 0, equals = 1;
  auto least = cost_of(shards[0]);
  for (size_t i = 1; i < shards.size(); ++i) {
    const auto cost = cost_of(shards[i]);
    if (cost > least) continue;
    equals = cost < least ? 1 : equals + 1;
    least = cost;
    if (internal::Random() % equals == 0) best = i;
  }
  return best;
}

}  // namespace

bool internal::ReadsMessages(const Balancer& balancer) { return balancer.target<ByLoad>() == nullptr; }

// The first turn is drawn, or programs that send one message would all choose the same shard.
Balancer RoundRobin() {
  return ByLoad{[turn = std::optional<uint64_t>()](Shards shards) mutable -> size_t {
    turn = turn ? *turn + 1 : internal::Random() % shards.size();
    return *turn % shards.size();
  }};
}

Balancer WeightedRandom(std::map<std::string, unsigned> weights) {
  std::map<std::string, unsigned, std::less<>> by_name(weights.begin(), weights.end());
  return ByLoad{[by_name = std::move(by_name)](Shards shards) {
    size_t chosen = internal::Random() % shards.size();
    uint64_t sum = 0;
    for (size_t i = 0; i < shards.size(); ++i) {
      const auto found = by_name.find(shards[i].name);
      const unsigned weight = found == by_name.end() ? 1 : found->second;
      sum += weight;
      if (weight > 0 && internal::Random() % sum < weight) chosen = i;
    }
    return chosen;
  }};
}

Balancer LeastActive() {
  return ByLoad{[](Shards shards) { return Cheapest(shards, [](const ShardLoad& shard) { return shard.active; }); }};
}

Balancer ShortestResponse() {
  return ByLoad{[](Shards shards) {
    return Cheapest(shards, [](const ShardLoad& shard) {
      const auto time = static_cast<uint64_t>(shard.response_time.count());
      const bool is_being_measured = time == 0 && shard.active > 0;
      const uint64_t expected = is_being_measured ? std::numeric_limits<uint64_t>::max() : time * (shard.active + 1);
      return std::pair(expected, shard.active);
    });
  }};
}

Balancer ConsistentHash(std::function<std::string(const Message&)> key_of) {
  if (!key_of) key_of = [](const Message& message) { return message.keys.empty() ? message.id : message.keys[0]; };
  return [key_of = std::move(key_of)](const Message& message, Shards shards) {
    const std::string key = key_of(message);
    return Cheapest(shards, [&key](const ShardLoad& shard) { return ~internal::Score(key, shard.name); });
  };
}

}  // namespace fulmar::client
