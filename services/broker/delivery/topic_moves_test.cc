// Topics that move between shards, seen from one of them: on simulated time, with an offset service in memory.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::ClosedShard;
using index::TopicDefinition;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr int kHaNotAvailable = 50002;
constexpr absl::Duration kRouteLifetime = absl::Seconds(35);

class TopicMovesTest : public testing::Test {
 protected:
  TopicMovesTest() : world(sim::TestSeed()) {
    world.options.route_lifetime = kRouteLifetime;
    world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 0, .type = index::TopicType::kFifo, .queues = 2, .shards = {"shard-a"}};
  }
  const TopicDefinition& topic() { return world.definitions.topics["t"]; }
  // As the authority says it.
  void Define(std::vector<std::string> shards, std::vector<ClosedShard> closed) {
    TopicDefinition changed = topic();
    changed.shards = std::move(shards);
    changed.closed = std::move(closed);
    world.definitions.UpdateTopic(changed, [](const auto&) {});
    world.scheduler.RunFor(absl::Milliseconds(100));
  }
  absl::Status Send(const std::string& body) {
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    world.shard->Send(ShardWorld::MakeFifo("t", {body}), [&](auto result) { answer = std::move(result); });
    const auto sent = world.Await(answer);
    return sent.ok() ? sent->front().status : sent.status();
  }
  std::string WaitsFor() {
    std::optional<absl::StatusOr<TopicState>> state;
    world.shard->DescribeTopic("t", [&](auto result) { state = std::move(result); });
    return world.Await(state)->waits_for;
  }

  common::LogCapture quiet;
  ShardWorld world;
};

TEST_F(TopicMovesTest, TheOldShardTakesMessagesAsLongAsClientsMayHaveItsRouteThenSaysWhereItEndedAndKeepsThemForNewGroupsAndLeavesWhenItIsDrained) {
  world.Start();
  ASSERT_TRUE(Send("x-0").ok());
  Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});

  EXPECT_TRUE(Send("x-1").ok());
  EXPECT_THAT(WaitsFor(), HasSubstr("clients may still use"));
  world.scheduler.RunFor(kRouteLifetime);

  EXPECT_EQ(V2CodeOf(Send("x-2")), kHaNotAvailable);
  ASSERT_THAT(topic().closed, testing::SizeIs(1));
  EXPECT_EQ(topic().closed[0].ends[0] + topic().closed[0].ends[1], 2);
  EXPECT_THAT(WaitsFor(), HasSubstr("no group has consumed its 2 messages"));
  const auto first = world.Receive("t", "g");
  ASSERT_TRUE(first.ok());
  EXPECT_THAT(WaitsFor(), HasSubstr("group 'g' lacks 2 messages"));
  for (const Delivered& delivered : *first) ASSERT_TRUE(world.Ack("t", "g", delivered.receipt_handle).ok());
  world.scheduler.RunFor(absl::Hours(1));
  EXPECT_THAT(WaitsFor(), HasSubstr("new groups"));
  EXPECT_THAT(world.Drain("t", "new"), testing::UnorderedElementsAre("x-0", "x-1"));

  world.definitions.draining = true;
  world.scheduler.RunFor(2 * kRouteLifetime);

  EXPECT_THAT(topic().closed, IsEmpty());
  EXPECT_EQ(WaitsFor(), "");
  EXPECT_EQ(V2CodeOf(Send("x-3")), kHaNotAvailable);
  EXPECT_THAT(world.Group("g")->queues, IsEmpty()) << "the topic is not here any more";
}

// Goal: once the shard has said in its log that it closed, no later leader takes a message: the next one of its group may be elsewhere already.
// Method: power is lost around that moment, and the authority does not hear of it; what was taken when it does hear must be below the end.
TEST_F(TopicMovesTest, WhatWasClosedStaysClosedUnderTheNextLeader) {
  world.options.route_lifetime = absl::Seconds(1);
  world.Start();
  int64_t taken = 0;
  const auto send = [&] {
    const bool sent = Send("x-0").ok();
    taken += sent ? 1 : 0;
    return sent;
  };
  Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});
  while (send()) world.scheduler.RunFor(absl::Milliseconds(world.random.Next() % 50));
  world.definitions.away = true;
  world.scheduler.RunFor(absl::Milliseconds(world.random.Next() % 40));
  world.LosePower();
  world.Start();
  world.scheduler.RunFor(absl::Seconds(2));

  EXPECT_FALSE(send());
  world.definitions.away = false;
  world.scheduler.RunFor(absl::Seconds(2));
  ASSERT_THAT(topic().closed, testing::SizeIs(1));
  EXPECT_EQ(topic().closed[0].ends[0] + topic().closed[0].ends[1], taken);
}

TEST_F(TopicMovesTest, TheNewShardTakesMessageGroupsWhenTheOldOneHasClosedAndDeliversThemWhenTheGroupIsDoneThere) {
  world.definitions.topics["t"].closed = {{.shard = "old", .ends = {}}};
  world.progress.behind = {"g"};
  world.Start();

  EXPECT_EQ(V2CodeOf(Send("x-0")), kHaNotAvailable);
  Define({"shard-a"}, {{.shard = "old", .ends = {5, 0}}});
  ASSERT_TRUE(Send("x-0").ok());
  ReceiveCommand brief;
  brief.wait = absl::Seconds(1);
  EXPECT_FALSE(world.Receive("t", "g", brief).ok()) << "not before what lies on the old shard";
  const auto other = world.Receive("t", "done-there", brief);
  ASSERT_TRUE(other.ok());
  EXPECT_EQ(ShardWorld::Body(other->front()), "x-0");

  std::optional<absl::StatusOr<std::vector<Delivered>>> parked;
  brief.wait = absl::Seconds(10);
  world.shard->Receive(world.MakeReceive("t", "g", brief), [&](auto result) { parked = std::move(result); });
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_FALSE(parked.has_value());
  world.progress.behind.clear();
  ASSERT_TRUE(world.Await(parked, absl::Seconds(1)).ok()) << "woken by itself";
}

TEST_F(TopicMovesTest, AfterAResetTheNewShardWaitsForTheOldOneAgainAlsoIfThatIsResetALittleLater) {
  world.Start();
  Define({"shard-a"}, {{.shard = "old", .ends = {5, 0}}});
  ASSERT_TRUE(Send("x-0").ok());
  ReceiveCommand brief;
  brief.wait = absl::Seconds(1);
  ASSERT_TRUE(world.Ack("t", "g", world.Receive("t", "g", brief)->front().receipt_handle).ok());

  world.shard->ResetGroupOffset("g", "t", {}, [](const absl::Status&) {});

  EXPECT_FALSE(world.Receive("t", "g", brief).ok());
  world.progress.behind = {"g"};
  brief.wait = absl::Seconds(10);
  EXPECT_FALSE(world.Receive("t", "g", brief).ok());
  world.progress.behind.clear();
  EXPECT_TRUE(world.Receive("t", "g", brief).ok());
}

TEST_F(TopicMovesTest, AShardLeavesTheTopicByItselfWhenTheRetentionTookItsLastMessage) {
  world.options.retention_time = absl::Hours(1);
  world.options.retention_check_interval = absl::Seconds(10);
  world.options.log.segment_bytes = 64 << 10;
  world.Start();
  ASSERT_TRUE(Send("x-0").ok());
  Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});
  world.scheduler.RunFor(absl::Minutes(30));
  EXPECT_THAT(topic().closed, testing::SizeIs(1));
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(world.Send("other", {std::string(8 << 10, 'x')}).ok());

  world.scheduler.RunFor(absl::Hours(2));
  EXPECT_THAT(topic().closed, IsEmpty());
}

TEST_F(TopicMovesTest, DelayedMessagesKeepTheTopicOnItsShardUntilTheirTimeHasCome) {
  world.definitions.topics["t"].type = index::TopicType::kMixed;
  world.options.route_lifetime = absl::Seconds(1);
  world.Start();
  SendCommand command = ShardWorld::MakeSend("t", {"later"}, "");
  command.type = 3;
  command.messages.front().delivery_ms = absl::ToUnixMillis(world.clock.Now() + absl::Minutes(10));
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world.shard->Send(std::move(command), [&](auto result) { answer = std::move(result); });
  ASSERT_TRUE(world.Await(answer).ok());
  Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});
  world.scheduler.RunFor(absl::Minutes(5));

  EXPECT_THAT(WaitsFor(), HasSubstr("delayed"));
  world.scheduler.RunFor(absl::Minutes(5));
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("later"));
  world.definitions.draining = true;
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(topic().closed, IsEmpty());
}

class HeldOfAnyTypeTest : public TopicMovesTest, public testing::WithParamInterface<index::TopicType> {
 protected:
  static constexpr uint8_t kDelayed = 3, kHalf = 4;

  // To a topic that takes all kinds, which then gets the type under test and leaves the shard.
  void SendAndLeave(uint8_t type) {
    world.definitions.topics["t"].type = index::TopicType::kMixed;
    world.options.route_lifetime = absl::Seconds(1);
    world.definitions.draining = true;
    world.Start();
    Hold("t", type, 1);
    world.definitions.topics["t"].type = GetParam();
    Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});
    world.scheduler.RunFor(absl::Seconds(5));
  }
  void Hold(const std::string& name, uint8_t type, int messages) {
    for (int i = 0; i < messages; ++i) {
      SendCommand command = ShardWorld::MakeSend(name, {"held"}, "");
      command.type = type;
      if (type == kDelayed) command.messages.front().delivery_ms = absl::ToUnixMillis(world.clock.Now() + absl::Minutes(10));
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      world.shard->Send(std::move(command), [&](auto result) { answer = std::move(result); });
      ASSERT_EQ(world.Await(answer).status(), absl::OkStatus());
    }
  }
};

TEST_P(HeldOfAnyTypeTest, ADelayedMessageKeepsItsTopic) {
  SendAndLeave(kDelayed);
  EXPECT_THAT(WaitsFor(), HasSubstr("1 delayed messages are not due yet, the last until 20"));
  world.scheduler.RunFor(absl::Minutes(10));
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("held"));
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(topic().closed, IsEmpty());
}

TEST_P(HeldOfAnyTypeTest, AnOpenTransactionKeepsItsTopic) {
  SendAndLeave(kHalf);
  EXPECT_THAT(topic().closed, testing::SizeIs(1));
  EXPECT_THAT(WaitsFor(), HasSubstr("1 transactions"));
}

TEST_P(HeldOfAnyTypeTest, TheManyTimersOfAnotherTopicKeepNoneThatIsEmpty) {
  world.definitions.topics["t"].type = GetParam();
  world.definitions.topics["busy"] = {.name = "busy", .topic_id = 901, .type = index::TopicType::kMixed, .queues = 1, .shards = {"shard-a"}};
  world.options.route_lifetime = absl::Seconds(1);
  world.Start();
  EXPECT_EQ(WaitsFor(), "");
  Hold("busy", kDelayed, 2100);
  Define({"shard-b"}, {{.shard = "shard-a", .ends = {}}});
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(topic().closed, IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Types, HeldOfAnyTypeTest,
                         testing::Values(index::TopicType::kNormal, index::TopicType::kFifo, index::TopicType::kDelay, index::TopicType::kTransaction, index::TopicType::kMixed));

}  // namespace
}  // namespace fulmar::broker
