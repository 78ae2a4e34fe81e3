// Members of one group that do not ask for the same: other filters during a rolling update, clients that cannot receive
// large messages.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

class ShardTakersTest : public testing::Test {
 protected:
  ShardTakersTest() : world(sim::TestSeed()) {
    world.definitions.topics["orders"] = {
        .name = "orders", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 1};
  }
  static ReceiveCommand By(const std::string& client, const std::string& tags, uint64_t max_bytes = 0) {
    ReceiveCommand command;
    command.client.client_id = client;
    command.filter = *Filter::Parse(FilterKind::kTag, tags);
    command.auto_renew = true;
    command.max_bytes = max_bytes;
    return command;
  }
  // What comes, acknowledged.
  std::vector<std::string> Take(const ReceiveCommand& command, const std::string& topic = "t") {
    std::vector<std::string> bodies;
    for (auto got = world.Receive(topic, "g", command); got.ok(); got = world.Receive(topic, "g", command)) {
      for (const Delivered& message : *got) {
        bodies.push_back(ShardWorld::Body(message).substr(0, 20));
        EXPECT_TRUE(world.Ack(topic, "g", message.receipt_handle).ok());
      }
    }
    return bodies;
  }
  void SendOrder(const std::string& body, const std::string& tag, const std::string& topic = "orders") {
    SendCommand command = ShardWorld::MakeFifo(topic, {body});
    MessageView view = *ParseMessageRecord(command.messages[0].record);
    view.tag = tag;
    view.tag_hash = command.messages[0].tag_hash = TagHash(tag);
    command.messages[0].record = EncodeMessageRecord(view);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
    ASSERT_TRUE(world.Await(sent).ok());
  }
  int64_t Lag() {
    int64_t lag = 0;
    const auto group = world.Group("g");
    for (const GroupQueueState& queue : group->queues) lag += queue.lag;
    return lag;
  }
  common::LogCapture quiet;
  ShardWorld world;
};

TEST_F(ShardTakersTest, DuringARollingUpdateEveryMessageThatTheNewFilterTakesComes) {
  world.Start();
  Take(By("old", "created"));
  Take(By("new", "created || paid"));
  for (int i = 0; i < 40; ++i) ASSERT_TRUE(world.Send("t", {absl::StrCat("paid-", i)}, "paid").ok());
  ASSERT_TRUE(world.Send("t", {"created"}, "created").ok());
  ASSERT_TRUE(world.Send("t", {"deleted"}, "deleted").ok());
  EXPECT_THAT(Take(By("old", "created")), ElementsAre("created"));
  EXPECT_EQ(world.counts.filtered, 1u);
  for (int i = 0; i < 3; ++i) {  // the new one starts again, which takes a minute and a half
    world.scheduler.RunFor(absl::Seconds(30));
    EXPECT_THAT(Take(By("old", "created")), IsEmpty());
  }
  EXPECT_EQ(Take(By("new again", "paid || created")).size(), 40u);
  EXPECT_EQ(Lag(), 0);
  EXPECT_THAT(quiet.Text(), testing::HasSubstr("filters_of_group_differ"));
}

TEST_F(ShardTakersTest, AMessageThatFailedIsLeftForThoseThatTakeIt) {
  world.Start();
  Take(By("old", "created"));
  ASSERT_TRUE(world.Send("t", {"x"}, "paid").ok());
  const auto got = world.Receive("t", "g", By("new", "paid"));
  ASSERT_TRUE(got.ok());
  ASSERT_TRUE(world.Change("t", "g", got->front().receipt_handle, absl::Seconds(5)).ok());
  world.scheduler.RunFor(absl::Seconds(6));
  EXPECT_THAT(Take(By("old", "created")), IsEmpty());
  const auto again = world.Receive("t", "g", By("new", "paid"));
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ(again->front().attempt, 2);
}

TEST_F(ShardTakersTest, WhoWaitsLongestDoesNotKeepAMessageFromAnotherMemberThatWaits) {
  world.Start();
  std::map<std::string, std::optional<absl::StatusOr<std::vector<Delivered>>>> answers;
  for (const char* tag : {"a", "b", "c"}) {
    ReceiveCommand command = By(tag, tag);
    command.wait = absl::Seconds(20);
    world.shard->Receive(world.MakeReceive("t", "g", command),
                         [&answers, tag](auto result) { answers[tag] = std::move(result); });
  }
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(world.Send("t", {"for c"}, "c").ok());
  world.scheduler.RunUntilIdle();
  ASSERT_TRUE(answers["c"].has_value());
  EXPECT_EQ(ShardWorld::Body(answers["c"]->value().front()), "for c");
  EXPECT_FALSE(answers["a"].has_value());
  world.scheduler.RunFor(absl::Seconds(21));
  EXPECT_TRUE(answers["a"].has_value() && answers["b"].has_value());
}

TEST_F(ShardTakersTest, WhatOnlyAGoneMemberWantedIsOverAfterAWhile) {
  world.Start();
  Take(By("old", "created"));
  ASSERT_TRUE(world.Send("t", {"x"}, "created").ok());
  EXPECT_THAT(Take(By("new", "paid")), IsEmpty());
  EXPECT_EQ(Lag(), 1);
  for (absl::Duration left = world.options.filter_memory; left >= absl::ZeroDuration(); left -= absl::Seconds(10)) {
    world.scheduler.RunFor(absl::Seconds(10));
    EXPECT_THAT(Take(By("new", "paid")), IsEmpty());
  }
  EXPECT_EQ(Lag(), 0);
  EXPECT_EQ(world.counts.filtered, 1u);
}

// A new leader has not heard of all members when the first of them asks.
TEST_F(ShardTakersTest, AfterAServerRestartTheFirstMemberToAskSkipsNothingThatOthersWant) {
  for (const std::string topic : {"t", "orders"}) {
    SCOPED_TRACE(topic);
    if (world.shard == nullptr) world.Start();
    Take(By("old", "created"), topic);
    Take(By("new", "paid"), topic);
    for (int i = 0; i < 5; ++i) {
      if (topic == "t")
        ASSERT_TRUE(world.Send("t", {absl::StrCat("p-", i)}, "paid").ok());
      else
        SendOrder(absl::StrCat("p-", i), "paid");
    }
    world.scheduler.RunFor(absl::Seconds(1));
    world.Kill();
    world.Start();
    EXPECT_THAT(Take(By("old", "created"), topic), IsEmpty());
    world.scheduler.RunFor(absl::Seconds(20));
    EXPECT_EQ(Take(By("new", "paid"), topic).size(), 5u);
    EXPECT_EQ(Lag(), 0);
  }
}

// Goal: what members want outlives the server. Method: the server and one member are away together, for longer than the
// others have to ask; then the server twice.
TEST_F(ShardTakersTest, AMemberThatIsAwayTogetherWithTheServerMissesNothing) {
  for (const std::string topic : {"t", "orders"}) {
    SCOPED_TRACE(topic);
    if (world.shard == nullptr) world.Start();
    Take(By("old", "created"), topic);
    Take(By("new", "paid", 1000), topic);
    for (int i = 0; i < 5; ++i) {
      if (topic == "t")
        ASSERT_TRUE(world.Send("t", {absl::StrCat("p-", i)}, "paid").ok());
      else
        SendOrder(absl::StrCat("p-", i), "paid");
    }
    world.scheduler.RunFor(absl::Seconds(1));
    for (int restart = 0; restart < 2; ++restart) {
      world.Kill();
      world.Start();
      for (int i = 0; i < 10; ++i) {
        EXPECT_THAT(Take(By("old", "created"), topic), IsEmpty());
        world.scheduler.RunFor(absl::Seconds(10));
      }
    }
    EXPECT_EQ(Take(By("new again", "paid", 1000), topic).size(), 5u);
    EXPECT_EQ(Lag(), 0);
  }
}

TEST_F(ShardTakersTest, AfterAServerRestartAFailedMessageThatWasLeftForOthersComesAtOnce) {
  for (const std::string topic : {"t", "orders"}) {
    SCOPED_TRACE(topic);
    if (world.shard == nullptr) world.Start();
    Take(By("old", "created"), topic);
    Take(By("new", "paid"), topic);
    if (topic == "t")
      ASSERT_TRUE(world.Send("t", {"x"}, "paid").ok());
    else
      SendOrder("x", "paid");
    const auto got = world.Receive(topic, "g", By("new", "paid"));
    ASSERT_TRUE(got.ok());
    ASSERT_TRUE(world.Change(topic, "g", got->front().receipt_handle, absl::Seconds(1)).ok());
    world.scheduler.RunFor(absl::Seconds(2));
    EXPECT_THAT(Take(By("old", "created"), topic), IsEmpty());
    world.scheduler.RunFor(absl::Seconds(1));
    world.Kill();
    world.Start();
    world.scheduler.RunFor(absl::Seconds(1));
    EXPECT_THAT(Take(By("new", "paid"), topic), ElementsAre("x"));
  }
}

// Clients find their way to the new shard one after the other.
TEST_F(ShardTakersTest, WhereATopicMovedToTheFirstMemberToAskSkipsNothingThatOthersWant) {
  for (const std::string topic : {"moved", "moved-orders"}) {
    SCOPED_TRACE(topic);
    const bool in_order = topic == "moved-orders";
    world.definitions.topics[topic] = {.name = topic,
                                       .topic_id = in_order ? 902u : 901u,
                                       .version = 901,
                                       .type = in_order ? index::TopicType::kFifo : index::TopicType::kNormal,
                                       .queues = 1,
                                       .shards = {world.options.name},
                                       .closed = {{.shard = "the old one", .ends = {0}}}};
    if (world.shard == nullptr) world.Start();
    if (in_order)
      SendOrder("x", "paid", topic);
    else
      ASSERT_TRUE(world.Send(topic, {"x"}, "paid").ok());
    EXPECT_THAT(Take(By("old", "created"), topic), IsEmpty());
    world.scheduler.RunFor(absl::Seconds(30));
    EXPECT_THAT(Take(By("old", "created"), topic), IsEmpty());
    EXPECT_THAT(Take(By("new", "paid"), topic), ElementsAre("x"));
  }
}

TEST_F(ShardTakersTest, WhereATopicLeavesNothingIsSkippedThatAMemberAtItsNewShardWants) {
  world.Start();
  Take(By("old", "created"));
  index::TopicDefinition topic = world.definitions.topics.at("t");
  topic.shards = {"the new one"};
  topic.closed = {{.shard = world.options.name, .ends = {}}};
  world.definitions.UpdateTopic(topic, [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));
  ASSERT_TRUE(world.Send("t", {"x"}, "paid").ok());

  EXPECT_THAT(Take(By("old", "created")), IsEmpty());
  world.scheduler.RunFor(absl::Seconds(30));

  EXPECT_THAT(Take(By("new", "paid")), ElementsAre("x"));
}

TEST_F(ShardTakersTest, AfterAServerRestartWhatNobodyWantsIsOverAsSoonAsAllLivingMembersMustHaveAsked) {
  world.Start();
  Take(By("one", "created"));
  ASSERT_TRUE(world.Send("t", {"no", "no"}, "other").ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  ASSERT_TRUE(world.Send("t", {"yes"}, "created").ok());
  EXPECT_THAT(Take(By("one", "created")), ElementsAre("yes")) << "nobody waits for that";
  EXPECT_EQ(Lag(), 2);
  world.scheduler.RunFor(absl::Seconds(26));
  EXPECT_THAT(Take(By("one", "created")), IsEmpty());
  EXPECT_EQ(Lag(), 0);
}

TEST_F(ShardTakersTest, TheOrderOfAMessageGroupHoldsBetweenMembersThatTakeDifferentMessages) {
  world.Start();
  Take(By("a", "a"), "orders");
  Take(By("b", "b"), "orders");
  SendOrder("k-1", "a");
  SendOrder("k-2", "b");
  SendOrder("k-3", "a");
  SendOrder("l-1", "b");
  EXPECT_THAT(Take(By("b", "b"), "orders"), ElementsAre("l-1")) << "k-2 waits for k-1";
  EXPECT_THAT(Take(By("a", "a"), "orders"), ElementsAre("k-1"));
  EXPECT_THAT(Take(By("a", "a"), "orders"), IsEmpty()) << "k-3 waits for k-2";
  EXPECT_THAT(Take(By("b", "b"), "orders"), ElementsAre("k-2"));
  EXPECT_THAT(Take(By("a", "a"), "orders"), ElementsAre("k-3"));
}

// ---- large messages

TEST_F(ShardTakersTest, AMessageThatAClientCannotReceiveHoldsUpNothingAndGoesToOneThatCan) {
  world.Start();
  Take(By("small", "*", 10'000));
  ASSERT_TRUE(world.Send("t", {"1", std::string(20'000, 'x'), "2"}).ok());
  EXPECT_THAT(Take(By("small", "*", 10'000)), UnorderedElementsAre("1", "2"));
  EXPECT_EQ(Lag(), 1);
  world.scheduler.RunFor(absl::Seconds(2));  // the first delay of the policy
  EXPECT_EQ(Take(By("any", "*")).size(), 1u);
  EXPECT_EQ(Lag(), 0);
  ASSERT_TRUE(world.Send("t", {std::string(20'000, 'x')}).ok());
  EXPECT_THAT(Take(By("small", "*", 10'000)), IsEmpty());
  EXPECT_EQ(Take(By("any", "*")).size(), 1u) << "at once, since it is known";
}

TEST_F(ShardTakersTest, AMessageThatNoClientCanReceiveIsADeadLetterAfterItsAttempts) {
  world.definitions.groups["g"] = {
      .name = "g", .version = 50, .retry = {.max_attempts = 3, .delays = {absl::Seconds(1)}}};
  world.Start();
  ASSERT_TRUE(world.Send("t", {std::string(20'000, 'x'), "good"}).ok());
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(world.counts.dead_lettered, i < 3 ? 0u : 1u);
    EXPECT_THAT(Take(By("small", "*", 10'000)),
                i == 0 ? ElementsAre("good") : testing::Matcher<std::vector<std::string>>(IsEmpty()));
    world.scheduler.RunFor(absl::Seconds(2));
  }
  EXPECT_EQ(Lag(), 0);
}

TEST_F(ShardTakersTest, AnAnswerHoldsNoMoreBytesThanItsBoundButOneMessageAtLeast) {
  world.Start();
  world.definitions.topics["one"] = {.name = "one", .topic_id = 901, .version = 901, .queues = 1};
  std::vector<std::string> bodies(8, std::string(100'000, 'x'));
  bodies.push_back(std::string(500'000, 'y'));
  ASSERT_TRUE(world.Send("one", bodies).ok());
  std::vector<size_t> sizes;
  for (auto got = world.Receive("one", "g"); got.ok(); got = world.Receive("one", "g")) sizes.push_back(got->size());
  EXPECT_THAT(sizes, ElementsAre(2, 2, 2, 2, 1));
}

}  // namespace
}  // namespace fulmar::broker
