#include <algorithm>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/members/group_members.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"

// Groups whose members share the queues among themselves, as classic clients do; alone, and together with members that
// receive.
namespace fulmar::broker {
namespace {

using Strings = std::vector<std::string>;

class GroupCallsTest : public testing::Test {
 protected:
  GroupCallsTest() {
    world_.Start();
    world_.shard->TellMembersBy([this](uint64_t connection, const std::string& group) {
      ++told_[{connection, group}];
    });
  }

  void Join(const std::string& client, uint64_t connection, const std::string& group = "g") {
    world_.shard->Join(
        {.client = {.client_id = client}, .group = group, .connection = connection, .topics = {{"t", "*"}}});
  }
  absl::StatusOr<Strings> Members(const std::string& group = "g") {
    std::optional<absl::StatusOr<Strings>> answer;
    world_.shard->ListMembers({.client_id = "a"}, group,
                              [&](absl::StatusOr<Strings> result) { answer = std::move(result); });
    return world_.Await(answer);
  }
  void SendTo(int32_t queue, const Strings& bodies) {
    for (const std::string& body : bodies) {
      SendCommand command = ShardWorld::MakeSend("t", {body}, "");
      command.queue = queue;
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      world_.shard->Send(std::move(command),
                         [&](absl::StatusOr<std::vector<SendOutcome>> result) { answer = std::move(result); });
      ASSERT_TRUE(world_.Await(answer).ok());
    }
  }
  absl::StatusOr<int64_t> Take(const std::string& client, const std::string& topic = "t",
                               const std::string& group = "g") {
    std::optional<absl::StatusOr<int64_t>> answer;
    world_.shard->TakeQueue({.client = {.client_id = client}, .group = group, .queue = {topic, 0}},
                            [&](absl::StatusOr<int64_t> result) { answer = result; });
    return world_.Await(answer);
  }
  absl::StatusOr<PullOutcome> Pull(const std::string& client, int64_t offset, const std::string& topic = "t",
                                   const std::string& group = "g", absl::Duration wait = absl::ZeroDuration()) {
    PullCommand command{
        .client = {.client_id = client}, .topic = topic, .group = group, .offset = offset, .wait = wait};
    command.has_queue = command.refuse_outside = true;
    std::optional<absl::StatusOr<PullOutcome>> answer;
    world_.shard->Pull(std::move(command), [&](absl::StatusOr<PullOutcome> result) { answer = std::move(result); });
    return world_.Await(answer);
  }
  absl::Status Save(const std::string& client, int64_t offset, const std::string& topic = "t") {
    std::optional<absl::StatusOr<bool>> answer;
    world_.shard->SaveOffset({.client_id = client}, "g", {topic, 0}, offset, Answers(answer));
    return world_.Await(answer).status();
  }
  absl::StatusOr<GroupPlace> EndConsumed(int64_t done, std::optional<int64_t> cursor,
                                         std::vector<std::pair<int64_t, int64_t>> ranges = {}) {
    std::optional<absl::StatusOr<GroupPlace>> answer;
    world_.shard->EndConsumedElsewhere({{.client_id = "mirror"}, "g", {"t", 0}, done, cursor, std::move(ranges)},
                                       [&](absl::StatusOr<GroupPlace> result) { answer = std::move(result); });
    return world_.Await(answer);
  }
  absl::Status SendBack(const Delivered& failed, int32_t level = 0, int32_t max_retries = -1) {
    std::optional<absl::StatusOr<bool>> answer;
    world_.shard->SendBack(FailedMessage{.client = {.client_id = "a"},
                                         .group = "g",
                                         .topic = "t",
                                         .position = failed.position,
                                         .delay_level = level,
                                         .max_retries = max_retries},
                           Answers(answer));
    return world_.Await(answer).status();
  }
  size_t Lock(const std::string& client, const std::vector<QueueName>& queues) {
    std::optional<absl::StatusOr<std::vector<QueueName>>> answer;
    world_.shard->LockQueues({.client_id = client}, "g", queues,
                             [&](absl::StatusOr<std::vector<QueueName>> result) { answer = std::move(result); });
    const auto locked = world_.Await(answer);
    return locked.ok() ? locked->size() : 0;
  }
  static DoneStatus Answers(std::optional<absl::StatusOr<bool>>& answer) {
    return [&answer](const absl::Status& status) {
      answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status);
    };
  }
  static Strings Bodies(const absl::StatusOr<PullOutcome>& outcome) {
    Strings bodies;
    if (!outcome.ok()) return {outcome.status().ToString()};
    for (const Delivered& delivered : outcome->messages) bodies.push_back(ShardWorld::Body(delivered));
    return bodies;
  }

  ShardWorld world_{11};
  std::map<std::pair<uint64_t, std::string>, int> told_;
};

// ---- what was consumed in another cluster

TEST_F(GroupCallsTest, AGroupGetsOnlyWhatItHasNotConsumedElsewhere) {
  SendTo(0, {"0", "1", "2", "3", "4", "5"});

  const GroupPlace place = EndConsumed(/*done=*/0, /*cursor=*/1, {{2, 4}}).value();

  EXPECT_TRUE(place.was_moved && !place.has_members);
  EXPECT_EQ(std::tuple(place.cursor, place.end, place.done, place.acknowledged), std::tuple(1, 6, 3, 3));
  Join("a", 1);
  EXPECT_EQ(Bodies(Pull("a", Take("a").value())), (Strings{"1", "4", "5"}));
}

TEST_F(GroupCallsTest, AMemberWhoseSaveLetsTheCursorLeapGetsTheMessagesInBetweenOnlyIfItSeeksThem) {
  SendTo(0, {"first"});
  SendTo(0, Strings(100, "consumed"));
  SendTo(0, {"last"});
  ASSERT_TRUE(EndConsumed(/*done=*/0, /*cursor=*/0, {{1, 101}}).ok());
  Join("a", 1);
  const int64_t next = Pull("a", Take("a").value())->next_offset;
  ASSERT_LT(next, 101);

  ASSERT_TRUE(Save("a", 1).ok() && Save("a", next).ok());

  EXPECT_EQ(Bodies(Pull("a", next)), Strings{"last"});
  EXPECT_EQ(Bodies(Pull("a", 100)), (Strings{"consumed", "last"}));
}

TEST_F(GroupCallsTest, NothingEndsForAGroupThatHasMembersOrHasGoneOn) {
  SendTo(0, {"0", "1", "2"});
  ASSERT_TRUE(Save("tool", 1).ok());

  EXPECT_FALSE(EndConsumed(/*done=*/0, /*cursor=*/3).value().was_moved);
  EXPECT_FALSE(EndConsumed(/*done=*/1, std::nullopt, {{2, 4}}).ok());
  Join("a", 1);
  const GroupPlace place = EndConsumed(/*done=*/1, /*cursor=*/3).value();

  EXPECT_TRUE(place.has_members && !place.was_moved);
  EXPECT_EQ(place.done, 1);
}

TEST_F(GroupCallsTest, TheShardRemembersAConsumerThatHasGoneUntilTheMirrorHasNotedIt) {
  SendTo(0, {"0"});
  EXPECT_FALSE(EndConsumed(/*done=*/0, /*cursor=*/1).value().had_consumer);
  const auto after_restart = [this] {
    world_.Stop();
    world_.Start();
    return EndConsumed(/*done=*/1, std::nullopt).value();
  };

  ASSERT_FALSE(world_.Receive("t", "g").ok());
  EXPECT_TRUE(after_restart().had_consumer);

  const ConsumedElsewhere noted{.client = {}, .group = "g", .queue = {"t", 0}, .forgets_consumer = true};
  ASSERT_TRUE(world_.Ask<GroupPlace>([&](auto done) { world_.shard->EndConsumedElsewhere(noted, done); }).ok());
  EXPECT_FALSE(after_restart().had_consumer);
}

// ---- members

TEST_F(GroupCallsTest, MembersHearOfEachOther) {
  Join("b", 2);
  Join("a", 1);
  Join("c", 3, "other");

  EXPECT_EQ(Members().value(), (Strings{"a", "b"}));
  EXPECT_EQ((told_[{2, "g"}]), 2);
  EXPECT_EQ((told_[{1, "g"}]), 1);

  Join("a", 1);  // says the same again
  EXPECT_EQ(Members().value().size(), 2U);
  EXPECT_EQ((told_[{2, "g"}]), 2);
}

TEST_F(GroupCallsTest, TheOthersHearWhenAConnectionEnds) {
  Join("a", 1);
  Join("b", 2);
  EXPECT_EQ(Members().value().size(), 2U);
  told_.clear();

  world_.shard->Leave(1, "", /*said_so=*/false);

  EXPECT_EQ(Members().value(), (Strings{"b"}));
  EXPECT_EQ((told_[{2, "g"}]), 1);
  EXPECT_EQ((told_[{1, "g"}]), 0);
}

TEST_F(GroupCallsTest, TheEndOfAnOldConnectionDoesNotRemoveAClientThatCameBack) {
  Join("a", 1);
  Join("a", 2);

  world_.shard->Leave(1, "", /*said_so=*/false);

  EXPECT_EQ(Members().value(), (Strings{"a"}));
}

TEST_F(GroupCallsTest, ASilentMemberIsGoneAfterTwoMinutes) {
  Join("a", 1);
  Join("b", 2);
  world_.scheduler.RunFor(absl::Seconds(100));
  Join("b", 2);
  world_.scheduler.RunFor(absl::Seconds(25));

  EXPECT_EQ(Members().value(), (Strings{"b"}));
}

TEST_F(GroupCallsTest, AGroupWithoutMembersHasNoList) { EXPECT_EQ(V2CodeOf(Members().status()), 40403); }

TEST_F(GroupCallsTest, ANewLeaderGivesAListWhenItsClientsHadTimeToReturn) {
  Join("a", 1);
  SendTo(0, {"1"});
  ASSERT_TRUE(Take("a").ok());
  world_.Stop();
  world_.Start();
  world_.shard->TellMembersBy([this](uint64_t connection, const std::string& group) { ++told_[{connection, group}]; });
  told_.clear();

  Join("a", 1);
  const auto early = Members();
  Join("b", 2);
  world_.scheduler.RunFor(absl::Milliseconds(times::kReturnsMs) + absl::Seconds(2));

  EXPECT_EQ(V2CodeOf(early.status()), 50002) << early.status();
  EXPECT_EQ(Members().value(), (Strings{"a", "b"}));
  EXPECT_EQ((told_[{1, "g"}]), 1);
}

// ---- places

TEST_F(GroupCallsTest, ANewGroupBeginsWithWhatWasSentJustBefore) {
  SendTo(0, {"1", "2"});

  EXPECT_EQ(Take("a").value(), 0);
}

TEST_F(GroupCallsTest, AMemberGoesOnWhereTheGroupWasAlsoAfterARestart) {
  SendTo(0, {"1", "2", "3"});
  ASSERT_TRUE(Take("a").ok());
  ASSERT_TRUE(Save("a", 2).ok());
  world_.Stop();
  world_.Start();

  EXPECT_EQ(Take("b").value(), 2);
  EXPECT_EQ(Bodies(Pull("b", 2)), (Strings{"3"}));
}

TEST_F(GroupCallsTest, AnOffsetDoesNotOvertakeOneThatWaitsForItsNewGroup) {
  SendTo(0, {"1", "2"});
  const auto update = [this](int64_t offset) {
    world_.shard->UpdateOffset({.client_id = "a"}, "t", "g", 0, offset, [](const absl::Status&) {});
    world_.scheduler.RunFor(absl::Seconds(1));
  };
  world_.definitions.hold = true;
  update(0);
  world_.definitions.EnsureGroup({.name = "g"}, [](const auto&) {});  // the watch brings it before any answer does
  world_.scheduler.RunFor(absl::Seconds(1));

  update(2);
  world_.definitions.Release();
  world_.scheduler.RunFor(absl::Seconds(1));

  EXPECT_EQ(Take("a").value(), 2);
}

TEST_F(GroupCallsTest, ANegativeOffsetChangesNothing) {
  SendTo(0, {"1", "2"});
  ASSERT_TRUE(Take("a").ok());
  ASSERT_TRUE(Save("a", 2).ok());

  EXPECT_TRUE(Save("a", -1).ok());

  EXPECT_EQ(Take("a").value(), 2);
}

TEST_F(GroupCallsTest, AMemberMayGoBack) {
  SendTo(0, {"1", "2"});
  ASSERT_TRUE(Take("a").ok());
  ASSERT_TRUE(Save("a", 2).ok());

  EXPECT_TRUE(Save("a", 1).ok());

  EXPECT_EQ(Take("a").value(), 1);
}

// ---- locks

TEST_F(GroupCallsTest, OnlyOneMemberHasTheLockOfAQueue) {
  SendTo(0, {"1"});

  EXPECT_EQ(Lock("a", {{"t", 0}, {"t", 1}, {"t", 99}, {"unknown", 0}}), 2U);
  EXPECT_EQ(Lock("b", {{"t", 0}, {"t", 2}}), 1U);
  EXPECT_EQ(Lock("a", {{"t", 0}}), 1U);

  world_.shard->UnlockQueues({.client_id = "a"}, "g", {{"t", 0}});
  EXPECT_EQ(Lock("b", {{"t", 0}}), 1U);
}

TEST_F(GroupCallsTest, ALockEndsAMinuteAfterItsOwnerWasLastHeard) {
  SendTo(0, {"1"});
  ASSERT_EQ(Lock("a", {{"t", 0}}), 1U);

  world_.scheduler.RunFor(absl::Seconds(55));
  EXPECT_EQ(Lock("b", {{"t", 0}}), 0U);
  world_.scheduler.RunFor(absl::Seconds(6));
  EXPECT_EQ(Lock("b", {{"t", 0}}), 1U);
}

TEST_F(GroupCallsTest, ALockedQueueWaitsForTheShardFromWhichItsTopicCame) {
  SendTo(0, {"1"});
  index::TopicDefinition topic = world_.definitions.topics.at("t");
  topic.shards = {world_.options.name};
  topic.closed = {{.shard = "earlier", .ends = {1, 0, 0, 0}}};
  world_.definitions.UpdateTopic(topic, [](const auto&) {});
  world_.progress.behind.insert("g");
  world_.scheduler.RunFor(absl::Seconds(1));
  ASSERT_EQ(Lock("a", {{"t", 0}}), 1U);

  EXPECT_EQ(Bodies(Pull("a", 0, "t", "g", absl::Seconds(5))), Strings{});
  world_.progress.behind.clear();
  EXPECT_EQ(Bodies(Pull("a", 0, "t", "g", absl::Seconds(5))), (Strings{"1"}));
}

// ---- failures

TEST_F(GroupCallsTest, AFailedMessageComesAgainInTheRetryTopicOfItsGroup) {
  SendTo(0, {"1", "2"});
  ASSERT_TRUE(Take("a").ok());
  ASSERT_TRUE(Take("a", "%RETRY%g").ok());
  const auto pulled = Pull("a", 0);
  ASSERT_EQ(Bodies(pulled), (Strings{"1", "2"}));

  ASSERT_TRUE(SendBack(pulled->messages[1]).ok());
  EXPECT_EQ(Bodies(Pull("a", 0, "%RETRY%g", "g", absl::Seconds(9))), Strings{});
  const auto first = Pull("a", 0, "%RETRY%g", "g", absl::Seconds(3));

  ASSERT_EQ(Bodies(first), (Strings{"2"}));
  const MessageView message = ParseMessageRecord(first->messages[0].record.view()).value();
  EXPECT_EQ(message.message_id, "id-2");
  EXPECT_EQ(message.origin_topic, "t");
  EXPECT_EQ(RetriesOf(message), 1);

  ASSERT_TRUE(SendBack(first->messages[0]).ok());  // the client still names the topic "t"
  EXPECT_EQ(Bodies(Pull("a", 1, "%RETRY%g", "g", absl::Seconds(29))), Strings{});
  const auto second = Pull("a", 1, "%RETRY%g", "g", absl::Seconds(5));
  ASSERT_EQ(Bodies(second), (Strings{"2"}));
  EXPECT_EQ(RetriesOf(ParseMessageRecord(second->messages[0].record.view()).value()), 2);
}

TEST_F(GroupCallsTest, AMessageWithoutARetryLeftIsADeadLetter) {
  SendTo(0, {"1", "2"});
  ASSERT_TRUE(Take("a").ok());
  const auto pulled = Pull("a", 0);
  ASSERT_TRUE(pulled.ok());

  ASSERT_TRUE(SendBack(pulled->messages[0], 0, /*max_retries=*/0).ok());
  ASSERT_TRUE(SendBack(pulled->messages[1], /*level=*/-1).ok());

  EXPECT_EQ(world_.Drain("%DLQ%g", "reader"), (Strings{"1", "2"}));
  EXPECT_EQ(world_.counts.dead_lettered, 2U);
}

TEST_F(GroupCallsTest, ANumberThatNamesNoMessageIsRefused) {
  SendTo(0, {"1"});
  Delivered unknown;
  unknown.position = LogPosition{12345678};

  EXPECT_EQ(V2CodeOf(SendBack(unknown)), 40401);
}

TEST_F(GroupCallsTest, NoOtherGroupReadsTheRetries) {
  SendTo(0, {"1"});
  ASSERT_TRUE(Take("a", "%RETRY%g").ok());

  EXPECT_EQ(V2CodeOf(Pull("x", 0, "%RETRY%g", "other").status()), 40300);
  EXPECT_EQ(V2CodeOf(Take("x", "%RETRY%g", "other").status()), 40300);
  EXPECT_EQ(V2CodeOf(world_.Receive("%RETRY%g", "other").status()), 40300);
}

// ---- together with members that receive

TEST_F(GroupCallsTest, ReceiversAreMembersToo) {
  SendTo(0, {"1"});
  ASSERT_TRUE(world_.Receive("t", "g").ok());
  Join("a", 1);
  world_.scheduler.RunFor(absl::Seconds(2));

  EXPECT_EQ(Members().value(), (Strings{"a", "~consumer"}));
}

TEST_F(GroupCallsTest, AMemberGetsAQueueWhenReceiversAreDoneWithIt) {
  SendTo(0, {"1", "2", "3"});
  Join("a", 1);
  ReceiveCommand one;
  one.max_messages = 1;
  const auto received = world_.Receive("t", "g", one);
  ASSERT_TRUE(received.ok()) << received.status();
  world_.scheduler.RunFor(absl::Seconds(2));
  told_.clear();

  const auto busy = Take("a");
  const auto none = world_.Receive("t", "g", one);  // nothing of this queue goes to others from now on
  ASSERT_TRUE(world_.Ack("t", "g", received->front().receipt_handle).ok());
  world_.scheduler.RunFor(absl::Seconds(2));

  EXPECT_EQ(V2CodeOf(busy.status()), 42900) << busy.status();
  EXPECT_EQ(V2CodeOf(none.status()), 40401) << none.status();
  EXPECT_GE((told_[{1, "g"}]), 1);
  EXPECT_EQ(Take("a").value(), 1);
  EXPECT_EQ(Bodies(Pull("a", 1)), (Strings{"2", "3"}));
}

TEST_F(GroupCallsTest, WhatReceiversHaveDoneAlreadyIsNotPulled) {
  SendTo(0, {"1", "2", "3"});
  const auto received = world_.Receive("t", "g");
  ASSERT_EQ(received.value().size(), 3U);
  ASSERT_TRUE(world_.Ack("t", "g", (*received)[1].receipt_handle).ok());
  ASSERT_TRUE(world_.Ack("t", "g", (*received)[2].receipt_handle).ok());
  world_.scheduler.RunFor(absl::Seconds(31));  // the first one's time is over
  SendTo(0, {"4"});

  ASSERT_EQ(Take("a").value(), 0);
  EXPECT_EQ(Bodies(Pull("a", 0)), (Strings{"1", "4"}));

  ASSERT_TRUE(Save("a", 1).ok());
  EXPECT_EQ(Take("a").value(), 3);
}

TEST_F(GroupCallsTest, ReceiversGetTheQueueWhenItsMemberHasLeft) {
  SendTo(0, {"1", "2", "3"});
  Join("a", 1);
  ASSERT_EQ(Take("a").value(), 0);
  ASSERT_EQ(Bodies(Pull("a", 0)).size(), 3U);
  ASSERT_TRUE(Save("a", 1).ok());

  EXPECT_EQ(world_.Drain("t", "g"), Strings{});
  world_.shard->Leave(1, "g", /*said_so=*/true);
  ASSERT_TRUE(Save("a", 2).ok());  // comes after the client has left
  world_.scheduler.RunFor(absl::Seconds(4));

  EXPECT_EQ(world_.Drain("t", "g"), (Strings{"3"}));
}

TEST_F(GroupCallsTest, ANewLeaderGivesMembersTimeToReturnToTheirQueues) {
  SendTo(0, {"1"});
  ASSERT_TRUE(Take("a").ok());
  world_.Stop();
  world_.Start(/*wait=*/false);
  Join("a", 1);

  EXPECT_EQ(world_.Drain("t", "g"), Strings{});
  world_.scheduler.RunFor(absl::Milliseconds(times::kReturnsMs));
  EXPECT_EQ(world_.Drain("t", "g"), (Strings{"1"}));
}

TEST_F(GroupCallsTest, AMemberKeepsItsLockWhenACrashUndoesAnAcknowledgement) {
  SendTo(0, {"1"});
  const auto received = world_.Receive("t", "g");
  world_.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(world_.Ack("t", "g", received.value().front().receipt_handle).ok());
  ASSERT_EQ(Lock("a", {{"t", 0}}), 1U);

  world_.Kill();
  world_.Start();

  ASSERT_EQ(world_.Group("g")->queues.front().lag, 1) << "the acknowledgement was not undone";
  EXPECT_EQ(Lock("a", {{"t", 0}}), 1U);
}

TEST_F(GroupCallsTest, AMessageThatWasSkippedBehindAnOpenOneKeepsNoMemberFromTheQueue) {
  world_.definitions.EnsureTopic({.name = "orders", .type = index::TopicType::kFifo, .queues = 1}, [](const auto&) {});
  for (const std::string tag : {"a", "b"}) {
    SendCommand command = ShardWorld::MakeFifo("orders", {"same-" + tag});
    MessageView view = *ParseMessageRecord(command.messages[0].record);
    view.tag = tag;
    view.tag_hash = command.messages[0].tag_hash = TagHash(tag);
    command.messages[0].record = EncodeMessageRecord(view);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world_.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
    ASSERT_TRUE(world_.Await(sent).ok());
  }
  const Filter filter = Filter::Parse(FilterKind::kTag, "a").value();
  ASSERT_EQ(world_.Receive("orders", "g", {.filter = filter, .max_messages = 2}).value().size(), 1U);
  ASSERT_EQ(world_.counts.filtered, 1U);

  world_.scheduler.RunFor(absl::Minutes(1));  // the receiver has gone

  EXPECT_EQ(Take("a", "orders").value_or(-1), 0);
}

// A lite pull consumer saves its old offset until it gets a message at the new one.
TEST_F(GroupCallsTest, AMemberThatWasSentOnDoesNotPullItsGroupBack) {
  SendTo(0, {"1", "2", "3"});
  Join("a", 1);
  ASSERT_EQ(Take("a").value(), 0);
  std::optional<absl::StatusOr<bool>> reset;
  world_.shard->ResetGroupOffset("g", "t", {.offset = 0}, Answers(reset));
  ASSERT_TRUE(world_.Await(reset).ok());
  world_.scheduler.RunFor(absl::Milliseconds(times::kLoanMs) + absl::Seconds(2));
  ASSERT_EQ(world_.Drain("t", "g"), (Strings{"1", "2", "3"}));
  ASSERT_EQ(Pull("a", 0)->next_offset, 3);

  Save("a", 0).IgnoreError();
  EXPECT_FALSE(Pull("a", 3)->outside);
  Save("a", 0).IgnoreError();

  EXPECT_EQ(Take("a").value(), 3);
}

TEST_F(GroupCallsTest, ReceiversGetTheQueueWhenItsMemberIsSilent) {
  SendTo(0, {"1", "2"});
  ASSERT_EQ(Take("a").value(), 0);
  ASSERT_EQ(Bodies(Pull("a", 0)).size(), 2U);

  world_.scheduler.RunFor(absl::Milliseconds(times::kLoanMs) - absl::Seconds(2));
  EXPECT_EQ(world_.Drain("t", "g"), Strings{});
  world_.scheduler.RunFor(absl::Seconds(4));
  EXPECT_EQ(world_.Drain("t", "g"), (Strings{"1", "2"}));

  EXPECT_TRUE(Save("a", 0).ok());  // a late word
  EXPECT_EQ(world_.Drain("t", "g"), Strings{});
}

}  // namespace
}  // namespace fulmar::broker
