#include "services/gateway/gateway_handler.h"

#include <memory>
#include <string_view>

#include "services/gateway/call_target.h"
#include "services/gateway/passed_receive_handler.h"
#include "services/gateway/passed_stream_handler.h"
#include "services/gateway/passed_unary_handler.h"

namespace fulmar::gateway {

GatewayHandler::GatewayHandler(Options options, ShardsClient& shards, common::GrpcServer& server, common::Clock& clock, v2edge::RpcMetrics& metrics)
    : server_(server),
      calls_{.options = options,
             .loop = server.data_plane(),
             .clock = clock,
             .shards = shards,
             .metrics = metrics,
             .waited = metrics.all().AddCounter("fulmar_gateway_waited_calls_total", "Calls that had to wait because their shard had no leader"),
             .repeated = metrics.all().AddCounter("fulmar_gateway_repeated_calls_total", "Times that a call was sent again, to the same leader or a new one")},
      sessions_{.loop = server.data_plane(), .shards = shards} {
  for (const PassedMethod& method : kPassedMethods) {
    AddRaw(method.name, [this, &method](common::ServerCall& call, std::string_view request) {
      Pass(call, method, request);
    });
  }
  AddBidi("Telemetry", &GatewayHandler::PassTelemetry);
  server.AddService(*this);
  shards.OnNewLeader([this](const ShardsClient::Leader& leader) {
    calls_.OnNewLeader(leader);
    sessions_.OnNewLeader(leader);
  });
}

void GatewayHandler::Pass(common::ServerCall& call, const PassedMethod& method, std::string_view request) {
  if (method.name == std::string_view("NotifyClientTermination")) sessions_.OnTermination(call.context(), request);
  std::shared_ptr<PassedCall> passed;
  if (method.answer != Answer::kInParts) passed = std::make_shared<PassedUnary>(call, calls_, method);
  else if (method.name == std::string_view("ReceiveMessage") && PassedReceive::IsFor(request)) passed = std::make_shared<PassedReceive>(call, calls_, method);
  else passed = std::make_shared<PassedStream>(call, calls_, method);
  passed->Begin();
}

void GatewayHandler::Stop() {
  server_.data_plane().Post([this] {
    sessions_.Stop();
    calls_.Stop();
  });
}

void GatewayHandler::PassTelemetry(common::ServerCall* call) { PassedSession::Begin(*call, sessions_); }

}  // namespace fulmar::gateway
