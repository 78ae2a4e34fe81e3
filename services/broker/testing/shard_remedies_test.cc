// What an operator can do about single messages and clients, and what a deletion does to a member that reads by offset.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;
using Action = SettleDeliveriesCommand::Action;
using State = OpenDelivery::State;
using Strings = std::vector<std::string>;

class ShardRemediesTest : public testing::Test {
 protected:
  ShardRemediesTest() {
    world.definitions.groups["g"] = {.name = "g", .version = 1, .retry = {.delays = {absl::Hours(1)}}};
    world.definitions.topics["t"] = {.name = "t", .topic_id = 51, .version = 51, .queues = 1};
    world.definitions.topics["f"] = {
        .name = "f", .topic_id = 52, .version = 52, .type = index::TopicType::kFifo, .queues = 1};
    world.Start();
  }

  void SendInOrder(const Strings& bodies) {
    ASSERT_TRUE(world
                    .Ask<std::vector<SendOutcome>>(
                        [&](auto done) { world.shard->Send(ShardWorld::MakeFifo("f", bodies), done); })
                    .ok());
  }
  // As a push consumer.
  std::vector<Delivered> Take(const std::string& client, const std::string& topic, int32_t most = 32) {
    ReceiveCommand command;
    command.client.client_id = client;
    command.auto_renew = true;
    command.max_messages = most;
    return world.Receive(topic, "g", command).value_or(std::vector<Delivered>());
  }
  std::vector<OpenDelivery> List(const std::string& client = "", State state = State::kAny) {
    const ListDeliveriesCommand command{.group = "g", .client_id = client, .state = state, .max = 100};
    return world.Ask<DeliveryList>([&](auto done) { world.shard->ListDeliveries(command, done); }).value().deliveries;
  }
  int32_t Settle(Action action, const std::vector<OpenDelivery>& deliveries) {
    return world.Ask<int32_t>([&](auto done) {
                  world.shard->SettleDeliveries({"g", action, deliveries}, done);
                })
        .value();
  }
  index::Balance Balance() {
    index::Balance sum;
    const GroupState group = world.Group("g").value();
    for (const GroupQueueState& queue : group.queues) sum += queue.balance;
    return sum;
  }
  static Strings Bodies(const std::vector<Delivered>& messages) {
    Strings bodies;
    for (const Delivered& one : messages) bodies.push_back(ShardWorld::Body(one));
    return bodies;
  }

  // The classic member "m".
  void Join() {
    world.shard->Join({.client = {.client_id = "m"}, .group = "g", .connection = 1, .topics = {{"t", "*"}}});
  }
  static PullCommand PullAt(int64_t offset, absl::Duration wait = absl::ZeroDuration()) {
    return {.client = {.client_id = "m"},
            .topic = "t",
            .group = "g",
            .offset = offset,
            .wait = wait,
            .has_queue = true,
            .refuse_outside = true};
  }
  PullOutcome Pull(int64_t offset) {
    return world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(PullAt(offset), done); }).value();
  }
  absl::Status Save(int64_t offset, const ClientRef& client = {.client_id = "m"}) {
    return world.Do([&](auto done) { world.shard->SaveOffset(client, "g", {"t", 0}, offset, done); });
  }
  void ConsumeTwoByOffset() {
    ASSERT_TRUE(world.Send("t", {"old", "old"}).ok());
    Join();
    ASSERT_TRUE(world
                    .Ask<int64_t>([&](auto done) {
                      world.shard->TakeQueue({.client = {.client_id = "m"}, .group = "g", .queue = {"t", 0}}, done);
                    })
                    .ok());
    ASSERT_THAT(Pull(0).messages, SizeIs(2));
    ASSERT_TRUE(Save(2).ok());
  }
  void MakeTopicAgain() {
    ASSERT_TRUE(world.Do([&](auto done) { world.definitions.DeleteTopic("t", done); }).ok());
    world.scheduler.RunFor(absl::Seconds(3));
    world.definitions.topics["t"] = {.name = "t", .topic_id = 1000, .version = 1000, .queues = 1};
    ASSERT_TRUE(world.Send("t", {"0", "1", "2"}).ok());
  }
  // Leaves the member's next pull, at its offset in the deleted topic, in `pull`.
  void ReturnLateToANewTopic(PullCommand& pull) {
    ConsumeTwoByOffset();
    world.scheduler.RunFor(absl::Hours(1));
    MakeTopicAgain();
    pull = PullAt(2);
    pull.client.remembers_offset = true;
    const auto locked = world.Ask<std::vector<QueueName>>([&](auto done) {
      world.shard->LockQueues(pull.client, "g", {{"t", 0}}, done);
    });
    ASSERT_THAT(locked.value(), SizeIs(1)) << "an ordered listener renews its lock first";
  }

  common::LogCapture quiet;
  ShardWorld world{sim::TestSeed()};
};

TEST_F(ShardRemediesTest, OnlyWhatOneConsumerHoldsComesAgainAndItsAttemptDoesNotCount) {
  ASSERT_TRUE(world.Send("t", {"hangs", "done", "other"}).ok());
  const Delivered held = Take("hanging", "t", 1).at(0);
  ASSERT_TRUE(world.Ack("t", "g", Take("well", "t", 1).at(0).receipt_handle).ok());
  ASSERT_THAT(Take("well", "t"), SizeIs(1));

  EXPECT_EQ(Settle(Action::kDeliverNow, List("hanging")), 1);

  EXPECT_FALSE(world.Ack("t", "g", held.receipt_handle).ok());
  const std::vector<Delivered> again = Take("well", "t");
  ASSERT_THAT(Bodies(again), ElementsAre("hangs"));
  EXPECT_EQ(again[0].attempt, 1);
}

TEST_F(ShardRemediesTest, AnOldListTouchesNoLaterDelivery) {
  ASSERT_TRUE(world.Send("t", {"a", "b"}).ok());
  const std::vector<Delivered> held = Take("one", "t");
  const std::vector<OpenDelivery> listed = List();
  ASSERT_TRUE(world.Ack("t", "g", held.at(1).receipt_handle).ok());
  ASSERT_EQ(Settle(Action::kDeliverNow, listed), 1);
  ASSERT_THAT(Take("one", "t"), SizeIs(1));

  EXPECT_EQ(Settle(Action::kDeliverNow, listed), 0);
  MakeTopicAgain();
  ASSERT_THAT(Take("one", "t"), SizeIs(3));
  EXPECT_EQ(Settle(Action::kSkip, listed), 0);
}

TEST_F(ShardRemediesTest, AWaitingMessageIsRetriedNowAsItsNextAttempt) {
  ASSERT_TRUE(world.Send("t", {"failed", "held"}).ok());
  ASSERT_TRUE(world.Change("t", "g", Take("one", "t").at(0).receipt_handle, absl::Seconds(1)).ok());

  EXPECT_EQ(Settle(Action::kDeliverNow, List("", State::kWaiting)), 1);

  const std::vector<Delivered> again = Take("one", "t");
  ASSERT_THAT(Bodies(again), ElementsAre("failed"));
  EXPECT_EQ(again[0].attempt, 2);
}

TEST_F(ShardRemediesTest, AnotherMessageAtTheListedOffsetIsLeftAlone) {
  ASSERT_TRUE(world.Send("t", {"new"}).ok());
  ASSERT_THAT(Take("one", "t"), SizeIs(1));
  auto lost_in_recovery = List("", State::kHeld);
  *lost_in_recovery.at(0).stored -= absl::Minutes(1);

  EXPECT_EQ(Settle(Action::kSkip, lost_in_recovery), 0);
  EXPECT_EQ(Settle(Action::kSkip, List("", State::kHeld)), 1);
}

TEST_F(ShardRemediesTest, AFailedMessageStillWaitsForItsRetryAfterARestart) {
  ASSERT_TRUE(world.Send("t", {"failed", "held"}).ok());
  ASSERT_TRUE(world.Change("t", "g", Take("one", "t").at(0).receipt_handle, absl::Seconds(1)).ok());
  world.scheduler.RunFor(absl::Seconds(3));

  world.Kill();
  world.Start();

  EXPECT_THAT(List("", State::kHeld), SizeIs(1));
  EXPECT_EQ(Settle(Action::kDeliverNow, List("", State::kWaiting)), 1);
  EXPECT_EQ(Take("one", "t").at(0).attempt, 2);
}

class ShardBlockerTest : public ShardRemediesTest, public testing::WithParamInterface<Action> {
 protected:
  void ExpectOneEnded() {
    const bool is_dead = GetParam() == Action::kDeadLetter;
    EXPECT_EQ(Balance().ended[is_dead ? index::Outcome::kDead : index::Outcome::kSkipped], 1);
    EXPECT_EQ(world.Drain("%DLQ%g", "undertaker").size(), is_dead ? 1U : 0U);
  }
};

TEST_P(ShardBlockerTest, ItsMessageGroupGoesOnInOrderAlsoAfterAKill) {
  SendInOrder({"a-poison", "a-1", "b-0", "a-2"});
  ASSERT_THAT(world.Receive("f", "g").value(), SizeIs(4));
  const std::vector<OpenDelivery> listed = List();
  ASSERT_EQ(listed.at(0).held_behind, 2);
  EXPECT_EQ(Settle(GetParam(), {listed.at(1)}), 0) << "it is not next";

  EXPECT_EQ(Settle(GetParam(), {listed.at(0)}), 1);
  EXPECT_EQ(Settle(GetParam(), {listed.at(0)}), 0);
  world.Kill();
  world.Start();

  EXPECT_THAT(Bodies(world.Receive("f", "g").value()), ElementsAre("a-1", "a-2"));
  ExpectOneEnded();
}

TEST_P(ShardBlockerTest, AClassicMemberIsSentPastItAndCannotUndoThat) {
  ConsumeTwoByOffset();
  ASSERT_TRUE(world.Send("t", {"poison", "next"}).ok());
  ASSERT_THAT(Pull(2).messages, SizeIs(2));
  const OpenDelivery fetched = List().at(0);
  ASSERT_EQ(std::tuple(fetched.state, fetched.offset, fetched.held_behind), std::tuple(State::kFetched, 2, 1));

  EXPECT_EQ(Settle(GetParam(), {fetched}), 1);

  EXPECT_FALSE(Save(2).ok());
  const PullOutcome told = Pull(4);
  EXPECT_EQ(std::pair(told.outside, told.next_offset), std::pair(true, int64_t{3}));
  EXPECT_THAT(Bodies(Pull(3).messages), ElementsAre("next"));
  ExpectOneEnded();
}

TEST_P(ShardBlockerTest, ItIsRefusedIfMoreWouldComeAgainThanWasListed) {
  ConsumeTwoByOffset();
  ASSERT_TRUE(world.Send("t", {"poison"}).ok());
  ASSERT_THAT(Pull(2).messages, SizeIs(1));
  SendInOrder({"a-poison", "a-1"});
  const Delivered first = Take("one", "f", 1).at(0);
  const std::vector<OpenDelivery> listed = List();
  ASSERT_THAT(listed, SizeIs(2));

  ASSERT_TRUE(world.Send("t", {"next"}).ok());
  ASSERT_THAT(Pull(3).messages, SizeIs(1));
  ASSERT_TRUE(world.Change("f", "g", first.receipt_handle, absl::Seconds(1)).ok());
  ASSERT_EQ(Settle(Action::kDeliverNow, List("", State::kWaiting)), 1);
  ASSERT_THAT(world.Receive("f", "g").value(), SizeIs(2));

  for (const OpenDelivery& one : listed) {
    const auto settled = world.Ask<int32_t>([&](auto done) {
      world.shard->SettleDeliveries({"g", GetParam(), {one}}, done);
    });
    EXPECT_THAT(settled.status().ToString(), testing::HasSubstr("would now repeat 1 later messages, not 0"));
  }
  EXPECT_EQ(Balance().waiting, 4);
}

INSTANTIATE_TEST_SUITE_P(Both, ShardBlockerTest, testing::Values(Action::kSkip, Action::kDeadLetter));

TEST_F(ShardRemediesTest, WhatAForgottenClientHeldGoesToOthers) {
  ASSERT_TRUE(world.Send("t", {"a", "b"}).ok());
  ASSERT_THAT(Take("hanging", "t", 1), SizeIs(1));
  ASSERT_THAT(Take("well", "t"), SizeIs(1));
  const auto holdings =
      world.Ask<std::vector<Holding>>([&](auto done) { world.shard->ListHoldings("g", done); }).value();
  EXPECT_EQ(std::pair(holdings.at(0).client_id, holdings.at(0).messages),
            std::pair(std::string("hanging"), int64_t{1}));

  EXPECT_TRUE(world.Ask<bool>([&](auto done) { world.shard->ForgetClient("hanging", done); }).value());

  world.scheduler.RunFor(absl::Seconds(2));
  const std::vector<Delivered> again = Take("well", "t");
  ASSERT_THAT(Bodies(again), ElementsAre("a"));
  EXPECT_EQ(again[0].attempt, 1);
}

TEST_F(ShardRemediesTest, AResetIsCheckedInTheStepInWhichItHappens) {
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  const Delivered held = Take("one", "t").at(0);
  ResetOffset reset;
  reset.check = [](int64_t again, int64_t) { return again > 0 ? absl::FailedPreconditionError("") : absl::OkStatus(); };
  std::optional<absl::Status> answer;

  world.shard->ResetGroupOffset("g", "t", reset, [&answer](const absl::Status& status) { answer = status; });
  const bool is_acknowledged = world.Ack("t", "g", held.receipt_handle).ok();
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_NE(answer.value().ok(), is_acknowledged);
  EXPECT_EQ(Take("one", "t").size(), is_acknowledged ? 0U : 1U);
}

TEST_F(ShardRemediesTest, APullThatWaitedInADeletedTopicMakesNoOldOffsetGood) {
  ConsumeTwoByOffset();
  std::optional<absl::StatusOr<PullOutcome>> waited;
  world.shard->Pull(PullAt(2, absl::Seconds(15)),
                    [&waited](absl::StatusOr<PullOutcome> outcome) { waited = std::move(outcome); });
  MakeTopicAgain();
  EXPECT_FALSE(Save(2).ok());

  EXPECT_EQ(world.Await(waited).value().next_offset, 0);

  EXPECT_FALSE(Save(2).ok());
  EXPECT_EQ(Balance().waiting, 3);
}

TEST_F(ShardRemediesTest, OldOffsetsCountNoMoreWhenGroupAndTopicWereMadeAgainAlsoForTheNextLeader) {
  ConsumeTwoByOffset();
  ASSERT_TRUE(world.Do([&](auto done) { world.definitions.DeleteGroup("g", done); }).ok());
  MakeTopicAgain();
  world.definitions.groups["g"] = {.name = "g", .version = 2000};
  ASSERT_TRUE(world.Ask<index::GroupDefinition>([&](auto done) { world.shard->ResolveGroup("g", {}, done); }).ok());
  world.scheduler.RunFor(absl::Seconds(2));
  world.Kill();
  world.Start();
  Join();

  EXPECT_FALSE(Save(2).ok());
  const PullOutcome told = Pull(2);

  EXPECT_THAT(told.messages, IsEmpty());
  EXPECT_EQ(told.next_offset, 0);
}

TEST_F(ShardRemediesTest, AGroupThatIsMadeAgainKeepsItsChosenStartAlsoWithTheNextLeader) {
  ConsumeTwoByOffset();
  ASSERT_TRUE(world.Do([&](auto done) { world.definitions.DeleteGroup("g", done); }).ok());
  world.scheduler.RunFor(absl::Seconds(3));
  world.definitions.groups["g"] = {.name = "g", .version = 2000};
  world.definitions.groups["g"].earliest_was_chosen = true;
  const auto known = world.Ask<index::GroupDefinition>([&](auto done) { world.shard->ResolveGroup("g", {}, done); });
  ASSERT_TRUE(known.value().earliest_was_chosen);
  world.scheduler.RunFor(absl::Milliseconds(100));
  world.Kill();
  world.Start();
  Join();

  EXPECT_FALSE(Save(2).ok());
  EXPECT_EQ(Pull(2).next_offset, 0);
}

TEST_F(ShardRemediesTest, AMemberThatSavesItsNewPlaceLateRepeatsNothing) {
  ConsumeTwoByOffset();
  MakeTopicAgain();
  ASSERT_TRUE(Pull(2).outside);
  ASSERT_THAT(Pull(0).messages, SizeIs(3));
  ASSERT_TRUE(Save(3).ok());

  EXPECT_TRUE(Save(0, {.client_id = "m", .remembers_offset = true}).ok());

  EXPECT_EQ(Balance().waiting, 0);
  EXPECT_TRUE(Save(0).ok());
  EXPECT_EQ(Balance().waiting, 3) << "a seek is meant";
}

TEST_F(ShardRemediesTest, ARememberedOffsetSkipsNothingHoweverLongItsMemberWasAway) {
  PullCommand pull;
  ASSERT_NO_FATAL_FAILURE(ReturnLateToANewTopic(pull));

  EXPECT_TRUE(Save(2, pull.client).ok());
  const PullOutcome told = world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(pull, done); }).value();

  EXPECT_EQ(std::pair(told.outside, told.next_offset), std::pair(true, int64_t{0}));
  EXPECT_FALSE(Save(2, pull.client).ok());
  EXPECT_EQ(Balance().waiting, 3);
}

TEST_F(ShardRemediesTest, ARememberedOffsetSkipsNothingThatAnotherMemberHasFetched) {
  PullCommand late;
  ASSERT_NO_FATAL_FAILURE(ReturnLateToANewTopic(late));
  PullCommand other = PullAt(0);
  other.client = {.client_id = "other", .remembers_offset = true};
  ASSERT_THAT(world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(other, done); }).value().messages, SizeIs(3));

  EXPECT_TRUE(Save(2, late.client).ok());

  EXPECT_EQ(Balance().waiting, 3);
  EXPECT_TRUE(Save(2, other.client).ok());
  EXPECT_EQ(Balance().waiting, 1);
}

TEST_F(ShardRemediesTest, ANewLeaderDistrustsTheOffsetOfAMemberThatHasOnlyLockedItsQueue) {
  PullCommand pull;
  ASSERT_NO_FATAL_FAILURE(ReturnLateToANewTopic(pull));
  world.Kill();
  world.Start();

  const PullOutcome told = world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(pull, done); }).value();

  EXPECT_EQ(std::pair(told.outside, told.next_offset), std::pair(true, int64_t{0}));
}

TEST_F(ShardRemediesTest, AnOldOffsetOfAPushConsumerOffersNothingAgainAtANewLeader) {
  ConsumeTwoByOffset();
  world.scheduler.RunFor(absl::Seconds(3));
  world.Kill();
  world.Start();

  EXPECT_TRUE(Save(1, {.remembers_offset = true}).ok());

  EXPECT_EQ(Balance().waiting, 0);
}

TEST_F(ShardRemediesTest, WhatAMemberFiltersOutItselfBeforeItsHeartbeatCountsAsFiltered) {
  ConsumeTwoByOffset();
  world.shard->Join({.client = {.client_id = "m"}, .group = "g", .connection = 1, .topics = {{"t", "a"}}});
  world.scheduler.RunFor(absl::Seconds(100));
  world.shard->Join({.client = {.client_id = "m"}, .group = "g", .connection = 1, .topics = {{"t", "a"}}});
  world.scheduler.RunFor(absl::Seconds(100));
  ASSERT_TRUE(world.Send("t", {"without a tag"}).ok());
  PullCommand pull = PullAt(2);
  pull.filter_is = PullCommand::FilterIs::kUnknown;

  EXPECT_THAT(world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(pull, done); }).value().messages, SizeIs(1));
  ASSERT_TRUE(Save(3).ok());

  EXPECT_EQ(Balance().ended[index::Outcome::kFiltered], 1);
}

}  // namespace
}  // namespace fulmar::broker
