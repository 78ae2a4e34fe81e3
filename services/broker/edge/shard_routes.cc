#include "services/broker/edge/shard_routes.h"

#include <utility>

namespace fulmar::broker {

registry::RouteBroker ShardRoutes::Self(const index::TopicDefinition& topic, const std::vector<registry::Endpoint>& requested) const {
  const bool repeat = options_.repeat_requested && !requested.empty();
  return {.name = options_.shard_name,
          .endpoints = repeat ? requested : std::vector<registry::Endpoint>{options_.advertised},
          .queues = topic.queues,
          .permission = index::GetsSends(topic, options_.shard_name) ? registry::Permission::kReadWrite : registry::Permission::kRead};
}

void ShardRoutes::QueryRoute(registry::RouteQuery query, absl::AnyInvocable<void(absl::StatusOr<registry::Route>) &&> done) {
  shard_.ResolveTopic(query.topic, query.may_create, [this, query, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    registry::Route route;
    route.brokers.push_back(Self(*topic, query.requested));
    route.topic = *std::move(topic);
    std::move(done)(std::move(route));
  });
}

void ShardRoutes::QueryAssignment(registry::AssignmentQuery query, absl::AnyInvocable<void(absl::StatusOr<registry::Assignment>) &&> done) {
  shard_.ResolveTopic(query.topic, query.may_create, [this, query, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    shard_.ResolveGroup(query.group, query.may_create, [this, query, topic = *std::move(topic), done = std::move(done)](absl::StatusOr<index::GroupDefinition> group) mutable {
      if (!group.ok()) return std::move(done)(group.status());
      registry::Assignment assignment;
      const registry::RouteBroker self = Self(topic, query.requested);
      if (topic.type != index::TopicType::kLite && index::InOrder(*group, topic)) {
        for (int32_t queue = 0; queue < topic.queues; ++queue) assignment.queues.push_back({.broker = self, .queue = queue});
      } else {
        assignment.queues.push_back({.broker = self, .queue = -1});
      }
      assignment.topic = std::move(topic);
      std::move(done)(std::move(assignment));
    });
  });
}

}  // namespace fulmar::broker
