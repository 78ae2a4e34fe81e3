// A group that has asked for order gets the messages without a message group in the order of their queue.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/state/shard_state.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// The topic has one queue. Bodies such as "a-1" have a message group, and the others have none.
class ShardQueueOrderTest : public testing::Test {
 protected:
  ShardQueueOrderTest() {
    world_.definitions.topics["t"] = {
        .name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kMixed, .queues = 1};
    world_.definitions.groups["g"] = {.name = "g", .order = index::DeliveryOrder::kFifo};
  }

  void Store(const std::vector<std::string>& bodies) {
    for (const std::string& body : bodies) {
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      const bool has_group = body.find('-') != std::string::npos;
      world_.shard->Send(has_group ? ShardWorld::MakeFifo("t", {body}) : ShardWorld::MakeSend("t", {body}, ""),
                         [&](auto result) { answer = std::move(result); });
      ASSERT_TRUE(world_.Await(answer).ok());
    }
  }
  std::vector<std::string> Get() {
    std::vector<std::string> bodies;
    for (const Delivered& message : world_.Receive("t", "g").value_or(std::vector<Delivered>())) {
      bodies.push_back(ShardWorld::Body(message));
      handles_[bodies.back()] = message.receipt_handle;
    }
    return bodies;
  }
  void Ack(const std::string& body) { EXPECT_TRUE(world_.Ack("t", "g", handles_.at(body)).ok()) << body; }
  void GiveBack(const std::string& body, absl::Duration time) {
    EXPECT_TRUE(world_.Change("t", "g", handles_.at(body), time).ok()) << body;
  }
  void SetOrder(index::DeliveryOrder order) {
    world_.definitions.UpdateGroup({.name = "g", .order = order}, [](const auto&) {});
    world_.scheduler.RunFor(absl::Seconds(1));
  }

  common::LogCapture quiet_;
  ShardWorld world_{sim::TestSeed()};
  std::map<std::string, std::string> handles_;
};

TEST_F(ShardQueueOrderTest, AMessageWaitsForTheOneBeforeItAlsoWhenThatFailsOrTheShardRestarts) {
  world_.Start();
  Store({"1", "2", "3"});

  ASSERT_THAT(Get(), ElementsAre("1"));
  GiveBack("1", absl::Minutes(1));
  EXPECT_THAT(Get(), IsEmpty());
  world_.Stop();
  world_.Start();
  EXPECT_THAT(Get(), IsEmpty());
  world_.scheduler.RunFor(absl::Minutes(1));

  EXPECT_THAT(world_.Drain("t", "g"), ElementsAre("1", "2", "3"));
}

TEST_F(ShardQueueOrderTest, AnAcknowledgementWakesAWaitingReceive) {
  world_.Start();
  Store({"1", "2"});
  ASSERT_THAT(Get(), ElementsAre("1"));
  ReceiveCommand patient = world_.MakeReceive("t", "g");
  patient.wait = absl::Seconds(20);
  std::optional<absl::StatusOr<std::vector<Delivered>>> answer;
  world_.shard->Receive(std::move(patient), [&](auto result) { answer = std::move(result); });
  world_.scheduler.RunFor(absl::Seconds(1));
  ASSERT_FALSE(answer.has_value());

  Ack("1");

  const auto next = world_.Await(answer, absl::Milliseconds(200));
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_EQ(ShardWorld::Body(next->front()), "2");
}

TEST_F(ShardQueueOrderTest, MessageGroupsAndOtherMessagesDoNotWaitForEachOther) {
  world_.Start();
  Store({"a-1", "1", "b-1", "2"});

  EXPECT_THAT(Get(), ElementsAre("a-1", "1", "b-1"));
  Ack("1");
  EXPECT_THAT(Get(), ElementsAre("2"));
}

TEST_F(ShardQueueOrderTest, WhatWasOutBeforeTheGroupAskedForOrderComesAgainInOrder) {
  for (const index::DeliveryOrder before : {index::DeliveryOrder::kByTopic, index::DeliveryOrder::kConcurrent}) {
    world_.Start();
    SetOrder(before);
    Store({"1", "2", "3"});
    ASSERT_THAT(Get(), ElementsAre("1", "2", "3"));
    SetOrder(index::DeliveryOrder::kFifo);
    Store({"4"});

    GiveBack("1", absl::Minutes(5));
    world_.scheduler.RunFor(absl::Minutes(2));
    EXPECT_THAT(Get(), IsEmpty());
    world_.scheduler.RunFor(absl::Minutes(4));

    EXPECT_THAT(world_.Drain("t", "g"), ElementsAre("1", "2", "3", "4"));
    world_.Stop();
  }
}

TEST_F(ShardQueueOrderTest, NothingIsLostWhenTheGroupLeavesTheOrderToItsTopic) {
  world_.Start();
  Store({"1", "2", "3"});
  ASSERT_THAT(Get(), ElementsAre("1"));

  SetOrder(index::DeliveryOrder::kByTopic);

  EXPECT_THAT(Get(), ElementsAre("2", "3"));
}

// The topic's type has no message groups, and the group has the default order.
class ShardingKeyTest : public ShardQueueOrderTest {
 protected:
  ShardingKeyTest() {
    world_.definitions.topics["t"].type = index::TopicType::kNormal;
    world_.definitions.topics["t"].queues = 4;
    world_.definitions.groups["g"].order = index::DeliveryOrder::kByTopic;
  }

  // As a classic producer does, which takes the queues in turn.
  void StoreWithKeys(const std::vector<std::string>& bodies) {
    for (const std::string& body : bodies) {
      SendCommand command = ShardWorld::MakeFifo("t", {body});
      command.is_classic = true;
      command.queue = turn_++ % 4;
      const auto send = [&](auto done) { world_.shard->Send(std::move(command), done); };
      ASSERT_TRUE(world_.Ask<std::vector<SendOutcome>>(send).ok());
    }
  }

 private:
  int32_t turn_ = 0;
};

TEST_F(ShardingKeyTest, LaterMessagesOfAKeyWaitForOneThatHasFailedAlsoAfterARestart) {
  world_.Start();
  Store({"1", "2"});
  ASSERT_THAT(Get(), testing::UnorderedElementsAre("1", "2"));
  StoreWithKeys({"a-1"});
  ASSERT_THAT(Get(), ElementsAre("a-1"));
  GiveBack("a-1", absl::Minutes(1));
  Ack("1");
  Ack("2");

  StoreWithKeys({"a-2", "a-3", "b-1"});
  Store({"3", "4"});
  EXPECT_THAT(world_.Drain("t", "g"), testing::UnorderedElementsAre("b-1", "3", "4"));
  world_.Stop();
  world_.Start();
  EXPECT_THAT(Get(), IsEmpty());
  world_.scheduler.RunFor(absl::Minutes(1));

  EXPECT_THAT(world_.Drain("t", "g"), ElementsAre("a-1", "a-2", "a-3"));
}

TEST_F(ShardingKeyTest, AConcurrentGroupWaitsForNothing) {
  world_.definitions.groups["g"].order = index::DeliveryOrder::kConcurrent;
  world_.Start();
  StoreWithKeys({"a-1"});
  ASSERT_THAT(Get(), ElementsAre("a-1"));

  StoreWithKeys({"a-2"});

  EXPECT_THAT(Get(), ElementsAre("a-2"));
}

TEST_F(ShardingKeyTest, ATopicWithoutKeysPaysNothingForTheirOrder) {
  Topic topic{.definition = {.name = "t"}};
  EXPECT_FALSE(GetsInOrder(Group(), topic));
  topic.has_groups = true;
  EXPECT_TRUE(GetsInOrder(Group(), topic));
  topic.definition.name = "%DLQ%g";
  EXPECT_FALSE(GetsInOrder(Group(), topic));
}

}  // namespace
}  // namespace fulmar::broker
