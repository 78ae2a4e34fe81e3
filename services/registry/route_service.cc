#include "services/registry/route_service.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/dedup_shard.h"
#include "services/index/group_topics.h"

namespace fulmar::registry {
namespace {

// Whether clients have no second address for what they say about a message: those of a message group always go to the same queue, and the end of a
// transaction to where it began.
bool IsBoundToAddress(index::TopicType type) { return index::HasMessageGroups(type) || type == index::TopicType::kTransaction; }

bool HasDedupAmongShards(const index::TopicDefinition& topic) { return topic.shards.size() > 1 && !index::DedupShardOf(topic).empty(); }

// Where message groups have their homes on several shards, as in topics of early versions, all of these take messages.
bool TakesSends(const index::TopicDefinition& topic, const std::string& shard) {
  if (!index::GetsSends(topic, shard)) return false;
  return !HasDedupAmongShards(topic) || index::HasMessageGroups(topic.type) || shard == index::DedupShardOf(topic);
}

absl::Status NoSuchTopic(std::string_view name) { return errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist")); }

}  // namespace

void RouteService::CountIn(common::Metrics& metrics) {
  made_ = &metrics.AddCounter("fulmar_registry_topics_created_total", "Topics created because a client asked for their route.");
}

void RouteService::CheckDoubts() {
  std::optional<index::TopicDefinition> doubted = table_.TakeDoubted();
  if (!doubted) return;
  const std::string name = doubted->name;
  definitions_.GetTopic(name, [this, doubted = *std::move(doubted)](const absl::StatusOr<index::TopicDefinition>& answer) {
    table_.Correct(doubted, answer);
    if (answer.ok() || absl::IsNotFound(answer.status())) CheckDoubts();
  });
}

void RouteService::FindTopic(const std::string& name, index::MayCreate may_create, TopicDone done) {
  if (std::optional<index::TopicDefinition> known = table_.FindTopic(name)) return std::move(done)(*std::move(known));
  if (absl::Status legal = index::CheckTopicName(name); !legal.ok()) return std::move(done)(std::move(legal));
  auto learn = [this, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (topic.ok()) table_.Learn(*topic);
    std::move(done)(std::move(topic));
  };
  definitions_.GetTopic(name, [this, name, may_create, learn = std::move(learn)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (!absl::IsNotFound(topic.status())) return std::move(learn)(std::move(topic));
    if (!index::GroupOfTopic(name).empty()) return MakeTopicOfGroup(name, may_create, std::move(learn));
    MakeTopic(name, may_create, std::move(learn));
  });
}

void RouteService::LookUpTopic(const std::string& name, TopicDone done) {
  if (std::optional<index::TopicDefinition> known = table_.FindTopic(name)) return std::move(done)(*std::move(known));
  if (absl::Status legal = index::CheckTopicName(name); !legal.ok()) return std::move(done)(std::move(legal));
  definitions_.GetTopic(name, [this, name, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (topic.ok()) table_.Learn(*topic);
    if (absl::IsNotFound(topic.status())) topic = NoSuchTopic(name);
    std::move(done)(std::move(topic));
  });
}

RouteService::TopicDone RouteService::Made(TopicDone done) {
  return [this, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (topic.ok()) {
      // A misspelt name is seen here first.
      FULMAR_LOG(kInfo, "topic_created_for_route", {{"topic", topic->name}, {"queues", topic->queues}});
      if (made_ != nullptr) made_->Add();
    }
    std::move(done)(std::move(topic));
  };
}

void RouteService::MakeTopic(const std::string& name, index::MayCreate may_create, TopicDone done) {
  if (!options_.auto_create_topics) return std::move(done)(NoSuchTopic(name));
  if (may_create == index::MayCreate::kNo) return std::move(done)(index::TopicNeedsCreating(name));
  definitions_.AutoCreateTopic(index::DefaultTopic(name, options_.auto_create_queues), Made(std::move(done)));
}

void RouteService::MakeTopicOfGroup(const std::string& name, index::MayCreate may_create, TopicDone done) {
  definitions_.GetGroup(std::string(index::GroupOfTopic(name)), [this, name, may_create, done = std::move(done)](const absl::StatusOr<index::GroupDefinition>& group) mutable {
    if (group.ok()) return definitions_.EnsureTopic(index::DefaultTopic(name, options_.auto_create_queues), Made(std::move(done)));
    if (!absl::IsNotFound(group.status())) return std::move(done)(group.status());
    MakeTopic(name, may_create, std::move(done));
  });
}

bool RouteService::IsPassedOn(const index::TopicDefinition& topic, const std::string& shard, const Habits& habits) const {
  if (options_.mode == RouteMode::kGateway || habits.keeps_addresses) return true;
  // Some clients (Go, Rust) send to queues that are for reading only, and nobody but a registry knows where a message group is while its topic moves.
  if (index::FindClosed(topic, shard) != nullptr || !index::GetsSends(topic, shard) || HasDedupAmongShards(topic) || (index::HasMessageGroups(topic.type) && !topic.closed.empty())) return true;
  // A client learns of a new leader up to 30 s late, when it asks for the route again. Until then it must repeat its sends at another address.
  return (IsBoundToAddress(topic.type) || !habits.avoids_failures) && MayNeedRegistries(topic, shard);
}

bool RouteService::MayNeedRegistries(const index::TopicDefinition& topic, const std::string& shard) const {
  return table_.ReplicasOf(shard).size() > 1 || table_.Leaders(index::HoldersOf(topic)).size() > 1;
}

// Clients that send to a leader itself repeat a failed send at the registries, which wait for the next leader. They receive there, too: they would wait at one
// shard while the messages are on another, or for a leader that does not answer.
void RouteService::AddLeader(RouteBroker broker, const std::vector<Endpoint>& requested, bool with_detour, Route& route) {
  if (with_detour) {
    // One queue: clients take turns by queue, so few sends go this way while the direct one is good. The shard spreads messages over its queues, whichever
    // the client chose.
    route.brokers.push_back({.name = NameOfDetour(broker.name), .endpoints = requested, .queues = 1});
    broker.permission = Permission::kWrite;
  }
  route.brokers.push_back(std::move(broker));
}

absl::StatusOr<Route> RouteService::RouteOf(const index::TopicDefinition& topic, const std::vector<Endpoint>& requested, const Habits& habits, Leaderless leaderless) const {
  Route route{.topic = topic, .brokers = {}};
  const std::vector<std::string> holders = index::HoldersOf(topic);
  const bool can_repeat = !requested.empty() && requested.front().port > 0;
  const bool names_leaderless = can_repeat && (leaderless == Leaderless::kAlways || HasDedupAmongShards(topic) || table_.Leaders(holders).empty());
  for (const ShardPlace& shard : table_.Places(holders)) {
    const bool read_only = !TakesSends(topic, shard.name);
    RouteBroker broker = {.name = shard.name, .endpoints = requested, .queues = topic.queues, .permission = read_only ? Permission::kRead : Permission::kReadWrite};
    const std::optional<BrokerView> leader = table_.LeaderOf(shard.name);
    if (!leader) {
      // The registry holds calls until there is one.
      if (names_leaderless && !shard.replicas.empty() && IsPassedOn(topic, shard.name, {})) route.brokers.push_back(std::move(broker));
    } else if (can_repeat && IsPassedOn(topic, shard.name, habits)) {
      route.brokers.push_back(std::move(broker));
    } else {
      broker.endpoints = {leader->endpoint};
      AddLeader(std::move(broker), requested, can_repeat && MayNeedRegistries(topic, shard.name), route);
    }
  }
  if (route.brokers.empty()) {
    return errors::HaNotAvailable(absl::StrCat("topic '", topic.name, "': none of its shards has a leader now (it is on: ",
                                               holders.empty() ? "any" : absl::StrJoin(holders, ", "), ")"));
  }
  return route;
}

void RouteService::QueryRoute(RouteQuery query, absl::AnyInvocable<void(absl::StatusOr<Route>) &&> done) {
  FindTopic(query.topic, query.may_create, [this, query, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    std::move(done)(RouteOf(*topic, query.requested, query.habits, Leaderless::kAsLastResort));
  });
}

void RouteService::QueryAssignment(AssignmentQuery query, absl::AnyInvocable<void(absl::StatusOr<Assignment>) &&> done) {
  if (absl::Status name = index::CheckGroupName(query.group); !name.ok()) return std::move(done)(std::move(name));
  auto with_topic = [this, query, done = std::move(done)](absl::StatusOr<index::TopicDefinition> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    auto with_group = [this, topic = *topic, query, done = std::move(done)](absl::StatusOr<index::GroupDefinition> group) mutable {
      // A shard creates it, at the first call. Only there is it known whether the offset service has merely lost the group, whose settings
      // a new one would replace.
      if (absl::IsNotFound(group.status()) && options_.auto_create_groups) {
        if (query.may_create == index::MayCreate::kNo) return std::move(done)(index::GroupNeedsCreating(query.group));
        group = index::GroupDefinition{};
      }
      if (absl::IsNotFound(group.status())) {
        return std::move(done)(errors::ConsumerGroupNotFound(absl::StrCat("consumer group '", query.group, "' does not exist")));
      }
      // Push consumers have one address for each shard, and no other to go to when it is gone.
      Habits habits = query.habits;
      habits.avoids_failures = false;
      absl::StatusOr<Route> route = RouteOf(topic, query.requested, habits, Leaderless::kAlways);
      if (!route.ok()) return std::move(done)(route.status());
      Assignment assignment{.topic = topic, .queues = {}};
      // While the authority is away the answer for a concurrent group is always right: receiving from "any queue" obeys the
      // order rules of the server all the same.
      // Topics of type mixed are what clients create without knowing: most hold no message groups, and one receive for all queues is cheaper.
      const bool ordered = group.ok() && topic.type == index::TopicType::kFifo && index::InOrder(*group, topic);
      for (const RouteBroker& broker : route->brokers) {
        if (!ordered) {
          assignment.queues.push_back({broker, -1});
          continue;
        }
        for (int32_t queue = 0; queue < broker.queues; ++queue) assignment.queues.push_back({broker, queue});
      }
      std::move(done)(std::move(assignment));
    };
    if (!groups_) return definitions_.GetGroup(query.group, std::move(with_group));
    definitions_.GetGroup(query.group, groups_->Await(query.group, std::move(with_group)));
  };
  FindTopic(query.topic, query.may_create, std::move(with_topic));
}

}  // namespace fulmar::registry
