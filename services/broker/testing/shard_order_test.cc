// The order of message groups, seen from outside: a whole shard (log, index, progress) on simulated time and disk.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/broker/testing/shard_torture.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

#define EXPECT_V2(status, code) EXPECT_EQ(V2CodeOf(status), code) << (status)

class ShardOrderTest : public testing::Test {
 protected:
  ShardOrderTest() : world(sim::TestSeed()) {
    world.definitions.topics["orders"] = {.name = "orders", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
    world.definitions.topics["mixed"] = {.name = "mixed", .topic_id = 901, .version = 901, .type = index::TopicType::kMixed, .queues = 2};
  }
  absl::StatusOr<std::vector<SendOutcome>> Send(const std::vector<std::string>& bodies, const std::string& topic = "orders") {
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    world.shard->Send(ShardWorld::MakeFifo(topic, bodies), [&](auto result) { answer = std::move(result); });
    return world.Await(answer);
  }
  // Of the last Get(), by body.
  std::string Handle(const std::string& body) { return handles.at(body); }
  std::vector<std::string> Get(ReceiveCommand command = {}, const std::string& group = "g") {
    const auto received = world.Receive("orders", group, std::move(command));
    std::vector<std::string> bodies;
    if (!received.ok()) return bodies;
    for (const Delivered& message : *received) {
      bodies.push_back(ShardWorld::Body(message));
      handles[bodies.back()] = message.receipt_handle;
      attempts[bodies.back()] = message.attempt;
    }
    return bodies;
  }
  absl::Status Ack(const std::string& body, const std::string& group = "g") { return world.Ack("orders", group, Handle(body)); }
  static ReceiveCommand With(int32_t max, absl::Duration invisible = absl::Seconds(30), std::string attempt_id = "") {
    ReceiveCommand command;
    command.max_messages = max;
    command.invisible_duration = invisible;
    command.attempt_id = std::move(attempt_id);
    return command;
  }
  // The consumer has a connection: silence does not mean that it has gone.
  void Connect() { world.shard->ClientStream({.client_id = "consumer"}, +1); }
  static ReceiveCommand Push(int32_t max = 32, std::string attempt_id = "") {
    ReceiveCommand command = With(max, absl::ZeroDuration(), std::move(attempt_id));
    command.auto_renew = true;
    return command;
  }
  common::LogCapture quiet;
  ShardWorld world;
  std::map<std::string, std::string> handles;
  std::map<std::string, int32_t> attempts;
};

// ---- sending

TEST_F(ShardOrderTest, AllMessagesOfAGroupLieInItsHomeQueueInTheOrderOfTheirComing) {
  world.Start();
  std::map<std::string, std::set<int32_t>> queues;
  for (int i = 0; i < 20; ++i) {
    for (const char* group : {"a", "b", "c", "d", "e", "f"}) {
      const auto sent = Send({absl::StrCat(group, "-", i)});
      ASSERT_TRUE(sent.ok()) << sent.status();
      queues[group].insert(sent->front().queue);
    }
  }
  std::set<int32_t> used;
  for (const auto& [group, of_group] : queues) {
    EXPECT_EQ(of_group.size(), 1u) << group;
    used.insert(*of_group.begin());
  }
  EXPECT_EQ(used.size(), 2u);
}

TEST_F(ShardOrderTest, TheHashThatChoosesAHomeNeverChanges) {
  EXPECT_EQ(MessageGroupHash("order-1"), MessageGroupHash("order-1"));
  EXPECT_EQ(MessageGroupHash(""), 0u);
  EXPECT_EQ(MessageGroupHash("order-1"), 17631458686181642996u);
  EXPECT_EQ(MessageGroupHash("Bestellung \xc3\xa4"), 10491589306163145659u);
}

TEST_F(ShardOrderTest, EachTopicTakesItsOwnKindsOfMessages) {
  world.definitions.topics["normal"] = {.name = "normal", .topic_id = 950, .version = 950};
  world.Start();
  EXPECT_V2(world.Send("orders", {"x"}).status(), 40014);
  EXPECT_V2(Send({"a-1"}, "normal").status(), 40014);
  EXPECT_TRUE(Send({"a-1"}, "mixed").ok());
  EXPECT_TRUE(world.Send("mixed", {"x"}).ok());
  SendCommand nameless = ShardWorld::MakeFifo("orders", {"a-1"});
  nameless.messages.front().group_hash = 0;
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world.shard->Send(std::move(nameless), [&](auto result) { answer = std::move(result); });
  EXPECT_V2(world.Await(answer).status(), 40006);
}

// ---- order

TEST_F(ShardOrderTest, NothingComesWhileAnEarlierMessageOfTheGroupIsUnacknowledgedAndOthersFlowOn) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "b-1", "b-2", "c-1"}).ok());
  EXPECT_THAT(Get(With(1)), ElementsAre(testing::AnyOf("a-1", "b-1", "c-1")));
  EXPECT_THAT(Get(With(1)), ElementsAre(testing::AnyOf("a-1", "b-1", "c-1")));
  EXPECT_THAT(Get(With(1)), ElementsAre(testing::AnyOf("a-1", "b-1", "c-1")));
  EXPECT_THAT(Get(With(10)), IsEmpty());
  ASSERT_TRUE(Ack("b-1").ok());
  EXPECT_THAT(Get(With(10)), ElementsAre("b-2"));
  EXPECT_THAT(Get(With(10)), IsEmpty());
  ASSERT_TRUE(Ack("a-1").ok());
  EXPECT_THAT(Get(With(10)), ElementsAre("a-2"));
}

TEST_F(ShardOrderTest, OneReceiveMayTakeSeveralOfAGroupButOneOfEachFirst) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3", "b-1"}).ok());
  const auto got = Get(With(3));
  ASSERT_EQ(got.size(), 3u);
  EXPECT_THAT((std::vector<std::string>{got[0], got[1]}), UnorderedElementsAre("a-1", "b-1"));
  EXPECT_EQ(got[2], "a-2");
}

TEST_F(ShardOrderTest, AParkedReceiveIsWokenWhenItsGroupIsFree) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(With(1)), ElementsAre("a-1"));
  std::optional<absl::StatusOr<std::vector<Delivered>>> parked;
  ReceiveCommand command = With(10);
  command.wait = absl::Seconds(20);
  world.shard->Receive(world.MakeReceive("orders", "g", command), [&](auto result) { parked = std::move(result); });
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_FALSE(parked.has_value());
  ASSERT_TRUE(Ack("a-1").ok());
  world.scheduler.RunUntilIdle();
  ASSERT_TRUE(parked.has_value());
  EXPECT_EQ(ShardWorld::Body(parked->value().front()), "a-2");
}

TEST_F(ShardOrderTest, AGroupMadeConcurrentExplicitlyGetsEverythingAtOnce) {
  world.definitions.groups["fast"] = {.name = "fast", .version = 50, .order = index::DeliveryOrder::kConcurrent};
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  EXPECT_EQ(Get(With(1), "fast").size(), 1u);
  EXPECT_EQ(Get(With(1), "fast").size(), 1u);
}

TEST_F(ShardOrderTest, AChangedOrderHoldsFromThenOnAndLosesNothing) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_THAT(Get(With(1)), ElementsAre("a-1"));
  world.definitions.UpdateGroup({.name = "g", .order = index::DeliveryOrder::kConcurrent}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Get(With(10)), ElementsAre("a-1", "a-2", "a-3"));
  ASSERT_TRUE(Ack("a-2").ok());
  world.definitions.UpdateGroup({.name = "g", .order = index::DeliveryOrder::kFifo}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Get(With(10)), IsEmpty()) << "a-1 and a-3 are out";
  EXPECT_TRUE(Ack("a-3").ok()) << "its handle is good";
  world.scheduler.RunFor(absl::Seconds(30));
  EXPECT_THAT(Get(With(1)), ElementsAre("a-1"));
  EXPECT_THAT(Get(With(10)), IsEmpty());
  EXPECT_TRUE(Ack("a-1").ok());
  EXPECT_THAT(Get(With(10)), ElementsAre("a-2", "a-3")) << "a-1 came again after their acknowledgements";
}

// What was out in the old order is out no more, also for the next leader: else it would be renewed for a client whose handle is void.
TEST_F(ShardOrderTest, AChangeOfOrderIsKeptOverARestartThoughNothingIsConsumedMeanwhile) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(Push()), ElementsAre("a-1"));
  world.scheduler.RunFor(absl::Seconds(1));  // that is written
  for (const index::DeliveryOrder order : {index::DeliveryOrder::kConcurrent, index::DeliveryOrder::kFifo}) {
    world.definitions.UpdateGroup({.name = "g", .order = order}, [](const auto&) {});
    world.scheduler.RunFor(absl::Seconds(1));
  }
  world.Stop();
  world.Start();
  EXPECT_THAT(Get(Push()), ElementsAre("a-1"));
}

// A leader that knows nothing of a delivery takes a push consumer's failure for a wish for more time.
TEST_F(ShardOrderTest, AHandleThatAChangeOfOrderHasVoidedStaysVoidOverARestart) {
  world.Start();
  ASSERT_TRUE(Send({"a-1"}).ok());
  ASSERT_THAT(Get(Push()), ElementsAre("a-1"));
  world.definitions.UpdateGroup({.name = "g", .order = index::DeliveryOrder::kConcurrent}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();

  EXPECT_V2(world.Change("orders", "g", Handle("a-1"), absl::Hours(10)).status(), 40013);
  EXPECT_THAT(Get(Push()), ElementsAre("a-1"));
}

TEST_F(ShardOrderTest, ARepeatedAttemptGetsAMessageWhoseEarlyAcknowledgementRanOutWhateverCameBetween) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(With(10, absl::Seconds(10), "first")), ElementsAre("a-1", "a-2"));
  ASSERT_TRUE(Ack("a-2").ok());
  const std::string longer = world.Change("orders", "g", Handle("a-1"), absl::Minutes(1)).value();
  ASSERT_TRUE(Send({"b-1"}).ok());
  ASSERT_THAT(Get(With(10, absl::Minutes(1), "second")), ElementsAre("b-1"));
  world.scheduler.RunFor(absl::Seconds(11));
  ASSERT_TRUE(world.Ack("orders", "g", longer).ok());
  ASSERT_TRUE(Send({"c-1"}).ok());

  EXPECT_THAT(Get(With(10, absl::Seconds(10), "first")), ElementsAre("a-2"));
  EXPECT_EQ(attempts["a-2"], 1);
}

// ---- push consumers

TEST_F(ShardOrderTest, APushConsumerGetsOneMessageOfEachGroupAndTheNextWhenItIsDone) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3", "b-1", "b-2"}).ok());
  EXPECT_THAT(Get(Push()), UnorderedElementsAre("a-1", "b-1"));
  EXPECT_THAT(Get(Push()), IsEmpty());
  ASSERT_TRUE(Ack("b-1").ok());
  EXPECT_THAT(Get(Push()), ElementsAre("b-2")) << "the failing a-1 holds up nobody else";
  ASSERT_TRUE(world.Change("orders", "g", Handle("a-1"), absl::Seconds(5)).ok());
  EXPECT_THAT(Get(Push()), IsEmpty());
  world.scheduler.RunFor(absl::Seconds(6));
  EXPECT_THAT(Get(Push()), ElementsAre("a-1"));
}

TEST_F(ShardOrderTest, AGroupThatBecomesOrderedWhileItsPushConsumerWorksGetsNothingBehindWhatIsOut) {
  world.definitions.EnsureGroup({.name = "g", .order = index::DeliveryOrder::kConcurrent}, [](const auto&) {});
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3", "b-1"}).ok());
  ASSERT_THAT(Get(Push(2)), testing::SizeIs(2));
  ASSERT_THAT(Get(Push(10)), testing::SizeIs(2));
  ASSERT_TRUE(Send({"a-4", "b-2"}).ok());
  world.definitions.UpdateGroup({.name = "g", .order = index::DeliveryOrder::kFifo}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Get(Push()), IsEmpty());
  EXPECT_TRUE(Ack("a-3").ok());
  EXPECT_TRUE(Ack("a-1").ok());
  EXPECT_THAT(Get(Push()), IsEmpty()) << "a-2 is out";
  EXPECT_TRUE(Ack("a-2").ok());
  EXPECT_THAT(Get(Push()), ElementsAre("a-4"));
  EXPECT_TRUE(Ack("b-1").ok());
  EXPECT_THAT(Get(Push()), ElementsAre("b-2"));
}

TEST_F(ShardOrderTest, APushConsumerThatAsksForALostAnswerGetsOneMessageOfEachGroupToo) {
  world.definitions.EnsureGroup({.name = "g", .order = index::DeliveryOrder::kConcurrent}, [](const auto&) {});
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(Push(10, "lost")), ElementsAre("a-1", "a-2"));
  world.definitions.UpdateGroup({.name = "g", .order = index::DeliveryOrder::kFifo}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Get(Push(10, "lost")), ElementsAre("a-1"));
  EXPECT_EQ(attempts["a-1"], 1);
  EXPECT_TRUE(Ack("a-1").ok());
  EXPECT_THAT(Get(Push(10, "next")), ElementsAre("a-2"));
  EXPECT_EQ(attempts["a-2"], 1);
}

// ---- acknowledgements out of order

TEST_F(ShardOrderTest, AnAcknowledgementBehindAnOpenMessageIsOkAndCountsWithIt) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_EQ(Get(With(3)).size(), 3u);
  EXPECT_TRUE(Ack("a-3").ok());
  EXPECT_TRUE(Ack("a-2").ok());
  EXPECT_EQ(world.Group("g")->queues[0].lag + world.Group("g")->queues[1].lag, 3);
  EXPECT_TRUE(Ack("a-1").ok());
  EXPECT_EQ(world.Group("g")->queues[0].lag + world.Group("g")->queues[1].lag, 0);
  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_THAT(Get(With(10)), IsEmpty());
}

TEST_F(ShardOrderTest, WhatWasAcknowledgedBehindAnOpenMessageComesAgainWhenItsTimeEndsFirst) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_EQ(Get(With(3)).size(), 3u);
  ASSERT_TRUE(Ack("a-2").ok());
  world.scheduler.RunFor(absl::Seconds(31));
  EXPECT_THAT(Get(With(10)), ElementsAre("a-1", "a-2", "a-3"));
  EXPECT_EQ(attempts["a-2"], 2);
}

TEST_F(ShardOrderTest, TheLastAttemptMakesADeadLetterAndTheGroupGoesOn) {
  world.definitions.groups["g"] = {.name = "g", .version = 50, .retry = {.max_attempts = 2, .delays = {}}};
  world.Start();
  Connect();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3", "a-4"}).ok());
  for (int attempt = 1; attempt <= 2; ++attempt) {
    ASSERT_THAT(Get(With(3)), ElementsAre("a-1", "a-2", "a-3"));
    ASSERT_TRUE(Ack("a-2").ok());
    world.scheduler.RunFor(absl::Seconds(31));
  }
  EXPECT_THAT(world.Drain("%DLQ%g", "undertaker"), ElementsAre("a-1"));
  EXPECT_THAT(Get(With(10)), ElementsAre("a-3", "a-4")) << "a-2 was acknowledged, and nobody need have tried a-3";
}

// Whoever takes a message group in order stops at a failing message: those behind it must not use up their attempts with it.
TEST_F(ShardOrderTest, GoodMessagesBehindAFailingOneAreTriedAfterItBecameADeadLetter) {
  world.definitions.groups["g"] = {.name = "g", .version = 50, .retry = {.max_attempts = 3, .delays = {}}};
  world.Start();
  Connect();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  for (int attempt = 1; attempt <= 3; ++attempt) {
    ASSERT_THAT(Get(With(3)), ElementsAre("a-1", "a-2", "a-3"));
    EXPECT_EQ(attempts["a-1"], attempt);
    EXPECT_EQ(attempts["a-2"], 1);
    world.scheduler.RunFor(absl::Seconds(31));
  }
  EXPECT_THAT(Get(With(3)), ElementsAre("a-2", "a-3"));
  EXPECT_TRUE(Ack("a-2").ok());
  EXPECT_TRUE(Ack("a-3").ok());
  EXPECT_THAT(world.Drain("%DLQ%g", "undertaker"), ElementsAre("a-1"));
}

TEST_F(ShardOrderTest, AMessageThatWasGivenBackUnseenCountsNoAttemptAndNeitherDoThoseBehindIt) {
  world.definitions.groups["g"] = {.name = "g", .version = 50, .retry = {.max_attempts = 1, .delays = {}}};
  world.Start();
  Connect();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_THAT(Get(With(2)), ElementsAre("a-1", "a-2"));
  world.shard->ReturnUndelivered("g", {Handle("a-1")});
  world.scheduler.RunFor(absl::Seconds(31));
  world.shard->ReturnUndelivered("g", {Handle("a-2")});  // too late to matter
  EXPECT_THAT(Get(With(10)), ElementsAre("a-1", "a-2", "a-3"));
  EXPECT_EQ(attempts["a-1"], 1);
  EXPECT_EQ(attempts["a-2"], 1);
}

TEST_F(ShardOrderTest, ANegativeAcknowledgementHoldsTheGroupUntilItsTime) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_EQ(Get(With(1)).size(), 1u);
  ASSERT_TRUE(world.Change("orders", "g", Handle("a-1"), absl::Seconds(5)).ok());
  world.scheduler.RunFor(absl::Seconds(4));
  EXPECT_THAT(Get(With(10)), IsEmpty());
  world.scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(Get(With(10)), ElementsAre("a-1", "a-2"));
}

TEST_F(ShardOrderTest, FilteredMessagesAreOverWithoutBreakingTheOrder) {
  world.Start();
  SendCommand command = ShardWorld::MakeFifo("orders", {"a-1", "a-2", "a-3"});
  for (size_t i = 0; i < 3; ++i) {
    MessageView view = *ParseMessageRecord(command.messages[i].record);
    view.tag = i == 1 ? "no" : "yes";
    view.tag_hash = TagHash(view.tag);
    command.messages[i].record = EncodeMessageRecord(view);
  }
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
  world.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
  ASSERT_TRUE(world.Await(sent).ok());
  ReceiveCommand receive = With(10);
  receive.filter = *Filter::Parse(FilterKind::kTag, "yes");
  EXPECT_THAT(Get(receive), ElementsAre("a-1", "a-3"));
  ASSERT_TRUE(Ack("a-3").ok());
  ASSERT_TRUE(Ack("a-1").ok());
  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_THAT(Get(receive), IsEmpty());
  EXPECT_EQ(world.Group("g")->queues[0].lag + world.Group("g")->queues[1].lag, 0);
}

// ---- lost answers

TEST_F(ShardOrderTest, TheSameAttemptIdGetsTheSameBatchWithFreshHandlesAndTheSameAttempt) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "b-1", "a-3"}).ok());
  const auto first = Get(With(3, absl::Seconds(30), "try-1"));
  ASSERT_EQ(first.size(), 3u);
  const std::string old_handle = Handle(first[0]);
  world.scheduler.RunFor(absl::Seconds(20));

  const auto again = Get(With(10, absl::Seconds(30), "try-1"));
  EXPECT_EQ(again, first);
  for (const std::string& body : again) EXPECT_EQ(attempts[body], 1) << body;
  EXPECT_V2(world.Ack("orders", "g", old_handle), 40013);
  world.scheduler.RunFor(absl::Seconds(20));  // 40 s after the first answer: the invisible time began anew
  EXPECT_THAT(Get(With(10, absl::Seconds(30), "try-2")), IsEmpty());
  for (const std::string& body : again) EXPECT_TRUE(Ack(body).ok()) << body;
  EXPECT_THAT(Get(With(10, absl::Seconds(30), "try-1")), ElementsAre("a-3")) << "nothing of it is out any more";
}

TEST_F(ShardOrderTest, OnlyWhatIsStillOutComesAgainAndNobodyElseGetsIt) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(With(2, absl::Seconds(30), "try-1")), ElementsAre("a-1", "a-2"));
  ReceiveCommand other = With(2, absl::Seconds(30), "try-1");
  other.client.client_id = "another";
  EXPECT_THAT(Get(other), IsEmpty());
  ASSERT_TRUE(Ack("a-1").ok());
  EXPECT_THAT(Get(With(2, absl::Seconds(30), "try-1")), ElementsAre("a-2"));
}

TEST_F(ShardOrderTest, ALostAnswerIsGivenAgainByTheServerThatStartedMeanwhile) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "b-1", "a-3"}).ok());
  const auto first = Get(With(3, absl::Minutes(30), "try-1"));
  ASSERT_EQ(first.size(), 3u);
  world.scheduler.RunFor(absl::Seconds(1));  // longer than progress takes to be kept
  world.Kill();
  world.Start();
  EXPECT_THAT(Get(With(10, absl::Minutes(30), "try-2")), IsEmpty());
  ReceiveCommand other = With(10, absl::Minutes(30), "try-1");
  other.client.client_id = "another";
  EXPECT_THAT(Get(other), IsEmpty());

  const auto again = Get(With(10, absl::Seconds(30), "try-1"));
  EXPECT_THAT(again, testing::UnorderedElementsAreArray(first));
  EXPECT_LT(std::find(again.begin(), again.end(), "a-1"), std::find(again.begin(), again.end(), "a-2"));
  for (const std::string& body : again) EXPECT_EQ(attempts[body], 1) << body;
  EXPECT_THAT(Get(With(10, absl::Seconds(30), "try-1")), testing::UnorderedElementsAreArray(first)) << "that answer was lost, too";
  for (const std::string& body : again) EXPECT_TRUE(Ack(body).ok()) << body;
  EXPECT_THAT(Get(With(10, absl::Seconds(30), "try-2")), ElementsAre("a-3"));
}

TEST_F(ShardOrderTest, ALostAnswerHasNoGapWhereAMessageWasGivenBackBeforeAKill) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_THAT(Get(With(3, absl::Minutes(30), "try-1")), ElementsAre("a-1", "a-2", "a-3"));
  world.shard->ReturnUndelivered("g", {Handle("a-2")});
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  EXPECT_THAT(Get(With(3, absl::Minutes(30), "try-1")), ElementsAre("a-1"));
}

TEST_F(ShardOrderTest, ALostAnswerHasNoGapWhereAnAcknowledgementHasRunOut) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_THAT(Get(With(3, absl::Seconds(30), "try-1")), ElementsAre("a-1", "a-2", "a-3"));
  ASSERT_TRUE(Ack("a-2").ok());
  world.scheduler.RunFor(absl::Seconds(31));  // nor a-1 in that time: so a-2 counts as not acknowledged
  EXPECT_THAT(Get(With(3, absl::Seconds(30), "try-1")), ElementsAre("a-1", "a-2", "a-3"));
}

TEST_F(ShardOrderTest, WhatWasGivenBackAfterItsAcknowledgementRanOutComesOnce) {
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2"}).ok());
  ASSERT_THAT(Get(With(2, absl::Seconds(10))), ElementsAre("a-1", "a-2"));
  ASSERT_TRUE(Ack("a-2").ok());
  world.scheduler.RunFor(absl::Seconds(11));
  ASSERT_TRUE(Ack("a-1").ok());
  world.shard->ReturnUndelivered("g", {Handle("a-2")});
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  EXPECT_THAT(Get(With(2)), ElementsAre("a-2"));
  EXPECT_TRUE(Ack("a-2").ok());
  EXPECT_THAT(Get(With(2)), IsEmpty());
}

TEST_F(ShardOrderTest, ABatchThatWasDeliveredJustBeforeAKillBlocksNobody) {
  world.options.progress_flush_interval = absl::Seconds(10);
  world.Start();
  ASSERT_TRUE(Send({"a-1", "a-2", "a-3"}).ok());
  ASSERT_THAT(Get(With(2, absl::Minutes(30), "try-1")), ElementsAre("a-1", "a-2"));
  world.Kill();
  world.Start();
  EXPECT_THAT(Get(With(2, absl::Minutes(30), "try-1")), ElementsAre("a-1", "a-2"));
  EXPECT_EQ(attempts["a-1"], 1);
}

// ---- many messages behind blocked groups

// Goal: others flow on without a bound on how far while messages stay unacknowledged for an hour; the index finds what waited.
TEST_F(ShardOrderTest, OthersFlowPastThousandsOfWaitingMessagesForAnHour) {
  constexpr int kBlocked = 100, kRounds = 60;
  world.options.log.segment_bytes = 8 << 20;
  world.Start();
  const auto send_all = [&](const std::string& prefix, int round) {
    std::vector<std::string> bodies;
    for (int i = 0; i < kBlocked; ++i) bodies.push_back(absl::StrCat(prefix, i, "-", round));
    ASSERT_TRUE(Send(bodies).ok());
  };
  send_all("slow", 0);
  std::set<std::string> blocked;
  while (true) {
    const auto got = Get(With(32, absl::Hours(2)));
    if (got.empty()) break;
    blocked.insert(got.begin(), got.end());
  }
  ASSERT_EQ(blocked.size(), static_cast<size_t>(kBlocked));
  for (int round = 1; round <= kRounds; ++round) {
    send_all("slow", round);
    ASSERT_TRUE(Send({absl::StrCat("free-", round)}).ok());
    if (round % 15 == 0) world.scheduler.RunFor(absl::Minutes(15));
  }
  for (int round = 1; round <= kRounds;) {
    const auto got = Get();
    ASSERT_FALSE(got.empty());
    for (const std::string& body : got) {
      EXPECT_EQ(body, absl::StrCat("free-", round++));
      EXPECT_TRUE(Ack(body).ok());
    }
  }
  EXPECT_THAT(Get(), IsEmpty());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  EXPECT_THAT(Get(), IsEmpty());
  EXPECT_EQ(world.Group("g")->queues[0].lag + world.Group("g")->queues[1].lag, kBlocked * (kRounds + 1));
  for (const std::string& body : blocked) EXPECT_TRUE(Ack(body).ok()) << body;
  std::map<std::string, int> last;
  for (auto got = Get(); !got.empty(); got = Get()) {
    for (const std::string& body : got) {
      const std::vector<std::string> parts = absl::StrSplit(body, '-');
      EXPECT_EQ(std::stoi(parts[1]), ++last[parts[0]]) << body;
      EXPECT_TRUE(Ack(body).ok());
    }
  }
  EXPECT_EQ(last.size(), static_cast<size_t>(kBlocked));
  for (const auto& [group, number] : last) EXPECT_EQ(number, kRounds) << group;
}

TEST_F(ShardOrderTest, RetentionTakesWaitingMessagesAndTheirRowsInTheIndex) {
  world.options.log.segment_bytes = 64 << 10;
  world.options.retention_time = world.options.retention_keep_unconsumed = absl::Hours(1);
  world.Start();
  const std::string filler(2000, 'x');
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(Send({absl::StrCat("a-", i, "-", filler)}).ok());
  ASSERT_EQ(Get(With(1, absl::Hours(3))).size(), 1u);
  world.scheduler.RunFor(absl::Hours(2));
  for (int i = 0; i < 40; ++i) ASSERT_TRUE(world.Send("other", {filler}).ok());
  ASSERT_TRUE(Send({"a-100"}).ok());
  world.scheduler.RunFor(absl::Minutes(5));

  ASSERT_GT(world.counts.lost, 60u);
  size_t in_blocks = 0;
  for (auto it = world.kv->Scan("b", "c"); it->Valid(); it->Next()) in_blocks += index::GroupIndex::DecodeRow(it->value(), 0)->size();
  EXPECT_EQ(in_blocks, 96 - world.counts.lost / index::kTestBlockOffsets * index::kTestBlockOffsets);
  std::vector<std::string> rest;
  for (auto got = Get(); !got.empty(); got = Get()) {
    for (const std::string& body : got) {
      rest.push_back(body);
      EXPECT_TRUE(Ack(body).ok());
    }
  }
  EXPECT_EQ(rest.size(), 101 - world.counts.lost);
  EXPECT_EQ(rest.back(), "a-100");
  EXPECT_EQ(world.Group("g")->queues[0].lag + world.Group("g")->queues[1].lag, 0);
}

// ---- crashes

// Goal: the order of every message group holds and nothing is lost over any crash. Method: lives of random length end by kill -9 or power
// loss; clients forget, give back, acknowledge in any order and repeat attempt ids. Replay: FULMAR_SEED=<seed>.
TEST(ShardOrderCrashTest, TheOrderOfEveryMessageGroupHoldsOverAnyCrash) {
  const uint64_t seed = sim::TestSeed();
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed));
  common::LogCapture quiet;
  size_t delivered = 0;
  for (uint64_t run = 0; run < 12; ++run) {
    ShardTorture torture(seed + run, {.message_groups = true});
    for (int life = 0; life < 12; ++life) torture.Life(ShardTorture::End::kAny);
    torture.Finish();
    ASSERT_TRUE(torture.history.problems().empty()) << "run " << run << ": " << torture.history.Report();
    delivered += torture.history.delivered();
  }
  EXPECT_GT(delivered, 1000u);
}

// Goal: the checker above can fail. Method: the same over a group that was made concurrent, which keeps no order.
TEST(ShardOrderCrashTest, TheCheckerFindsAGroupWithoutOrder) {
  common::LogCapture quiet;
  ShardTorture torture(sim::TestSeed(), {.message_groups = true, .order = index::DeliveryOrder::kConcurrent});
  for (int life = 0; life < 12; ++life) torture.Life(ShardTorture::End::kAny);
  torture.Finish();
  EXPECT_FALSE(torture.history.problems().empty());
}

}  // namespace
}  // namespace fulmar::broker
