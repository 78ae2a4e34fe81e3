#ifndef FULMAR_BROKER_EDGE_ROUTE_CONVERT_H_
#define FULMAR_BROKER_EDGE_ROUTE_CONVERT_H_

#include <string>
#include <vector>

#include "apache/rocketmq/v2/service.pb.h"
#include "services/registry/route_source.h"

namespace fulmar::broker {

// A broker sends this header when it asks a registry for a client who may not create topics, although the broker may.
inline constexpr const char* kNoCreationHeader = "x-fulmar-no-creation";

namespace pb = ::apache::rocketmq::v2;

// What a client gave as its access point, without addresses that have no host. At most 16: each queue of a route may repeat them.
std::vector<registry::Endpoint> FromProto(const pb::Endpoints& endpoints);
// All of the scheme of the first.
pb::Endpoints ToProto(const std::vector<registry::Endpoint>& endpoints);

// `topic` is repeated as it was asked for. Queues are on broker id 0.
void FillRoute(const registry::Route& route, const pb::Resource& topic, pb::QueryRouteResponse* response);
void FillAssignment(const registry::Assignment& assignment, const pb::Resource& topic, pb::QueryAssignmentResponse* response);
// What they were filled from. Of the topic's definition only what they tell: name, type and, of an assignment, the time to live.
registry::Route RouteFrom(const pb::QueryRouteResponse& response, const std::string& topic);
registry::Assignment AssignmentFrom(const pb::QueryAssignmentResponse& response, const std::string& topic);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_ROUTE_CONVERT_H_
