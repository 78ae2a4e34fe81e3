#ifndef FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "services/broker/api/traffic.h"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

struct DiskSpace {
  uint64_t total_bytes = 0, free_bytes = 0;
};

// What the process knows about itself, and its shard does not.
struct BrokerFacts {
  std::string version;
  std::map<std::string, std::string> settings;  // under RocketMQ's names
  std::function<DiskSpace()> disk;              // of the log; must not wait
};

// The state, rates and settings of a shard: GET_BROKER_RUNTIME_INFO, VIEW_BROKER_STATS_DATA, GET_BROKER_CONFIG.
// Borrows: the traffic.
void AddAdminBrokerCalls(Calls& calls, const broker::Traffic& traffic, BrokerFacts facts);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_
