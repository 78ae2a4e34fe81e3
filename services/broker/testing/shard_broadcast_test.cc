// Broadcast groups, seen from outside: a whole shard on simulated time and disk.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <utility>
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
using testing::SizeIs;
using testing::UnorderedElementsAre;

#define EXPECT_V2(status, code) EXPECT_EQ(V2CodeOf(status), code) << (status)

class ShardBroadcastTest : public testing::Test {
 protected:
  ShardBroadcastTest() : world(sim::TestSeed()) { DefineGroup({}); }

  void DefineGroup(index::GroupDefinition group) {
    group.name = "g";
    group.mode = index::ConsumeMode::kBroadcast;
    group.created = world.clock.Now();
    world.definitions.groups["g"] = group;
  }
  void Update(index::GroupDefinition group) {
    std::optional<absl::StatusOr<index::GroupDefinition>> answer;
    world.definitions.UpdateGroup(std::move(group), [&](auto result) { answer = std::move(result); });
    ASSERT_TRUE(world.Await(answer).ok());
    world.scheduler.RunFor(absl::Milliseconds(100));
  }
  // What a client does when it starts: a telemetry stream, and settings.
  absl::Status Connect(const std::string& client) {
    world.shard->ClientStream({.client_id = client}, +1);
    std::optional<absl::StatusOr<bool>> answer;
    world.shard->Subscribe({.client_id = client}, "g", {"t"}, [&](const absl::Status& status) {
      answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status);
    });
    return world.Await(answer).status();
  }
  // The process is killed: all that the server sees is that its connections end.
  void Disconnect(const std::string& client) {
    world.shard->ClientStream({.client_id = client}, -1);
    world.scheduler.RunFor(absl::Milliseconds(1));
  }
  std::vector<Delivered> Take(const std::string& client, absl::Duration invisible = absl::Seconds(30), const std::string& topic = "t") {
    ReceiveCommand command;
    command.client.client_id = client;
    command.invisible_duration = invisible;
    return world.Receive(topic, "g", std::move(command)).value_or(std::vector<Delivered>());
  }
  // As a push consumer asks.
  std::vector<Delivered> Push(const std::string& client) {
    return world.Receive("t", "g", {.client = {.client_id = client}, .auto_renew = true}).value_or(std::vector<Delivered>());
  }
  // All that the client can get, acknowledged.
  std::vector<std::string> Drain(const std::string& client, const std::string& topic = "t") {
    std::vector<std::string> bodies;
    while (true) {
      const std::vector<Delivered> taken = Take(client, absl::Seconds(30), topic);
      if (taken.empty()) return bodies;
      for (const Delivered& message : taken) {
        bodies.push_back(ShardWorld::Body(message));
        EXPECT_TRUE(world.Ack(topic, "g", message.receipt_handle).ok());
      }
    }
  }
  void Send(const std::vector<std::string>& bodies) { ASSERT_TRUE(world.Send("t", bodies).ok()); }
  // Clients stay alive by their heartbeats.
  void Pass(absl::Duration time, const std::vector<std::string>& living) {
    for (absl::Duration passed; passed < time; passed += absl::Seconds(20)) {
      for (const std::string& client : living) world.shard->TouchClient({.client_id = client}, "g");
      world.scheduler.RunFor(absl::Seconds(20));
    }
  }

  common::LogCapture quiet;
  ShardWorld world;
};

TEST_F(ShardBroadcastTest, ABusyClientMissesNothingAfterItsGroupBecameABroadcastGroupOrWasMadeAgain) {
  index::GroupDefinition broadcast = world.definitions.groups["g"];
  world.definitions.groups["g"].mode = index::ConsumeMode::kClustering;
  world.Start();
  const auto stay_busy = [&] {
    for (int beats = 0; beats < 6; ++beats) {
      world.shard->TouchClient({.client_id = "busy@1"}, "g");
      world.scheduler.RunFor(absl::Seconds(10));
    }
  };
  ASSERT_THAT(Drain("busy@1"), IsEmpty());
  stay_busy();

  Update(broadcast);
  ASSERT_TRUE(world.Send("t", {"after the change"}).ok());
  stay_busy();
  EXPECT_THAT(Drain("busy@1"), ElementsAre("after the change"));

  world.definitions.DeleteGroup("g", [](const auto&) {});
  stay_busy();
  broadcast.created = world.clock.Now();
  Update(broadcast);
  ASSERT_TRUE(world.Send("t", {"in the new group"}).ok());
  stay_busy();
  EXPECT_THAT(Drain("busy@1"), ElementsAre("in the new group"));
}

TEST_F(ShardBroadcastTest, TheFirstClientBeginsAtTheGroupsCreationAndLaterOnesAtTheSlowest) {
  world.definitions.groups.clear();
  world.Start();
  Send({"before"});
  world.scheduler.RunFor(absl::Minutes(1));
  DefineGroup({});
  Send({"1"});
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  Send({"2", "3"});
  EXPECT_THAT(Drain("a@1"), UnorderedElementsAre("1", "2", "3"));
  ASSERT_TRUE(Connect("c@1").ok());
  Send({"4"});
  for (const char* const client : {"b@1", "c@1"}) EXPECT_THAT(Drain(client), UnorderedElementsAre("1", "2", "3", "4"));
  EXPECT_THAT(Drain("a@1"), ElementsAre("4"));
  ASSERT_TRUE(Connect("d@1").ok());
  EXPECT_THAT(Drain("d@1"), IsEmpty());
}

// A client tells its new subscription only when it repeats its settings, minutes later. It asks for the route at once, and for messages within 5 s.
TEST_F(ShardBroadcastTest, AClientMissesNothingOfATopicThatItSubscribesToLater) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  world.shard->TouchClient({.client_id = "a@1"}, "g");
  const auto send_for_neighbour = [this](const std::string& topic, const std::string& body) {
    ASSERT_TRUE(world.Send(topic, {body}).ok());
    ASSERT_THAT(Drain("quick", topic), ElementsAre(body));
  };
  send_for_neighbour("later", "before");
  Pass(absl::Seconds(20), {"a@1", "quick"});
  send_for_neighbour("later", "just before");
  world.shard->ClientLooksFor({.client_id = "a@1"}, "later");
  send_for_neighbour("later", "1");
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(Drain("a@1", "later"), ElementsAre("1"));

  send_for_neighbour("elsewhere", "before");  // a registry answers for the route
  Pass(absl::Seconds(20), {"a@1", "quick"});
  send_for_neighbour("elsewhere", "1");
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(Drain("a@1", "elsewhere"), ElementsAre("1"));
}

TEST_F(ShardBroadcastTest, AReceiveThatWaitsIsWokenForEachClient) {
  world.Start();
  std::map<std::string, std::string> got;
  for (const std::string client : {"a@1", "b@1"}) {
    ASSERT_TRUE(Connect(client).ok());
    world.shard->Receive(world.MakeReceive("t", "g", {.client = {.client_id = client}, .wait = absl::Seconds(20)}), [&got, client](auto received) {
      ASSERT_TRUE(received.ok()) << received.status();
      got[client] = ShardWorld::Body(received->front());
    });
  }
  Send({"x"});
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return got.size() == 2; }, absl::Seconds(1)));
}

TEST_F(ShardBroadcastTest, AFailureIsTriedAgainForThatClientAndEndsAsADeadLetter) {
  DefineGroup({.retry = {.max_attempts = 2, .delays = {}}});
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  Send({"x"});
  EXPECT_THAT(Drain("b@1"), ElementsAre("x"));
  ASSERT_THAT(Take("a@1", absl::Seconds(10)), SizeIs(1));
  Pass(absl::Seconds(20), {"a@1", "b@1"});
  const std::vector<Delivered> again = Take("a@1", absl::Seconds(10));
  ASSERT_THAT(again, SizeIs(1));
  EXPECT_EQ(again.front().attempt, 2);
  Pass(absl::Seconds(20), {"a@1", "b@1"});
  EXPECT_THAT(Take("a@1"), IsEmpty());
  EXPECT_THAT(Take("b@1"), IsEmpty());
  EXPECT_EQ(world.counts.given_up, 1u);
  EXPECT_EQ(world.counts.dead_lettered, 1u);
  EXPECT_EQ(ShardWorld::Body(world.Receive("%DLQ%g", "reader").value().at(0)), "x");
}

TEST_F(ShardBroadcastTest, EachClientsPlaceSurvivesAKilledServer) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  Send({"1", "2"});
  EXPECT_THAT(Drain("a@1"), UnorderedElementsAre("1", "2"));
  const std::vector<Delivered> taken = Take("b@1");
  ASSERT_THAT(taken, SizeIs(2));
  ASSERT_TRUE(world.Ack("t", "g", taken[0].receipt_handle).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  Send({"3"});
  EXPECT_THAT(Drain("a@1"), ElementsAre("3"));
  EXPECT_TRUE(world.Ack("t", "g", taken[1].receipt_handle).ok()) << "a handle outlives the server";
  EXPECT_THAT(Drain("b@1"), ElementsAre("3"));
}

TEST_F(ShardBroadcastTest, AClientThatWasAnsweredMissesNothingThoughTheServerIsKilledAtOnce) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  Send({"x"});
  world.Kill();
  world.Start();
  EXPECT_THAT(Drain("a@1"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, AClientThatStartsAgainGoesOnWhereTheOneBeforeStood) {
  world.Start();
  ASSERT_TRUE(Connect("host@10@0@a").ok());
  Send({"1", "2"});
  const std::vector<Delivered> taken = Take("host@10@0@a");
  ASSERT_THAT(taken, SizeIs(2));
  ASSERT_TRUE(world.Ack("t", "g", taken[0].receipt_handle).ok());
  Disconnect("host@10@0@a");  // with a message in its hands
  Send({"3"});
  ASSERT_TRUE(Connect("other-host@11@0@b").ok());
  EXPECT_THAT(Drain("other-host@11@0@b"), UnorderedElementsAre(ShardWorld::Body(taken[1]), "3"));
}

TEST_F(ShardBroadcastTest, APlaceThatNewcomersHavePassedStillWaitsForItsOwnClient) {
  world.options.broadcast_retention = absl::Minutes(5);
  world.Start();
  for (const char* const client : {"away", "stays"}) ASSERT_TRUE(Connect(client).ok());
  Disconnect("away");
  Send({"1"});
  ASSERT_THAT(Drain("stays"), ElementsAre("1"));
  Pass(absl::Minutes(7), {"stays"});
  world.Kill();
  world.Start();

  ASSERT_TRUE(Connect("new").ok());

  EXPECT_THAT(Drain("new"), IsEmpty());
  EXPECT_THAT(Drain("away"), ElementsAre("1"));
}

TEST_F(ShardBroadcastTest, AllSuccessorsGetWhatWasSentWhileNobodyWasThereHoweverLongThatWas) {
  world.options.broadcast_retention = absl::Minutes(5);
  world.Start();
  for (const char* const client : {"a@1", "b@1"}) ASSERT_TRUE(Connect(client).ok());
  Send({"done"});
  for (const char* const client : {"a@1", "b@1"}) {
    ASSERT_THAT(Drain(client), ElementsAre("done"));
    Disconnect(client);
  }
  Send({"meanwhile"});
  Pass(absl::Minutes(20), {});

  for (const char* const client : {"c@1", "d@1"}) {
    ASSERT_TRUE(Connect(client).ok());
    EXPECT_THAT(Drain(client), ElementsAre("meanwhile")) << client;
    Pass(absl::Minutes(1), {"c@1"});
  }
}

TEST_F(ShardBroadcastTest, EachPodOfARollingRestartGetsWhatItsPredecessorMissedAndNoMore) {
  world.Start();
  std::vector<std::string> pods = {"a@1", "b@1", "c@1"};
  for (const std::string& pod : pods) ASSERT_TRUE(Connect(pod).ok());
  for (std::string& pod : pods) {
    Disconnect(pod);
    const std::string body = "without " + std::exchange(pod, "new-" + pod);
    Send({body});
    for (const std::string& other : pods) {
      if (other == pod) continue;
      EXPECT_THAT(Drain(other), ElementsAre(body));
    }
    ASSERT_TRUE(Connect(pod).ok());
    EXPECT_THAT(Drain(pod), ElementsAre(body));
    Pass(absl::Seconds(40), pods);
  }
}

TEST_F(ShardBroadcastTest, AGuestDoesNotUseUpThePlaceOfAStoppedMember) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  Disconnect("a@1");
  Send({"meanwhile"});
  Pass(absl::Minutes(3), {});
  const auto taken = world.Receive("t", "g", {.client = {.client_id = "tool", .guest = ClientRef::Guest::kLooks}});
  ASSERT_THAT(taken.value(), SizeIs(1));
  ASSERT_TRUE(world.Ack("t", "g", taken->front().receipt_handle).ok());
  Pass(absl::Minutes(3), {});

  ASSERT_TRUE(Connect("a@2").ok());

  EXPECT_THAT(Drain("a@2"), ElementsAre("meanwhile"));
}

TEST_F(ShardBroadcastTest, ANewLeaderKnowsWhichPlacesHaveASuccessor) {
  world.Start();
  for (const std::string client : {"a@1", "b@1", "c@1"}) {
    Send({client});
    ASSERT_TRUE(Connect(client).ok());
    EXPECT_THAT(Drain(client), ElementsAre(client));
    Disconnect(client);
    world.scheduler.RunFor(absl::Seconds(3));
    world.Kill();
    world.Start();
  }

  EXPECT_THAT(Drain("a@1"), UnorderedElementsAre("b@1", "c@1")) << "it was not gone for good";
}

TEST_F(ShardBroadcastTest, AClientThatWasIdleForLongOutlivesARestart) {
  world.options.broadcast_retention = absl::Minutes(1);
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  Pass(absl::Minutes(15), {"a@1"});
  world.Kill();
  world.Start();
  Send({"x"});
  world.scheduler.RunFor(absl::Minutes(2));  // it has not called yet
  EXPECT_THAT(Drain("a@1"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ASlowClientReachesItsOwnBoundAndNobodyElses) {
  world.options.max_in_flight_per_group = 2;
  world.Start();
  ASSERT_TRUE(Connect("slow@1").ok());
  ASSERT_TRUE(Connect("quick@1").ok());
  Send({"1", "2", "3"});
  const std::vector<Delivered> taken = Take("slow@1");
  ASSERT_THAT(taken, SizeIs(2));
  EXPECT_THAT(Take("slow@1"), IsEmpty());
  EXPECT_THAT(Drain("quick@1"), UnorderedElementsAre("1", "2", "3"));
  ASSERT_TRUE(world.Ack("t", "g", taken[0].receipt_handle).ok());
  EXPECT_THAT(Take("slow@1"), SizeIs(1));
}

TEST_F(ShardBroadcastTest, TheNumberOfClientsIsBounded) {
  world.options.max_broadcast_clients = 2;
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  EXPECT_V2(Connect("c@1"), 42900);
  Disconnect("c@1");
  Disconnect("a@1");
  Pass(absl::Seconds(40), {"b@1"});
  EXPECT_TRUE(Connect("c@1").ok());
}

TEST_F(ShardBroadcastTest, MessageGroupsComeInOrderToEachClient) {
  world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  SendCommand command = ShardWorld::MakeSend("t", {"1", "2", "3"}, "");
  command.type = 2;
  for (NewMessage& message : command.messages) {
    MessageView view = *ParseMessageRecord(message.record);
    view.type = 2;
    view.group_hash = message.group_hash = MessageGroupHash("order");
    message.record = EncodeMessageRecord(view);
  }
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
  world.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
  ASSERT_TRUE(world.Await(sent).ok());
  ReceiveCommand one;
  one.client.client_id = "a@1";
  one.max_messages = 1;
  ASSERT_TRUE(world.Receive("t", "g", one).ok());
  EXPECT_THAT(Take("a@1"), IsEmpty()) << "the first one is out";
  EXPECT_THAT(Drain("b@1"), ElementsAre("1", "2", "3"));
}

TEST_F(ShardBroadcastTest, TheModeCanBeChangedAndEachModeKeepsItsPlace) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  Send({"1"});
  index::GroupDefinition group = world.definitions.groups["g"];
  group.mode = index::ConsumeMode::kClustering;
  Update(group);
  EXPECT_THAT(Drain("a@1"), ElementsAre("1"));
  EXPECT_THAT(Drain("b@1"), IsEmpty()) << "they share now";
  Send({"2"});
  group.mode = index::ConsumeMode::kBroadcast;
  Update(group);
  EXPECT_THAT(Drain("a@1"), UnorderedElementsAre("1", "2"));
  group.mode = index::ConsumeMode::kClustering;
  Update(group);
  EXPECT_THAT(Drain("b@1"), ElementsAre("2"));
}

TEST_F(ShardBroadcastTest, AResetMovesAllClientsAndASuspensionStopsAll) {
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  Send({"1", "2"});
  EXPECT_THAT(Drain("a@1"), SizeIs(2));
  const auto reset = [&](ResetOffset to) {
    std::optional<absl::StatusOr<bool>> answer;
    world.shard->ResetGroupOffset("g", "t", to, [&](const absl::Status& status) {
      answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status);
    });
    return world.Await(answer).status();
  };
  ASSERT_TRUE(reset({.policy = OffsetPolicy::kBeginning, .time = {}, .offset = {}}).ok());
  EXPECT_THAT(Drain("a@1"), SizeIs(2));
  ASSERT_TRUE(reset({.policy = OffsetPolicy::kEnd, .time = {}, .offset = {}}).ok());
  EXPECT_THAT(Drain("b@1"), IsEmpty());
  Send({"3"});
  index::GroupDefinition group = world.definitions.groups["g"];
  group.suspended = true;
  Update(group);
  EXPECT_THAT(Take("a@1"), IsEmpty());
  group.suspended = false;
  Update(group);
  EXPECT_THAT(Drain("a@1"), ElementsAre("3"));
  EXPECT_THAT(Drain("b@1"), ElementsAre("3"));
}

TEST_F(ShardBroadcastTest, PlacesSurviveWhileTheOffsetServiceIsAwayAndSegmentsGo) {
  world.options.retention_time = absl::Minutes(1);
  world.Start();
  ASSERT_TRUE(Connect("a@1").ok());
  ASSERT_TRUE(Connect("b@1").ok());
  world.progress.away = true;
  Send({"1", "2"});
  EXPECT_THAT(Drain("a@1"), SizeIs(2));
  for (int i = 0; i < 3; ++i) {
    for (int j = 0; j < 12; ++j) Send({std::string(100'000, 'x')});
    Drain("a@1");
    Pass(absl::Minutes(2), {"a@1", "b@1"});
  }
  Send({"last"});
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.progress.away = false;
  world.Start();
  EXPECT_THAT(Drain("a@1"), ElementsAre("last"));
  EXPECT_THAT(Drain("b@1"), testing::Contains("last"));
}

TEST_F(ShardBroadcastTest, OffsetsOfPullingClientsAreTheirOwn) {
  world.Start();
  Send({"1", "2", "3", "4", "5", "6", "7", "8"});
  const auto update = [&](const std::string& client, int64_t offset) {
    std::optional<absl::StatusOr<bool>> answer;
    world.shard->UpdateOffset({.client_id = client}, "t", "g", 0, offset, [&](const absl::Status& status) {
      answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status);
    });
    return world.Await(answer).status();
  };
  const auto get = [&](const std::string& client) {
    std::optional<absl::StatusOr<int64_t>> answer;
    world.shard->GetOffset({.client_id = client}, "t", "g", 0, [&](auto offset) { answer = offset; });
    return world.Await(answer);
  };
  ASSERT_TRUE(update("a@1", 1).ok());
  ASSERT_TRUE(update("b@1", 2).ok());
  EXPECT_EQ(get("a@1").value(), 1);
  EXPECT_EQ(get("b@1").value(), 2);
  EXPECT_V2(get("c@1").status(), 40404);
}

TEST_F(ShardBroadcastTest, DescribeShowsEachClientAndTheLagIsThatOfTheLastOneHere) {
  world.Start();
  for (const char* client : {"a@1", "b@1", "gone@1"}) ASSERT_TRUE(Connect(client).ok());
  Send({"1"});
  Disconnect("gone@1");
  Pass(absl::Minutes(2), {"a@1", "b@1"});
  Send({"2", "3"});
  EXPECT_THAT(Drain("a@1"), SizeIs(3));
  const GroupState state = world.Group("g").value();
  std::map<std::string, int64_t> lag;
  for (const GroupQueueState& queue : state.queues) lag[queue.client_id] += queue.lag;
  EXPECT_THAT(lag, UnorderedElementsAre(testing::Pair("a@1", 0), testing::Pair("b@1", 3), testing::Pair("gone@1", 3)));
  std::map<std::string, bool> here;
  for (const InstanceState& instance : state.instances) here[instance.client_id] = instance.here;
  EXPECT_THAT(here, UnorderedElementsAre(testing::Pair("a@1", true), testing::Pair("b@1", true), testing::Pair("gone@1", false)));
  std::optional<absl::StatusOr<std::vector<GroupLag>>> lags;
  world.shard->CollectLag([&](auto result) { lags = std::move(result); });
  ASSERT_THAT(world.Await(lags).value(), SizeIs(1));
  EXPECT_EQ((*lags)->front().lag, 3);
}

TEST_F(ShardBroadcastTest, TheLastClientsStayInTheLag) {
  world.options.log.tick_interval = absl::Minutes(10);
  world.options.broadcast_retention = absl::Hours(1);
  world.Start();
  for (const char* client : {"early@1", "last@1"}) ASSERT_TRUE(Connect(client).ok());
  Disconnect("early@1");
  Send({"1"});
  Pass(absl::Minutes(5), {"last@1"});
  EXPECT_THAT(Drain("last@1"), SizeIs(1));
  Disconnect("last@1");
  Pass(absl::Minutes(5), {});
  Send({"2", "3"});

  EXPECT_EQ(world.Ask<std::vector<GroupLag>>([&](auto done) { world.shard->CollectLag(done); }).value().at(0).lag, 2);
  Pass(absl::Hours(1), {});
  EXPECT_EQ(world.counts.lost, 0U);
  EXPECT_THAT(Drain("last@1"), UnorderedElementsAre("2", "3"));
}

// Its stream stays open, so it seems connected.
TEST_F(ShardBroadcastTest, ANewcomerGetsAtOnceWhatAClientHoldsWhoseMachineHasDied) {
  world.Start();
  ASSERT_TRUE(Connect("host@1").ok());
  Send({"unfinished"});
  ASSERT_THAT(Take("host@1", absl::Hours(1)), SizeIs(1));
  ASSERT_TRUE(Connect("other@2").ok());
  Send({"later"});

  EXPECT_THAT(Drain("other@2"), UnorderedElementsAre("unfinished", "later"));
}

TEST_F(ShardBroadcastTest, ACrashOfTheShardLosesNothingForAClientWhosePredecessorSeemsConnected) {
  world.Start();
  ASSERT_TRUE(Connect("host@1").ok());
  Send({"unfinished"});
  ASSERT_TRUE(Connect("host@2").ok());

  world.Kill();
  world.Start();

  EXPECT_THAT(Drain("host@2"), ElementsAre("unfinished"));
}

TEST_F(ShardBroadcastTest, TwoProgramsOfAHostMissNothingWhicheverStartsFirst) {
  world.Start();
  ASSERT_TRUE(Connect("host@first").ok());
  ASSERT_TRUE(Connect("host@second").ok());
  Disconnect("host@first");
  Send({"x"});
  ASSERT_THAT(Drain("host@second"), ElementsAre("x"));
  Disconnect("host@second");

  ASSERT_TRUE(Connect("host@3").ok());
  EXPECT_THAT(Drain("host@3"), ElementsAre("x"));
  ASSERT_TRUE(Connect("host@4").ok());
  Pass(absl::Seconds(40), {"host@3", "host@4"});  // the first shows that it lives
  EXPECT_THAT(Drain("host@4"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ABacklogOutlastsARestartAndTheSilentDeathOfItsNeighbour) {
  world.Start();
  ASSERT_TRUE(Connect("host@left").ok());
  ASSERT_TRUE(Connect("host@1").ok());
  Disconnect("host@left");
  Send({"x"});
  ASSERT_THAT(Drain("host@1"), ElementsAre("x"));
  Disconnect("host@1");
  ASSERT_TRUE(Connect("host@silent").ok());
  ASSERT_THAT(Drain("host@silent"), ElementsAre("x"));
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(Connect("host@3").ok());
  ASSERT_TRUE(Connect("host@4").ok());

  Pass(absl::Seconds(60), {"host@3", "host@4"});

  EXPECT_THAT(Drain("host@3"), ElementsAre("x"));
  EXPECT_THAT(Drain("host@4"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ASilentClientIsSucceededAlthoughAnotherHasLeftAndItsFirstSuccessorIsSilentToo) {
  world.Start();
  ASSERT_TRUE(Connect("host@1").ok());
  Send({"unfinished"});
  ASSERT_TRUE(Connect("host@visitor").ok());
  world.scheduler.RunFor(absl::Seconds(1));
  Pass(absl::Seconds(20), {"host@1"});
  Disconnect("host@visitor");
  ASSERT_TRUE(Connect("host@2").ok());
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(Connect("host@3").ok());

  Pass(absl::Seconds(40), {"host@3"});

  EXPECT_THAT(Drain("host@3"), ElementsAre("unfinished"));
}

TEST_F(ShardBroadcastTest, EachTopicOfAHostIsSucceededByItsOwnNextReader) {
  world.Start();
  ASSERT_THAT(Take("host@1", absl::Seconds(30), "other"), IsEmpty());
  ASSERT_TRUE(Connect("host@1").ok());
  Disconnect("host@1");
  ASSERT_TRUE(world.Send("other", {"x"}).ok());
  ASSERT_TRUE(Connect("host@2").ok());  // which reads only "t"
  Disconnect("host@2");
  world.scheduler.RunFor(absl::Hours(1));
  world.Kill();
  world.Start();

  ASSERT_TRUE(Connect("host@3").ok());

  EXPECT_THAT(Drain("host@3", "other"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, BothSuccessorsOfADeadMachineGetWhatOneOfItsClientsHadLeft) {
  world.Start();
  ASSERT_TRUE(Connect("host@behind").ok());
  ASSERT_TRUE(Connect("host@idle").ok());
  Send({"x"});
  ASSERT_THAT(Drain("host@idle"), ElementsAre("x"));
  Pass(absl::Seconds(20), {"host@behind", "host@idle"});
  ASSERT_TRUE(Connect("host@3").ok());
  ASSERT_TRUE(Connect("host@4").ok());

  Pass(absl::Seconds(60), {"host@3", "host@4"});

  EXPECT_THAT(Drain("host@3"), ElementsAre("x"));
  EXPECT_THAT(Drain("host@4"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, TheSuccessorOfAnIdleSilentClientDoesNotUseUpThePlaceOfOneThatHasLeft) {
  world.Start();
  ASSERT_TRUE(Connect("host@left").ok());
  ASSERT_TRUE(Connect("host@idle").ok());
  Disconnect("host@left");
  Send({"x"});
  ASSERT_THAT(Drain("host@idle"), ElementsAre("x"));
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(Connect("host@3").ok());
  ASSERT_TRUE(Connect("host@4").ok());

  Pass(absl::Seconds(60), {"host@3", "host@4"});

  EXPECT_THAT(Drain("host@3"), ElementsAre("x"));
  EXPECT_THAT(Drain("host@4"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ANeighbourDoesNotTakeThePlaceOfAClientThatFallsSilentWhenItStarts) {
  world.Start();
  ASSERT_TRUE(Connect("host@silent").ok());
  Pass(absl::Seconds(40), {"host@silent"});
  ASSERT_TRUE(Connect("host@neighbour").ok());
  Send({"x"});
  ASSERT_THAT(Drain("host@neighbour"), ElementsAre("x"));
  Pass(absl::Seconds(40), {"host@neighbour"});

  ASSERT_TRUE(Connect("host@3").ok());

  Pass(absl::Seconds(40), {"host@neighbour", "host@3"});
  EXPECT_THAT(Drain("host@3"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, AClientKeepsItsPlaceWhenTheOffsetServiceLosesItsDataWhileTheShardIsStopped) {
  world.Start();
  ASSERT_TRUE(Connect("host@1").ok());
  Pass(absl::Seconds(10), {"host@1"});
  Disconnect("host@1");
  Send({"x"});
  world.Kill();
  world.progress.kept.clear();
  world.Start();

  ASSERT_TRUE(Connect("host@2").ok());

  EXPECT_THAT(Drain("host@2"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ASucceededPlaceEndsWithItsMessagesAndTheLogDoesNotBringItBack) {
  world.options.retention_time = absl::Minutes(1);
  world.Start();
  for (const char* const client : {"first", "second"}) {
    ASSERT_TRUE(Connect(client).ok());
    Disconnect(client);
  }
  for (int i = 0; i < 24; ++i) Send({std::string(100'000, 'x')});
  Pass(absl::Seconds(40), {});
  ASSERT_THAT(world.Group("g")->instances, SizeIs(2));

  Pass(absl::Minutes(4), {});
  world.Kill();
  world.Start();

  EXPECT_THAT(world.Group("g")->instances, ElementsAre(testing::Field(&InstanceState::client_id, "second")));
}

TEST_F(ShardBroadcastTest, ASucceededPlaceHoldsNothingInATopicThatKeepsUnconsumedMessages) {
  world.options.retention_time = absl::Minutes(1);
  world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .queues = 1};
  world.definitions.topics["t"].retention.unconsumed = absl::Hours(720);
  world.Start();
  ASSERT_TRUE(Connect("first").ok());
  Disconnect("first");
  ASSERT_TRUE(Connect("second").ok());
  for (int i = 0; i < 24; ++i) Send({std::string(100'000, 'x')});
  ASSERT_THAT(Drain("second"), SizeIs(24));

  Pass(absl::Minutes(5), {"second"});

  EXPECT_GT(world.Group("g")->queues.front().min_offset, 0);
}

TEST_F(ShardBroadcastTest, TheSuccessorOfASilentClientReadsATopicThatWasCreatedAgainFromItsBeginning) {
  world.Start();
  ASSERT_TRUE(Connect("host@1").ok());
  world.definitions.DeleteTopic("t", [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  Send({"x"});
  world.scheduler.RunFor(absl::Seconds(1));

  ASSERT_TRUE(Connect("host@2").ok());
  EXPECT_THAT(Drain("host@2"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, ANewLeaderSkipsNothingOfATopicThatMayHaveBeenCreatedAgain) {
  world.definitions.topics["t"] = {.name = "t", .topic_id = 9, .version = 9, .shards = {"shard-a"}, .created = world.clock.Now()};
  world.Start();
  Send({"x"});
  world.Kill();
  world.Start();
  world.scheduler.RunFor(absl::Minutes(15));

  ASSERT_TRUE(Connect("me").ok());

  EXPECT_THAT(Drain("me"), ElementsAre("x"));
}

TEST_F(ShardBroadcastTest, EachReaderOfADeletedTopicHasASuccessorAtTheBeginningOfTheNewOne) {
  world.Start();
  for (const char* const client : {"stays", "goes"}) ASSERT_TRUE(Connect(client).ok());
  Disconnect("goes");
  world.definitions.DeleteTopic("t", [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  Send({"x"});
  world.definitions.topics["t"].created = world.clock.Now();
  world.definitions.UpdateTopic(world.definitions.topics["t"], [](const auto&) {});
  ASSERT_THAT(Drain("stays"), ElementsAre("x"));
  Pass(absl::Minutes(15), {"stays"});

  ASSERT_TRUE(Connect("successor").ok());
  EXPECT_THAT(Drain("successor"), ElementsAre("x"));
  ASSERT_TRUE(Connect("one more").ok());
  EXPECT_THAT(Drain("one more"), IsEmpty());
}

TEST_F(ShardBroadcastTest, TheSuccessorOfADeadMachineGetsWhatWasOnItsLastAttemptThere) {
  DefineGroup({.retry = {.max_attempts = 1, .delays = {}}});
  world.Start();
  ASSERT_TRUE(Connect("dead").ok());
  Send({"a", "b", "c"});
  ASSERT_THAT(Push("dead"), SizeIs(3));

  ASSERT_TRUE(Connect("next").ok());

  EXPECT_THAT(Drain("next"), UnorderedElementsAre("a", "b", "c"));
}

TEST_F(ShardBroadcastTest, SoDoesOneInAnOrderedTopic) {
  DefineGroup({.retry = {.max_attempts = 1, .delays = {}}});
  world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
  world.Start();
  ASSERT_TRUE(Connect("dead").ok());
  ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(ShardWorld::MakeFifo("t", {"a-1", "b-1", "c-1"}), done); }).ok());
  ASSERT_THAT(Push("dead"), SizeIs(3));

  ASSERT_TRUE(Connect("next").ok());

  EXPECT_THAT(Drain("next"), UnorderedElementsAre("a-1", "b-1", "c-1"));
}

TEST_F(ShardBroadcastTest, AMessageThatKillsAllPodsOfAnOrderedGroupBecomesADeadLetter) {
  DefineGroup({.retry = {.max_attempts = 2, .delays = {}}});
  world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 1};
  world.Start();
  std::vector<std::string> pods = {"a", "b"};
  for (const std::string& pod : pods) ASSERT_TRUE(Connect(pod).ok());
  ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(ShardWorld::MakeFifo("t", {"poison-1"}), done); }).ok());

  for (int start = 0; start < 20; ++start) {
    std::string& pod = pods[start % 2];
    if (!Push(pod).empty()) {
      Disconnect(pod);
      ASSERT_TRUE(Connect(pod += "'").ok());
    }
    Pass(absl::Seconds(20), pods);
  }

  for (const std::string& pod : pods) EXPECT_THAT(Push(pod), IsEmpty());
  EXPECT_GE(world.counts.dead_lettered, 2U);
}

TEST_F(ShardBroadcastTest, AMessageThatKillsEachSuccessorIsGivenUpInTheEnd) {
  DefineGroup({.retry = {.max_attempts = 2, .delays = {}}});
  world.Start();
  ASSERT_TRUE(Connect("host@0").ok());
  Send({"poison"});

  for (int start = 0; start < 6; ++start) {
    Push(absl::StrCat("host@", start));
    Disconnect(absl::StrCat("host@", start));
    ASSERT_TRUE(Connect(absl::StrCat("host@", start + 1)).ok());
    world.scheduler.RunFor(absl::Seconds(1));
  }

  EXPECT_THAT(Drain("host@6"), IsEmpty());
  EXPECT_GE(world.counts.dead_lettered, 1U);
}

TEST_F(ShardBroadcastTest, AClientReadsATopicThatWasCreatedAgainFromItsBeginning) {
  world.Start();
  ASSERT_TRUE(Connect("me").ok());
  world.definitions.DeleteTopic("t", [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  Send({"x"});

  Pass(absl::Minutes(1), {"me"});

  EXPECT_THAT(Drain("me"), ElementsAre("x"));
}

}  // namespace
}  // namespace fulmar::broker
