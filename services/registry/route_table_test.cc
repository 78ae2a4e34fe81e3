#include "services/registry/route_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace fulmar::registry {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;

class HandClock : public common::Clock {
 public:
  absl::Time Now() const override { return absl::UnixEpoch() + steady_; }
  absl::Duration Steady() const override { return steady_; }
  void Advance(absl::Duration by) { steady_ += by; }

 private:
  absl::Duration steady_;
};

Announcement From(const std::string& shard, uint64_t replica, uint64_t term, int port) {
  Announcement announcement;
  announcement.shard = shard;
  announcement.replica = replica;
  announcement.term = term;
  announcement.leader = announcement.serving = announcement.full = true;
  announcement.endpoint = Endpoint{AddressScheme::kIpv4, "127.0.0.1", port};
  announcement.lease = absl::Seconds(10);
  return announcement;
}

index::TopicDefinition Topic(const std::string& name, uint64_t version) {
  index::TopicDefinition topic;
  topic.name = name;
  topic.version = version;
  return topic;
}

class RouteTableTest : public testing::Test {
 protected:
  HandClock clock_;
  RouteTable table_{clock_};
};

TEST_F(RouteTableTest, ALeaderThatStillClaimsGetsCallsOnlyIfItsLogHasServedBefore) {
  const auto announce = [this](uint64_t replica, uint64_t term, bool serving) {
    Announcement announcement = From("a", replica, term, 1000 + static_cast<int>(replica));
    announcement.log = 7;
    announcement.serving = serving;
    announcement.claiming = !serving;
    table_.Announce(announcement);
  };

  announce(/*replica=*/1, /*term=*/1, /*serving=*/false);
  EXPECT_FALSE(table_.LeaderOf("a").has_value());

  announce(/*replica=*/1, /*term=*/1, /*serving=*/true);
  announce(/*replica=*/2, /*term=*/2, /*serving=*/false);
  EXPECT_EQ(table_.LeaderOf("a").value().replica, 2u);
}

TEST_F(RouteTableTest, AShardIsExpectedForAsLongAsItHoldsATopic) {
  const auto expected = [this] {
    std::vector<std::string> shards;
    for (const BrokerView& broker : table_.Expected()) shards.push_back(broker.shard);
    return shards;
  };
  table_.Learn({.name = "moves", .version = 1, .shards = {"a"}});
  table_.Learn({.name = "stays", .version = 2, .shards = {"b"}});
  EXPECT_THAT(expected(), ElementsAre("a", "b"));

  table_.Learn({.name = "moves", .version = 3, .shards = {"b"}});
  table_.Forget("stays", 4);
  EXPECT_THAT(expected(), ElementsAre("b"));

  table_.Forget("moves", 5);
  EXPECT_THAT(expected(), IsEmpty());
}

TEST_F(RouteTableTest, TheShardsThatATopicLeavesAllAtOnceAreFamiliarForAWhileIfTheyStillTakeMessages) {
  index::TopicDefinition topic = Topic("t", 1);
  topic.shards = {"a"};
  table_.Learn(topic);
  topic.version = 2;
  topic.shards = {"a", "b"};
  table_.Learn(topic);
  EXPECT_THAT(table_.FamiliarShards("t"), IsEmpty());

  topic.version = 3;
  topic.shards = {"c"};
  topic.closed = {{.shard = "a"}, {.shard = "b"}};
  table_.Learn(topic);
  EXPECT_THAT(table_.FamiliarShards("t"), ElementsAre("a", "b"));

  clock_.Advance(absl::Seconds(6));
  topic.version = 4;
  topic.closed[0].ends = {0};
  table_.Learn(topic);
  EXPECT_THAT(table_.FamiliarShards("t"), ElementsAre("b"));

  clock_.Advance(absl::Seconds(1));
  EXPECT_THAT(table_.FamiliarShards("t"), IsEmpty());
}

TEST_F(RouteTableTest, NamesALeaderWhileItsLeaseHoldsAndNoLonger) {
  table_.Announce(From("s1", 1, 5, 1000));

  clock_.Advance(absl::Seconds(9));
  EXPECT_TRUE(table_.LeaderOf("s1").has_value());
  clock_.Advance(absl::Seconds(1));

  EXPECT_FALSE(table_.LeaderOf("s1").has_value());
  EXPECT_THAT(table_.Brokers(), IsEmpty());
}

TEST_F(RouteTableTest, TellsOfEachNewLeaderOnce) {
  std::vector<std::pair<uint64_t, uint64_t>> heard;  // replica, term
  table_.OnNewLeader([&](const BrokerView& leader) {
    EXPECT_EQ(table_.LeaderOf(leader.shard)->term, leader.term);
    heard.emplace_back(leader.replica, leader.term);
  });

  Announcement follower = From("s1", 2, 5, 1002);
  follower.leader = false;
  table_.Announce(follower);
  for (int i = 0; i < 2; ++i) table_.Announce(From("s1", 1, 5, 1001));
  table_.Announce(From("s1", 2, 6, 1002));
  table_.Announce(From("s1", 1, 5, 1001));  // has not noticed yet
  clock_.Advance(absl::Seconds(11));
  table_.Announce(From("s1", 2, 6, 1002));  // its lease had run out
  table_.Announce(From("s1", 2, 6, 1003));

  EXPECT_THAT(heard, ElementsAre(Pair(1, 5), Pair(2, 6), Pair(2, 6), Pair(2, 6)));
}

TEST_F(RouteTableTest, HigherTermWinsWhicheverAnnouncesLast) {
  table_.Announce(From("s1", 1, 7, 1001));
  table_.Announce(From("s1", 2, 6, 1002));

  ASSERT_TRUE(table_.LeaderOf("s1").has_value());
  EXPECT_EQ(table_.LeaderOf("s1")->replica, 1u);

  table_.Announce(From("s1", 2, 8, 1002));
  EXPECT_EQ(table_.LeaderOf("s1")->replica, 2u);
}

TEST_F(RouteTableTest, AReplicaThatDoesNotServeIsNotNamed) {
  Announcement announcement = From("s1", 1, 5, 1000);
  announcement.serving = false;

  table_.Announce(announcement);

  EXPECT_FALSE(table_.LeaderOf("s1").has_value());
  EXPECT_EQ(table_.Brokers().size(), 1u);
}

TEST_F(RouteTableTest, LeadersComeInTheOrderOfTheDefinition) {
  table_.Announce(From("a", 1, 1, 1));
  table_.Announce(From("b", 1, 1, 2));
  table_.Announce(From("c", 1, 1, 3));

  EXPECT_THAT(table_.Leaders({"c", "missing", "a"}),
              ElementsAre(Field(&BrokerView::shard, "c"), Field(&BrokerView::shard, "a")));
  EXPECT_EQ(table_.Leaders({}).size(), 3u);
}

// Classic clients use a route for half a minute: a shard must not be missing in it because it is between two leaders.
TEST_F(RouteTableTest, AShardHasAPlaceAlsoBetweenTwoLeaders) {
  const auto leader = [this] { return table_.Places({"s1"}).at(0).leader.port; };
  Announcement follower = From("s1", 2, 5, 1002);
  follower.leader = follower.serving = false;
  follower.lease = absl::Seconds(20);
  table_.Announce(From("s1", 1, 5, 1001));
  table_.Announce(follower);
  table_.Announce(From("s2", 1, 1, 2000));
  EXPECT_EQ(leader(), 1001);
  EXPECT_EQ(table_.Places({}).size(), 2);
  EXPECT_THAT(table_.Places({"s2", "unknown"}), ElementsAre(Field(&ShardPlace::name, "s2")));

  clock_.Advance(absl::Seconds(10));
  EXPECT_EQ(leader(), 1002);  // knows the next leader, or will be it
  EXPECT_THAT(table_.Places({"s1"}).at(0).replicas, ElementsAre(Pair(2, Field(&Endpoint::port, 1002))));

  clock_.Advance(absl::Seconds(10));
  EXPECT_EQ(leader(), 1001);  // nobody is there; it was the last to lead
  EXPECT_THAT(table_.Places({"s1"}).at(0).replicas, IsEmpty());
}

TEST_F(RouteTableTest, NewestDefinitionWinsAndForgettingNeedsANewerVersion) {
  table_.Learn(Topic("t", 5));
  table_.Learn(Topic("t", 4));
  EXPECT_EQ(table_.FindTopic("t")->version, 5u);

  table_.Forget("t", 4);
  EXPECT_TRUE(table_.FindTopic("t").has_value());
  table_.Forget("t", 6);
  EXPECT_FALSE(table_.FindTopic("t").has_value());
}

TEST_F(RouteTableTest, GoodByeRemovesAtOnce) {
  table_.Announce(From("s1", 1, 5, 1000));

  table_.Withdraw("s1", 1);

  EXPECT_THAT(table_.Leaders({}), IsEmpty());
}

// A second broker that was started without its shard's name, or a second cluster that announces itself to the same registry.
TEST_F(RouteTableTest, AnotherLogOfTheSameNameIsRefusedAndBothHearWhereTheOtherIs) {
  Announcement first = From("s1", 1, 5, 1001), stranger = From("s1", 2, 9, 1002), follower = From("s1", 3, 5, 1003);
  first.log = follower.log = 0xa;
  stranger.log = 0xb;
  EXPECT_EQ(table_.Announce(first).problem, "");

  const RouteTable::Answer refused = table_.Announce(stranger);
  const RouteTable::Answer told = table_.Announce(first);

  EXPECT_FALSE(refused.accepted);
  EXPECT_TRUE(told.accepted);
  for (const std::string& text : {refused.problem, told.problem}) EXPECT_THAT(text, AllOf(HasSubstr("127.0.0.1:1001"), HasSubstr("127.0.0.1:1002")));
  EXPECT_TRUE(table_.Announce(follower).accepted);
  EXPECT_EQ(table_.LeaderOf("s1")->endpoint.port, 1001);
  table_.Withdraw("s1", 1, stranger.log);
  EXPECT_TRUE(table_.LeaderOf("s1").has_value()) << "the stranger's good-bye is not this one's";

  first.leader = first.serving = false;
  table_.Announce(first);
  EXPECT_FALSE(table_.Announce(stranger).accepted) << "an election is no reason";

  clock_.Advance(absl::Seconds(11));
  EXPECT_TRUE(table_.Announce(stranger).accepted) << "the other one is gone";
}

// A registry that was just started may hear first of the broker that the offset service refuses.
TEST_F(RouteTableTest, ALogThatDoesNotServeKeepsOutNobodyWhoDoes) {
  Announcement stranger = From("s1", 1, 9, 1002), first = From("s1", 2, 5, 1001);
  first.log = 0xa;
  stranger.log = 0xb;
  stranger.serving = false;
  EXPECT_TRUE(table_.Announce(stranger).accepted);

  EXPECT_TRUE(table_.Announce(first).accepted);
  EXPECT_EQ(table_.LeaderOf("s1")->endpoint.port, 1001);
  EXPECT_FALSE(table_.Announce(stranger).accepted);
}

// While a log is young its replicas cannot say which it is.
TEST_F(RouteTableTest, AReplicaThatDoesNotKnowItsLogTakesNobodysPlace) {
  Announcement first = From("s1", 1, 5, 1001), young = From("s1", 1, 0, 2001), other = From("s1", 2, 0, 2002);
  first.log = 0xa;
  table_.Announce(first);

  EXPECT_FALSE(table_.Announce(young).accepted);
  EXPECT_TRUE(table_.Announce(other).accepted);
  young.endpoint = first.endpoint;
  EXPECT_TRUE(table_.Announce(young).accepted) << "it was started again with an empty folder";
  EXPECT_TRUE(table_.Announce(From("s2", 1, 5, 1)).accepted);
  EXPECT_TRUE(table_.Announce(From("s2", 1, 6, 2)).accepted) << "a young log that has moved";
}

TEST_F(RouteTableTest, AnOldDeletionDoesNotRemoveATopicThatWasMadeAgain) {
  Announcement first = From("s1", 1, 5, 1), second = From("s2", 1, 5, 2);
  first.topics = {Topic("t", 7)};
  first.topics[0].shards = {"s1"};
  table_.Announce(first);

  second.deleted_topics = {{"t", 6}};
  table_.Announce(second);
  EXPECT_TRUE(table_.FindTopic("t").has_value());

  second.deleted_topics = {{"t", 8}};
  table_.Announce(second);
  EXPECT_FALSE(table_.FindTopic("t").has_value());
}

TEST(EndpointTest, ParsesEveryKindOfHost) {
  EXPECT_EQ(ParseEndpoint("127.0.0.1:80")->scheme, AddressScheme::kIpv4);
  EXPECT_EQ(ParseEndpoint("[::1]:80")->scheme, AddressScheme::kIpv6);
  EXPECT_EQ(ParseEndpoint("[::1]:80")->host, "::1");
  EXPECT_EQ(ParseEndpoint("broker-0.fulmar:8081")->scheme, AddressScheme::kDomainName);
  EXPECT_EQ(ToString(*ParseEndpoint("[::1]:80")), "[::1]:80");
}

TEST(EndpointTest, RefusesWhatHasNoHostOrNoPort) {
  for (const char* bad : {"", "host", ":80", "host:", "host:0", "host:65536", "host:x", "::1:80", "host:-1"}) {
    EXPECT_FALSE(ParseEndpoint(bad).ok()) << bad;
  }
}

}  // namespace
}  // namespace fulmar::registry
