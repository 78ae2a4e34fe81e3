#include "services/classic/routes/route_calls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "services/classic/base/calls_testing.h"

namespace fulmar::classic {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Two shards, the first one with three replicas.
struct Directory final : registry::ShardDirectory {
  static registry::Endpoint At(int32_t port) { return {registry::AddressScheme::kIpv4, "10.0.0.1", port}; }

  void FindTopic(const std::string& name, index::MayCreate,
                 absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&> done) override {
    if (name.starts_with("absent")) return std::move(done)(errors::TopicNotFound("topic 'absent' does not exist"));
    std::move(done)(topic);
  }
  std::vector<registry::ShardPlace> Shards(const std::vector<std::string>& names) override {
    std::vector<registry::ShardPlace> found;
    for (const registry::ShardPlace& place : places) {
      if (names.empty() || std::find(names.begin(), names.end(), place.name) != names.end()) found.push_back(place);
    }
    return found;
  }

  std::vector<registry::ShardPlace> places = {
      {.name = "shard-0", .leader = At(12), .replicas = {{1, At(11)}, {2, At(12)}, {3, At(13)}}},
      {.name = "shard-1", .leader = At(21), .replicas = {{1, At(21)}}}};
  index::TopicDefinition topic;
};

class RouteCallsTest : public CallsTest {
 protected:
  RouteCallsTest() { directory_.topic.queues = 8; }
  std::string Route(const std::string& topic) {
    Frame request = Request(kGetRouteInfoByTopic, {{"topic", topic}});
    request.language = language_;
    const std::optional<Frame> answer = Serve(std::move(request));
    return answer->code == kSuccess ? std::string(answer->body.view()) : absl::StrCat("code ", answer->code);
  }
  Directory directory_;
  Language language_ = kJava;
};

TEST_F(RouteCallsTest, AStandaloneNamesTheAddressThatTheClientHasConnectedTo) {
  AddRouteCalls(calls_, loop_, directory_, {.takes_everything = true, .own_shard = "shard-0"});

  const std::string route = Route("orders");

  EXPECT_THAT(route, HasSubstr(R"("brokerAddrs":{"0":"10.0.0.1:8081"},"brokerName":"shard-0")"));
  EXPECT_THAT(route, HasSubstr(R"("perm":6,"readQueueNums":8)"));
  EXPECT_THAT(route, Not(HasSubstr("shard-1")));
}

TEST_F(RouteCallsTest, AMissingTopicHasTheRouteThatItWillGetExceptForTools) {
  AddRouteCalls(calls_, loop_, directory_, {.takes_everything = true, .own_shard = "shard-0"});
  EXPECT_THAT(Route("absent"), HasSubstr(R"("perm":6,"readQueueNums":4)"));

  session_->SetTool();

  EXPECT_EQ(Route("absent"), "code 17");
}

TEST_F(RouteCallsTest, AMissingTopicOfStreamsHasNoRoute) {
  AddRouteCalls(calls_, loop_, directory_, {.takes_everything = true, .own_shard = "shard-0"});

  EXPECT_EQ(Route("absent-shuffleTopic"), "code 17");
}

// The number of a replica stays, whoever leads: SuggestedBroker() sends clients with older routes to the new leader.
TEST_F(RouteCallsTest, ARegistryNamesTheLeaderAndEachReplicaUnderANumberOfItsOwn) {
  AddRouteCalls(calls_, loop_, directory_, {});

  const std::string route = Route("orders");

  EXPECT_THAT(route, HasSubstr(R"({"0":"10.0.0.1:12","2":"10.0.0.1:11","3":"10.0.0.1:12","4":"10.0.0.1:13"})"));
  EXPECT_THAT(route, HasSubstr(R"({"0":"10.0.0.1:21","2":"10.0.0.1:21"},"brokerName":"shard-1")"));
  EXPECT_EQ(SuggestedBroker(2), 3);
  EXPECT_EQ(SuggestedBroker(0), 0);
}

TEST_F(RouteCallsTest, AGatewayNamesItselfForEachShardOfTheTopic) {
  AddRouteCalls(calls_, loop_, directory_, {.takes_everything = true, .advertised = "messages:8081"});
  directory_.topic.shards = {"shard-1"};

  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerAddrs":{"0":"messages:8081"},"brokerName":"shard-1")"));
  EXPECT_THAT(Route("orders"), Not(HasSubstr("shard-0")));
  EXPECT_THAT(Route("%RETRY%g"), HasSubstr(R"("brokerAddrs":{"0":"messages:8081"},"brokerName":"shard-0")"));
  EXPECT_THAT(Route("%RETRY%g"), HasSubstr(R"("brokerAddrs":{"0":"messages:8081"},"brokerName":"shard-1")"));
}

TEST_F(RouteCallsTest, AClientThatNamesNoShardsGetsDirectRoutesFromAGatewayOfSeveral) {
  AddRouteCalls(calls_, loop_, directory_, {.takes_everything = true, .advertised = "messages:8081"});
  language_ = kGo;
  EXPECT_THAT(Route("orders"), HasSubstr(R"({"0":"10.0.0.1:21","2":"10.0.0.1:21"},"brokerName":"shard-1")"));
  EXPECT_THAT(Route("%RETRY%g"), Not(HasSubstr("messages:8081")));

  directory_.places.pop_back();

  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerAddrs":{"0":"messages:8081"},"brokerName":"shard-0")"));
}

TEST(NamesShardsTest, JavaDoesSince495ButNotIn500) {
  for (const int32_t version : {403, 409, 433, 513}) EXPECT_TRUE(NamesShards(kJava, version)) << version;
  for (const int32_t version : {317, 401, 413}) EXPECT_FALSE(NamesShards(kJava, version)) << version;
  EXPECT_FALSE(NamesShards(kCpp, 513));
}

TEST_F(RouteCallsTest, AShardThatATopicHasLeftIsForReadingOnly) {
  directory_.topic.shards = {"shard-1"};
  AddRouteCalls(calls_, loop_, directory_, {});
  EXPECT_THAT(Route("orders"), Not(HasSubstr("shard-0")));
  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerAddrs":{"0":"10.0.0.1:8081"},"brokerName":"shard-1@registry")"));
  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerName":"shard-1@registry","perm":2,"readQueueNums":1)"));

  directory_.topic.closed.push_back({.shard = "shard-0"});

  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerName":"shard-0","perm":4)"));
  EXPECT_THAT(Route("orders"), HasSubstr(R"("brokerName":"shard-1","perm":6)"));
}

// Then each consumer announces itself to each shard, and all know the same members.
TEST_F(RouteCallsTest, RetryTopicsAndTheTemplateAreOnAllShardsAtOnce) {
  AddRouteCalls(calls_, loop_, directory_, {});

  EXPECT_THAT(Route("%RETRY%g"), HasSubstr(R"("brokerName":"shard-0","perm":6,"readQueueNums":1)"));
  EXPECT_THAT(Route("%RETRY%g"), HasSubstr(R"("brokerName":"shard-1","perm":6,"readQueueNums":1)"));
  EXPECT_THAT(Route("TBW102"), HasSubstr(R"("brokerName":"shard-1","perm":7,"readQueueNums":4)"));
}

TEST_F(RouteCallsTest, WithoutAShardClientsAreToAskAgain) {
  directory_.places.clear();
  AddRouteCalls(calls_, loop_, directory_, {});

  EXPECT_EQ(Route("orders"), "code 14");
}

TEST_F(RouteCallsTest, WithoutAutomaticTopicsThereIsNoTemplate) {
  AddRouteCalls(calls_, loop_, directory_, {.auto_create_topics = false});

  EXPECT_EQ(Route("TBW102"), "code 17");
  EXPECT_EQ(Route("absent"), "code 17");
}

}  // namespace
}  // namespace fulmar::classic
