#include "services/gateway/gateway_handler.h"

#include <memory>
#include <string_view>

#include "services/gateway/call_target.h"
#include "services/gateway/passed_receive_handler.h"
#include "services/gateway/passed_stream_handler.h"
#include "services/gateway/passed_unary_handler.h"

namespace fulmar::gateway {

GatewayHandler::GatewayHandler(Options options, const common::PerLoop<ShardsClient>& shards, common::GrpcServer& server, common::Clock& clock,
                               v2edge::RpcMetrics& metrics)
    : MessagingService(&metrics),
      server_(server),
      calls_(server.loops(),
             [&](common::EventLoop& loop) {
               return PassedCalls{
                   .options = options,
                   .loop = loop,
                   .clock = clock,
                   .shards = shards.of(loop),
                   .metrics = metrics,
                   .waited = metrics.all().AddCounter("fulmar_gateway_waited_calls_total", "Calls that had to wait because their shard had no leader"),
                   .repeated = metrics.all().AddCounter("fulmar_gateway_repeated_calls_total", "Times that a call was sent again, to the same leader or a new one"),
                   .load = load_};
             }),
      sessions_(server.loops(), [&](common::EventLoop& loop) { return PassedSessions{.loop = loop, .shards = shards.of(loop)}; }) {
  for (const PassedMethod& method : kPassedMethods) {
    AddRaw(method.name, [this, &method](common::ServerCall& call, std::string_view request) {
      Pass(call, method, request);
    });
  }
  AddBidi("Telemetry", &GatewayHandler::PassTelemetry);
  server.AddService(*this);
  shards.ForEach([this](ShardsClient& of_loop) {
    of_loop.OnNewLeader([this](const ShardsClient::Leader& leader) {
      calls_.here().OnNewLeader(leader);
      sessions_.here().OnNewLeader(leader);
    });
  });
}

void GatewayHandler::Pass(common::ServerCall& call, const PassedMethod& method, std::string_view request) {
  if (method.name == std::string_view("NotifyClientTermination")) sessions_.here().OnTermination(call.context(), request);
  PassedCalls& calls = calls_.here();
  std::shared_ptr<PassedCall> passed;
  if (method.answer != Answer::kInParts) passed = std::make_shared<PassedUnary>(call, calls, method);
  else if (method.name == std::string_view("ReceiveMessage") && PassedReceive::IsFor(request)) passed = std::make_shared<PassedReceive>(call, calls, method);
  else passed = std::make_shared<PassedStream>(call, calls, method);
  passed->Begin();
}

void GatewayHandler::Stop() {
  server_.loops().PostToEach([this] {
    sessions_.here().Stop();
    calls_.here().Stop();
  });
}

void GatewayHandler::PassTelemetry(common::ServerCall* call) { PassedSession::Begin(*call, sessions_.here()); }

}  // namespace fulmar::gateway
