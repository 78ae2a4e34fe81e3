#include "services/gateway/stream/passed_streams.h"

namespace fulmar::gateway {

broker::StreamHandler::Sessions PassedStreams(const common::PerLoop<StreamGateway>& gateways) {
  gateways.ForEach([](StreamGateway& gateway) {
    gateway.shards.OnNewLeader([&gateway](const ShardsClient::Leader& /*leader*/) {
      // A session that ends removes itself.
      for (auto it = gateway.sessions.begin(); it != gateway.sessions.end();) it++->second->Look();
    });
  });
  const auto by = [&gateways](auto* make) {
    return [&gateways, make](broker::StreamLine& line, const common::CallContext& context) {
      return make(gateways.here(), line, context);
    };
  };
  return {.publish = by(MakePassedPublish), .consume = by(MakePassedConsume)};
}

}  // namespace fulmar::gateway
