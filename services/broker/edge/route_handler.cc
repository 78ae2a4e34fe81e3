#include "services/broker/edge/route_handler.h"

#include <algorithm>
#include <utility>

#include "services/broker/edge/call_names_convert.h"
#include "services/broker/edge/route_convert.h"
#include "services/broker/edge/unary_reply_handler.h"
#include "services/broker/edge/with_user.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::broker {

namespace {

constexpr absl::Duration kPatience = absl::Seconds(5);
constexpr absl::Duration kMargin = absl::Milliseconds(500);  // of the client's time, for the answer
constexpr absl::Duration kPause = absl::Milliseconds(200);
// Python's client asks first, and then says what to do with the answer. On a busy machine it drops one that is faster than that.
constexpr absl::Duration kPythonGetsReady = absl::Milliseconds(50);

registry::Habits HabitsOf(const v2edge::CallInfo& call) {
  return {.keeps_addresses = call.language == "HTTP",  // so Node.js calls itself
          .avoids_failures = call.language == "JAVA" || call.language == "DOTNET"};
}

index::MayCreate MayCreateIn(const common::CallContext& context) {
  return context.Header(kNoCreationHeader).empty() ? MayCreateOf(context.caller()) : index::MayCreate::kNo;
}

// How the client reaches this server. Clients use several IP addresses as one place: when a connection breaks, they go to the next one. Of several names, as Go
// takes them, they would use any at any time, so those that are gone, too. Then it is the one that the client has just come by.
std::vector<registry::Endpoint> AccessPointOf(const pb::Endpoints& asked, const common::CallContext& context) {
  std::vector<registry::Endpoint> addresses = FromProto(asked);
  if (asked.scheme() != pb::DOMAIN_NAME || addresses.size() < 2) return addresses;
  const std::string_view used = context.Header(":authority");
  for (const registry::Endpoint& address : addresses)
    if (registry::ToString(address) == used) return {address};
  return {addresses.front()};
}

}  // namespace

using v2edge::CallInfo;
using v2edge::CallInfoOf;

RouteHandler::RouteHandler(registry::RouteSource& routes, common::GrpcServer& server, common::Clock& clock, v2edge::RpcMetrics& metrics, OnQuery on_query)
    : MessagingService(&metrics), routes_(routes), server_(server), clock_(clock), metrics_(metrics), on_query_(std::move(on_query)) {
  AddUnary("QueryRoute", &RouteHandler::QueryRoute);
  AddUnary("QueryAssignment", &RouteHandler::QueryAssignment);
  server.AddService(*this);
}

void RouteHandler::QueryRoute(common::UnaryCall* unary, const pb::QueryRouteRequest* request, pb::QueryRouteResponse* response) {
  auto reply = UnaryReply(unary, response, metrics_.Of("QueryRoute"), clock_, server_.loops().here());
  const CallInfo call = CallInfoOf(unary->context());
  registry::RouteQuery query{.topic = WholeName(request->topic(), call), .requested = AccessPointOf(request->endpoints(), unary->context()), .habits = HabitsOf(call)};
  query.may_create = MayCreateIn(unary->context());
  absl::Status status = CheckClient(call);
  if (status.ok()) status = index::CheckTopicName(query.topic);
  if (status.ok()) status = call.caller.CheckRoute(query.topic);
  reply.CountRefusalIn(metrics_, query.topic, "");
  if (!status.ok()) return reply.End(status);
  if (on_query_) on_query_(call, query.topic);
  auto find = [this, query = std::move(query), until = clock_.Steady() + std::min(kPatience, call.remaining - kMargin), reply, topic = request->topic()]() mutable {
    FindRoute(std::move(query), until, [reply, topic = std::move(topic)](absl::StatusOr<registry::Route> route) {
      if (route.ok()) FillRoute(*route, topic, &*reply);
      reply.EndOnLoop(route.status());
    });
  };
  if (call.language != "PYTHON") return find();
  server_.loops().here().After(kPythonGetsReady, std::move(find));
}

void RouteHandler::FindRoute(registry::RouteQuery query, absl::Duration until, RouteDone done) {
  routes_.QueryRoute(query, [this, query, until, done = std::move(done)](absl::StatusOr<registry::Route> route) mutable {
    if (!absl::IsUnavailable(route.status()) || clock_.Steady() + kPause > until) return std::move(done)(std::move(route));
    server_.data_plane().After(kPause, [this, query = std::move(query), until, done = std::move(done)]() mutable { FindRoute(std::move(query), until, std::move(done)); });
  });
}

void RouteHandler::QueryAssignment(common::UnaryCall* unary, const pb::QueryAssignmentRequest* request,
                                   pb::QueryAssignmentResponse* response) {
  auto reply = UnaryReply(unary, response, metrics_.Of("QueryAssignment"), clock_, server_.loops().here());
  const CallInfo call = CallInfoOf(unary->context());
  registry::AssignmentQuery query{
      .topic = WholeName(request->topic(), call), .group = WholeName(request->group(), call), .requested = AccessPointOf(request->endpoints(), unary->context()), .habits = HabitsOf(call)};
  query.may_create = MayCreateIn(unary->context());
  reply.CountRefusalIn(metrics_, query.topic, query.group);
  if (const absl::Status status = CheckConsumer(call, query.topic, query.group); !status.ok()) return reply.End(status);
  routes_.QueryAssignment(std::move(query), [reply, topic = request->topic()](absl::StatusOr<registry::Assignment> assignment) {
    if (assignment.ok()) FillAssignment(*assignment, topic, &*reply);
    reply.EndOnLoop(assignment.status());
  });
}

}  // namespace fulmar::broker
