#ifndef FULMAR_MIRROR_LEFTOVERS_H_
#define FULMAR_MIRROR_LEFTOVERS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/mirror/broker_facts.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {

class RocketMqSource;

// What only RocketMQ has, outside of the queues that the mirror copies: counts above 0, by the name of their kind.
using Leftovers = std::map<std::string, int64_t>;

struct LeftoverKind {
  std::string_view name, text;
  bool lasts = false;  // it does not end by waiting, or by moving clients
};
inline constexpr LeftoverKind kLeftoverKinds[] = {
    {"delayed", "messages and retries wait for their delay level"},
    {"timers", "messages wait for their delivery time"},
    {"undecided", "transactions are undecided"},
    {"held", "messages or more are held by gRPC or POP consumers, and come back after their invisible time"},
    {"popRecords", "records of deliveries to gRPC or POP consumers are not settled yet"},
    {"producerGroups", "producer groups are connected (counted at each broker)"},
    {"consumerGroups", "consumer groups are connected (counted at each broker)"},
    {"notCopied", "messages are in topics that this mirror does not copy", true},
    {"givenUp", "transactions were given up, and lie in TRANS_CHECK_MAX_TIME_TOPIC", true},
    {"uncounted", "RocksDB stores of timers, transactions or POP deliveries cannot be counted", true},
};

// Adds those of one broker, whose `facts` were read just before.
absl::Status CountLeftovers(RocketMqSource& source, const std::string& broker, const BrokerContents& contents,
                            const BrokerFacts& facts, const Plan& plan, int64_t now_ms, Leftovers& sum);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_LEFTOVERS_H_
