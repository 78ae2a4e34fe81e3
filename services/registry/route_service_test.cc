#include "services/registry/route_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/index/fake_definitions_testing.h"
#include "services/common/base/errors.h"

namespace fulmar::registry {
namespace {

using ::testing::ElementsAre;
using ::testing::Field;

class SetClock : public common::Clock {
 public:
  absl::Time Now() const override { return absl::UnixEpoch() + steady; }
  absl::Duration Steady() const override { return steady; }
  absl::Duration steady;
};

class RouteServiceTest : public testing::Test {
 protected:
  void SetUp() override { AnnounceShard("s1", 7001); }
  void AnnounceShard(const std::string& shard, int port) {
    Announcement announcement;
    announcement.shard = shard;
    announcement.term = 1;
    announcement.leader = announcement.serving = true;
    announcement.endpoint = Endpoint{AddressScheme::kIpv4, "10.0.0.1", port};
    table_.Announce(announcement);
  }
  absl::StatusOr<Route> QueryRoute(const std::string& topic, std::vector<Endpoint> requested = {}, Habits habits = {}) {
    absl::StatusOr<Route> answer;
    service_->QueryRoute({topic, std::move(requested), habits, index::MayCreate::kYes}, [&](absl::StatusOr<Route> route) { answer = std::move(route); });
    return answer;
  }
  absl::StatusOr<Assignment> QueryAssignment(const std::string& topic, const std::string& group, std::vector<Endpoint> requested = {}, Habits habits = {}) {
    absl::StatusOr<Assignment> answer;
    service_->QueryAssignment({topic, group, std::move(requested), habits, index::MayCreate::kYes}, [&](absl::StatusOr<Assignment> a) { answer = std::move(a); });
    return answer;
  }
  void Use(RouteServiceOptions options) { service_ = std::make_unique<RouteService>(options, table_, definitions_); }

  SetClock clock_;
  RouteTable table_{clock_};
  index::FakeDefinitions definitions_;
  std::unique_ptr<RouteService> service_ = std::make_unique<RouteService>(RouteServiceOptions{}, table_, definitions_);
};

TEST_F(RouteServiceTest, UnknownTopicIsMadeOnceAndThenKnownWithoutAsking) {
  common::Metrics metrics;
  service_->CountIn(metrics);

  const absl::StatusOr<Route> first = QueryRoute("orders");
  const int asked = definitions_.asked;
  const absl::StatusOr<Route> second = QueryRoute("orders");

  ASSERT_TRUE(first.ok()) << first.status();
  EXPECT_THAT(first->brokers, ElementsAre(Field(&RouteBroker::queues, 4)));
  EXPECT_EQ(first->topic.type, index::TopicType::kMixed) << "its first message may be of any type";
  ASSERT_TRUE(second.ok());
  EXPECT_EQ(definitions_.asked, asked);
  EXPECT_THAT(metrics.Render(), testing::HasSubstr("fulmar_registry_topics_created_total 1"));
}

TEST_F(RouteServiceTest, ATopicThatTheAuthorityHasIsNotCountedAsMade) {
  definitions_.topics["t"] = {.name = "t", .type = index::TopicType::kFifo};
  common::Metrics metrics;
  service_->CountIn(metrics);

  EXPECT_EQ(QueryRoute("t")->topic.type, index::TopicType::kFifo);
  EXPECT_THAT(metrics.Render(), testing::HasSubstr("fulmar_registry_topics_created_total 0"));
}

TEST_F(RouteServiceTest, WithoutAutomaticCreationAnUnknownTopicIsNotFound) {
  Use({.auto_create_topics = false});

  EXPECT_EQ(V2CodeOf(QueryRoute("orders").status()), 40402);
}

TEST_F(RouteServiceTest, IllegalNamesAreRefusedBeforeTheAuthorityIsAsked) {
  EXPECT_EQ(V2CodeOf(QueryRoute("no spaces").status()), 40002);
  EXPECT_EQ(V2CodeOf(QueryRoute("").status()), 40002);
  EXPECT_EQ(definitions_.asked, 0);
}

TEST_F(RouteServiceTest, DeadLettersCanBeReadBeforeTheFirstOneExists) {
  Use({.auto_create_topics = false});
  definitions_.groups["g"].name = "g";

  const absl::StatusOr<Route> route = QueryRoute("%DLQ%g");

  ASSERT_TRUE(route.ok()) << route.status();
  EXPECT_EQ(route->topic.type, index::TopicType::kNormal);
  EXPECT_EQ(route->topic.queues, 1) << "as the first dead letter would make it";
  EXPECT_EQ(V2CodeOf(QueryRoute("%DLQ%nobody").status()), 40402);
  Use({});
  EXPECT_TRUE(QueryRoute("%DLQ%later").ok()) << "the consumers of the group may start after those of its dead letters";
}

// "shard address[,address] queues[ permission]" of each broker.
std::vector<std::string> ShapeOf(const Route& route) {
  std::vector<std::string> brokers;
  for (const RouteBroker& broker : route.brokers) {
    const std::string addresses = absl::StrJoin(broker.endpoints, ",", [](std::string* out, const Endpoint& one) { out->append(ToString(one)); });
    const char* const only = broker.permission == Permission::kRead ? " read" : broker.permission == Permission::kWrite ? " write" : "";
    brokers.push_back(absl::StrCat(broker.name, " ", addresses, " ", broker.queues, only));
  }
  return brokers;
}

TEST_F(RouteServiceTest, DirectRoutesNameTheBrokerAndGatewayRoutesRepeatTheQuestion) {
  const Endpoint asked{AddressScheme::kDomainName, "gate.example", 443};

  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked})), ElementsAre("s1 10.0.0.1:7001 4"));
  Use({.mode = RouteMode::kGateway});
  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked})), ElementsAre("s1 gate.example:443 4"));
  EXPECT_THAT(ShapeOf(*QueryRoute("t", {})), ElementsAre("s1 10.0.0.1:7001 4"));
}

TEST_F(RouteServiceTest, GatewayRoutesHaveAllRegistriesThatTheClientKnows) {
  Use({.mode = RouteMode::kGateway});

  EXPECT_THAT(ShapeOf(*QueryRoute("t", {{.host = "10.0.0.8", .port = 81}, {.host = "10.0.0.9", .port = 81}})), ElementsAre("s1 10.0.0.8:81,10.0.0.9:81 4"));
}

TEST_F(RouteServiceTest, ADirectRouteToAShardWithReplicasIsOnlyForClientsThatCanDoWithoutItsLeader) {
  const Endpoint asked{AddressScheme::kDomainName, "gate.example", 443};
  const Habits able = {.avoids_failures = true};
  definitions_.topics["t"] = {.name = "t"};
  definitions_.topics["lines"] = {.name = "lines", .type = index::TopicType::kFifo};
  table_.Announce({.shard = "s1", .replica = 2, .term = 1, .endpoint = {AddressScheme::kIpv4, "10.0.0.2", 7001}});

  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked}, able)), ElementsAre("s1@registry gate.example:443 1", "s1 10.0.0.1:7001 4 write"));
  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked})), ElementsAre("s1 gate.example:443 4"));
  EXPECT_THAT(ShapeOf(*QueryRoute("lines", {asked}, able)), ElementsAre("s1 gate.example:443 4"));
  EXPECT_EQ(QueryAssignment("t", "g", {asked}, able)->queues.at(0).broker.endpoints, std::vector{asked});
  EXPECT_THAT(ShapeOf(*QueryRoute("t", {}, able)), ElementsAre("s1 10.0.0.1:7001 4")) << "the client did not say how it reached this registry";
}

// A client that waits for messages at one shard does not hear of those on the other.
TEST_F(RouteServiceTest, ConsumersOfSeveralShardsReceiveThroughTheRegistry) {
  const Endpoint asked{AddressScheme::kDomainName, "gate.example", 443};
  AnnounceShard("s2", 7002);
  definitions_.topics["t"] = {.name = "t"};

  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked}, {.avoids_failures = true})),
              ElementsAre("s1@registry gate.example:443 1", "s1 10.0.0.1:7001 4 write", "s2@registry gate.example:443 1", "s2 10.0.0.1:7002 4 write"));
  EXPECT_THAT(ShapeOf(*QueryRoute("t", {asked})), ElementsAre("s1 gate.example:443 4", "s2 gate.example:443 4"));
}

TEST_F(RouteServiceTest, ATopicWhoseShardsAreAllAwayIsAnErrorThatNamesThem) {
  definitions_.topics["t"] = {.name = "t", .shards = {"s9"}};

  const absl::StatusOr<Route> route = QueryRoute("t");

  EXPECT_EQ(V2CodeOf(route.status()), 50002);
  EXPECT_THAT(std::string(route.status().message()), testing::HasSubstr("s9"));
}

// Go's push consumer drops the queues that an answer lacks, for 5 s, and a client that starts without a route fails.
TEST_F(RouteServiceTest, AShardThatElectsALeaderIsNamedToClientsWhoseCallsTheRegistryCanHold) {
  const Endpoint asked{AddressScheme::kDomainName, "gate.example", 443};
  definitions_.topics["narrow"] = {.name = "narrow", .shards = {"s2"}};
  definitions_.topics["wide"] = {.name = "wide", .shards = {"s2", "s1"}};
  for (const uint64_t replica : {1, 2}) table_.Announce({.shard = "s2", .replica = replica, .term = 2, .endpoint = {AddressScheme::kIpv4, "10.0.0.2", 7001}});
  const auto assigned = [&](const std::string& topic) {
    std::vector<std::string> shards;
    const absl::StatusOr<Assignment> assignment = QueryAssignment(topic, "g", {asked});
    if (assignment.ok())
      for (const AssignedQueue& queue : assignment->queues) shards.push_back(queue.broker.name);
    return shards;
  };

  for (const RouteMode mode : {RouteMode::kDirect, RouteMode::kGateway}) {
    Use({.mode = mode});
    EXPECT_THAT(assigned("narrow"), ElementsAre("s2"));
    EXPECT_THAT(assigned("wide"), ElementsAre("s2", "s1"));
    const absl::StatusOr<Route> route = QueryRoute("narrow", {asked}, {.avoids_failures = true});
    ASSERT_TRUE(route.ok()) << route.status();
    EXPECT_THAT(ShapeOf(*route), ElementsAre("s2 gate.example:443 4"));
  }
  EXPECT_THAT(ShapeOf(*QueryRoute("wide", {asked})), ElementsAre("s1 gate.example:443 4")) << "simple consumers would wait at each shard in turn";
  EXPECT_EQ(V2CodeOf(QueryRoute("narrow", {}).status()), 50002) << "the client did not say how it reached this registry";
  clock_.steady += absl::Minutes(1);
  EXPECT_EQ(V2CodeOf(QueryRoute("narrow", {asked}).status()), 50002) << "no replica is left";
}

TEST_F(RouteServiceTest, KnownTopicsAreServedWhileTheAuthorityIsAway) {
  table_.Learn({.name = "known", .version = 3});
  definitions_.away = true;

  EXPECT_TRUE(QueryRoute("known").ok());
  EXPECT_TRUE(QueryAssignment("known", "g").ok());
}

TEST_F(RouteServiceTest, ConcurrentGroupGetsEveryBrokerAndOrderedGroupEveryQueue) {
  AnnounceShard("s2", 7002);
  definitions_.topics["t"] = {.name = "t"};
  definitions_.topics["lines"] = {.name = "lines", .type = index::TopicType::kFifo};
  definitions_.groups["ordered"] = {.name = "ordered", .order = index::DeliveryOrder::kFifo};

  const absl::StatusOr<Assignment> concurrent = QueryAssignment("t", "g");
  const absl::StatusOr<Assignment> ordered = QueryAssignment("lines", "ordered");

  ASSERT_TRUE(concurrent.ok()) << concurrent.status();
  EXPECT_THAT(concurrent->queues, ElementsAre(Field(&AssignedQueue::queue, -1), Field(&AssignedQueue::queue, -1)));
  ASSERT_TRUE(ordered.ok());
  EXPECT_EQ(ordered->queues.size(), 8u);
}

TEST_F(RouteServiceTest, UnknownGroupWithoutAutomaticCreationIsNotFound) {
  Use({.auto_create_groups = false});

  EXPECT_EQ(V2CodeOf(QueryAssignment("t", "g").status()), 40403);
  EXPECT_EQ(V2CodeOf(QueryAssignment("t", "bad name").status()), 40003);
}

TEST_F(RouteServiceTest, AnOlderAnnouncementCountsOnlyIfTheAuthorityHasGoneBackToo) {
  table_.OnDoubts([this] { service_->CheckDoubts(); });
  const index::TopicDefinition restored{.name = "t", .topic_id = 7, .version = 5, .shards = {"s1"}};
  const index::TopicDefinition moved{.name = "t", .topic_id = 7, .version = 9, .shards = {"s2"}};
  table_.Learn(definitions_.topics["t"] = moved);

  table_.Announce({.shard = "s1", .topics = {restored}});
  EXPECT_EQ(table_.FindTopic("t"), moved) << "the broker is only slow";

  definitions_.topics["t"] = restored;
  table_.Announce({.shard = "s1", .topics = {restored}});
  EXPECT_EQ(table_.FindTopic("t"), restored);
}

TEST_F(RouteServiceTest, ADoubtOutlastsAnAuthorityThatIsAwayAndEndsWithNews) {
  table_.Learn({.name = "t", .version = 9});
  table_.Learn({.name = "t", .version = 5});

  table_.Correct(table_.TakeDoubted().value(), absl::UnavailableError("away"));
  const index::TopicDefinition doubted = table_.TakeDoubted().value();
  table_.Learn({.name = "t", .version = 10});
  table_.Correct(doubted, absl::NotFoundError("t"));

  EXPECT_EQ(table_.FindTopic("t").value().version, 10u);
}

}  // namespace
}  // namespace fulmar::registry
