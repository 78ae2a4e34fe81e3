#ifndef FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_

#include <cstdint>
#include <functional>
#include <string>

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// Messages that a shard has stored and delivered since this process began.
struct Throughput {
  uint64_t in = 0, out = 0;
};

// GET_BROKER_RUNTIME_INFO: the state of a shard, for mqadmin's clusterList and brokerStatus. `version`: of this server.
void AddAdminBrokerCalls(Calls& calls, std::string version, std::function<Throughput()> throughput);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_BROKER_CALLS_H_
