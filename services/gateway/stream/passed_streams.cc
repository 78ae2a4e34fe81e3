#include "services/gateway/stream/passed_streams.h"

#include <functional>

namespace fulmar::gateway {

broker::StreamHandler::Sessions PassedStreams(StreamGateway& gateway) {
  gateway.shards.OnNewLeader([&gateway](const ShardsClient::Leader& /*leader*/) {
    // A session that ends removes itself.
    for (auto it = gateway.sessions.begin(); it != gateway.sessions.end();) it++->second->Look();
  });
  return {.publish = std::bind_front(MakePassedPublish, std::ref(gateway)),
          .consume = std::bind_front(MakePassedConsume, std::ref(gateway))};
}

}  // namespace fulmar::gateway
