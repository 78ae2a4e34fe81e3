#include "services/broker/edge/route_convert.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMostAddresses = 16;
// Our addition to a QueryAssignmentResponse: the topic's time to live in milliseconds. With it, the C++ client drops what expires in its prefetch.
constexpr int kMessageTtlField = 1000;
// And to both responses: the name of each shard that has the topic and is left out, because it is away. The client cannot tell such a shard its filter.
constexpr int kAwayShardField = 1001;

void AddAwayShards(const index::TopicDefinition& topic, const absl::flat_hash_set<std::string>& named, google::protobuf::Message* response) {
  for (const std::string& shard : index::HoldersOf(topic))
    if (!named.contains(shard)) response->GetReflection()->MutableUnknownFields(response)->AddLengthDelimited(kAwayShardField, shard);
}

std::vector<std::string> AwayShardsIn(const google::protobuf::Message& response) {
  std::vector<std::string> shards;
  const google::protobuf::UnknownFieldSet& additions = response.GetReflection()->GetUnknownFields(response);
  for (int i = 0; i < additions.field_count(); ++i) {
    const google::protobuf::UnknownField& field = additions.field(i);
    if (field.number() == kAwayShardField && field.type() == google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED) shards.emplace_back(field.length_delimited());
  }
  return shards;
}

std::vector<pb::MessageType> TypesOf(index::TopicType type) {
  if (type == index::TopicType::kMixed) return {pb::NORMAL, pb::FIFO, pb::DELAY, pb::TRANSACTION};
  return {static_cast<pb::MessageType>(type)};
}

void FillQueue(const registry::RouteBroker& broker, int32_t id, index::TopicType type, const pb::Resource& topic, pb::MessageQueue* queue) {
  *queue->mutable_topic() = topic;
  queue->set_id(id);
  queue->set_permission(static_cast<pb::Permission>(broker.permission));
  queue->mutable_broker()->set_name(broker.name);
  queue->mutable_broker()->set_id(0);
  *queue->mutable_broker()->mutable_endpoints() = ToProto(broker.endpoints);
  for (const pb::MessageType accepted : TypesOf(type)) queue->add_accept_message_types(accepted);
}

registry::RouteBroker BrokerFrom(const pb::MessageQueue& queue) {
  return {.name = queue.broker().name(), .endpoints = FromProto(queue.broker().endpoints()), .queues = 0, .permission = static_cast<registry::Permission>(queue.permission())};
}

index::TopicType TypeFrom(const pb::MessageQueue& queue) {
  if (queue.accept_message_types_size() != 1) return index::TopicType::kMixed;
  return static_cast<index::TopicType>(queue.accept_message_types(0));
}

}  // namespace

std::vector<registry::Endpoint> FromProto(const pb::Endpoints& endpoints) {
  std::vector<registry::Endpoint> result;
  if (endpoints.scheme() < pb::IPv4 || endpoints.scheme() > pb::DOMAIN_NAME) return result;
  for (const pb::Address& address : endpoints.addresses()) {
    if (address.host().empty() || result.size() == kMostAddresses) continue;
    result.push_back({.scheme = static_cast<registry::AddressScheme>(endpoints.scheme()), .host = address.host(), .port = address.port()});
  }
  return result;
}

pb::Endpoints ToProto(const std::vector<registry::Endpoint>& endpoints) {
  pb::Endpoints result;
  for (const registry::Endpoint& endpoint : endpoints) {
    result.set_scheme(static_cast<pb::AddressScheme>(endpoints.front().scheme));
    result.add_addresses()->set_host(endpoint.host);
    result.mutable_addresses(result.addresses_size() - 1)->set_port(endpoint.port);
  }
  return result;
}

// Clients that receive one after the other take turns by queue, in this order. So the brokers take turns, too: with all queues of one before those of
// the next, a message would wait for several empty polls at another broker. Not where there are message groups: clients choose the queue of a group by its
// place, which must not change between two versions.
void FillRoute(const registry::Route& route, const pb::Resource& topic, pb::QueryRouteResponse* response) {
  absl::flat_hash_set<std::string> named;
  for (const registry::RouteBroker& broker : route.brokers) named.insert(broker.name);
  AddAwayShards(route.topic, named, response);
  const auto fill = [&](const registry::RouteBroker& broker, int32_t id) { FillQueue(broker, id, route.topic.type, topic, response->add_message_queues()); };
  if (index::HasMessageGroups(route.topic.type)) {
    for (const registry::RouteBroker& broker : route.brokers)
      for (int32_t id = 0; id < broker.queues; ++id) fill(broker, id);
    return;
  }
  int32_t most = 0;
  for (const registry::RouteBroker& broker : route.brokers) most = std::max(most, broker.queues);
  for (int32_t id = 0; id < most; ++id) {
    for (const registry::RouteBroker& broker : route.brokers)
      if (id < broker.queues) fill(broker, id);
  }
}

void FillAssignment(const registry::Assignment& assignment, const pb::Resource& topic, pb::QueryAssignmentResponse* response) {
  absl::flat_hash_set<std::string> named;
  for (const registry::AssignedQueue& queue : assignment.queues) named.insert(queue.broker.name);
  AddAwayShards(assignment.topic, named, response);
  for (const registry::AssignedQueue& queue : assignment.queues)
    FillQueue(queue.broker, queue.queue, assignment.topic.type, topic, response->add_assignments()->mutable_message_queue());
  if (const int64_t ttl_ms = absl::ToInt64Milliseconds(assignment.topic.message_ttl); ttl_ms > 0)
    response->GetReflection()->MutableUnknownFields(response)->AddVarint(kMessageTtlField, static_cast<uint64_t>(ttl_ms));
}

registry::Route RouteFrom(const pb::QueryRouteResponse& response, const std::string& topic) {
  registry::Route route;
  route.topic.name = topic;
  route.topic.shards = AwayShardsIn(response);  // to be passed on
  for (const pb::MessageQueue& queue : response.message_queues()) {
    route.topic.type = TypeFrom(queue);
    auto broker = std::find_if(route.brokers.begin(), route.brokers.end(), [&queue](const registry::RouteBroker& known) { return known.name == queue.broker().name(); });
    if (broker == route.brokers.end()) broker = route.brokers.insert(broker, BrokerFrom(queue));
    ++broker->queues;
  }
  return route;
}

registry::Assignment AssignmentFrom(const pb::QueryAssignmentResponse& response, const std::string& topic) {
  registry::Assignment assignment;
  assignment.topic.name = topic;
  assignment.topic.shards = AwayShardsIn(response);  // to be passed on
  const google::protobuf::UnknownFieldSet& additions = response.GetReflection()->GetUnknownFields(response);
  for (int i = 0; i < additions.field_count(); ++i) {
    const google::protobuf::UnknownField& field = additions.field(i);
    if (field.number() == kMessageTtlField && field.type() == google::protobuf::UnknownField::TYPE_VARINT)
      assignment.topic.message_ttl = absl::Milliseconds(static_cast<int64_t>(field.varint()));
  }
  for (const pb::Assignment& one : response.assignments()) {
    assignment.topic.type = TypeFrom(one.message_queue());
    assignment.queues.push_back({.broker = BrokerFrom(one.message_queue()), .queue = one.message_queue().id()});
  }
  return assignment;
}

}  // namespace fulmar::broker
