#ifndef FULMAR_GATEWAY_GATEWAY_HANDLER_H_
#define FULMAR_GATEWAY_GATEWAY_HANDLER_H_

#include <string_view>

#include "services/common/grpc/grpc_server.h"
#include "services/common/system/clock.h"
#include "services/gateway/passed_call_handler.h"
#include "services/gateway/passed_session_handler.h"
#include "services/gateway/shards_client.h"
#include "services/v2/messaging_service_handler.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar::gateway {

// The MessagingService without its routes, for clients that ask a registry for it: each call is passed on to the shard that it names, as the bytes that
// came, with the client's own metadata, and so is the answer. While a shard has no leader its calls wait for one; that none came is told in the
// protocol's words, in time for the client's deadline: PROXY_TIMEOUT, HA_NOT_AVAILABLE.
// Borrows: everything given; all outlive it, and it outlives the server's Shutdown(). Threads: the server's loops, unless said otherwise.
class GatewayHandler final : public v2edge::MessagingService {
 public:
  using Options = PassedCallOptions;
  // The service is added to `server` here.
  GatewayHandler(Options options, const common::PerLoop<ShardsClient>& shards, common::GrpcServer& server, common::Clock& clock, v2edge::RpcMetrics& metrics);

  // Before the server's Shutdown(): ends the telemetry streams, answers parked receives as empty, and refuses what waits for a leader. Any thread.
  void Stop();

 private:
  void Pass(common::ServerCall& call, const PassedMethod& method, std::string_view request);
  void PassTelemetry(common::ServerCall* call);

  common::GrpcServer& server_;
  PassedLoad load_;
  common::PerLoop<PassedCalls> calls_;
  common::PerLoop<PassedSessions> sessions_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_GATEWAY_HANDLER_H_
