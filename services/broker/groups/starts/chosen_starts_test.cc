// The first classic member of a group chooses one start for all queues and shards.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/broker/testing/members_world.h"

namespace fulmar::broker {
namespace {

// Both queues of the topic keep the offsets 2 to 5. Clients choose only where older messages are gone.
class ChosenStartTest : public testing::Test, public MembersWorld {
 protected:
  using Begins = GroupMember::Begins;

  void SetUp() override {
    definitions.topics["t"].queues = 2;
    definitions.topics["t"].retention.messages = 8;
    Start();
    for (int i = 0; i < 6; ++i) PutIntoEach();
    scheduler.RunFor(absl::Minutes(5));
    const auto topic = Ask<absl::StatusOr<TopicState>>([&](auto done) { shard->DescribeTopic("t", done); });
    for (const QueueState& queue : topic.value().queues) ASSERT_EQ(queue.min_offset, 2);
  }
  void PutIntoEach() {
    Put({"a", "b"});
    scheduler.RunFor(absl::Milliseconds(10));
  }
  void Join(const std::string& id, Begins begins) {
    shard->Join({.client = {.client_id = id},
                 .group = "g",
                 .connection = ++connections_,
                 .topics = {{"t", "*"}},
                 .begins = begins});
    scheduler.RunFor(absl::Milliseconds(10));
  }
  // -1: the client has to choose.
  int64_t StartFor(const std::string& id, int32_t queue) {
    const auto take = [&](auto done) { shard->TakeQueue({{.client_id = id}, "g", {"t", queue}}, done); };
    return Ask<absl::StatusOr<int64_t>>(take).value_or(-1);
  }
  int64_t PeekFor(const std::string& id, int32_t queue) {
    const auto peek = [&](auto done) { shard->TakeQueue({{.client_id = id}, "g", {"t", queue}, true}, done); };
    return Ask<absl::StatusOr<int64_t>>(peek).value_or(-1);
  }
  absl::Status SaveAt(const std::string& id, int32_t queue, int64_t offset) {
    return Ask<absl::Status>([&](auto done) { shard->SaveOffset({.client_id = id}, "g", {"t", queue}, offset, done); });
  }
  size_t PopFrom(absl::Time start) {
    ReceiveCommand pop = Popping("first");
    pop.starts_at = start;
    return Get(pop).size();
  }
  // Returns where the client is to go on.
  int64_t PullAt(const std::string& id, int32_t queue, int64_t offset) {
    PullCommand pull{.client = {.client_id = id}, .topic = "t", .group = "g", .queue = queue, .offset = offset};
    pull.has_queue = pull.refuse_outside = true;
    return Ask<absl::StatusOr<PullOutcome>>([&](auto done) { shard->Pull(pull, done); }).value().next_offset;
  }
  const index::SubscriptionDefinition* Stored() {
    scheduler.RunFor(absl::Seconds(1));
    return definitions.subscriptions.Find({"g", 900});
  }

 private:
  uint64_t connections_ = 0;
};
TEST_F(ChosenStartTest, AQueueThatIsTakenLaterStartsWhereTheFirstMemberBegan) {
  const absl::Time began = clock.Now();
  Join("first", Begins::kAtNewest);
  EXPECT_EQ(StartFor("first", 0), 6);
  PutIntoEach();

  scheduler.RunFor(absl::Seconds(20));
  Join("second", Begins::kAtNewest);
  EXPECT_EQ(StartFor("second", 1), 6);
  scheduler.RunFor(absl::Minutes(5));
  Crash();
  EXPECT_EQ(StartFor("third", 1), 6);
  EXPECT_LT(absl::AbsDuration(Stored()->start - began), absl::Milliseconds(5));
}

TEST_F(ChosenStartTest, AMemberThatGetsNoQueueSetsTheStartToo) {
  Join("idle", Begins::kAtNewest);
  EXPECT_NE(Stored(), nullptr);
  PutIntoEach();
  Crash();

  Join("second", Begins::kAtNewest);

  EXPECT_EQ(StartFor("second", 1), 6);
}

TEST_F(ChosenStartTest, OneThatWantsTheOldestMessageGetsItForAllMembers) {
  Join("first", Begins::kAtOldest);
  EXPECT_EQ(StartFor("first", 0), 2);

  Join("second", Begins::kAtNewest);
  EXPECT_EQ(StartFor("second", 1), 2);
}

TEST_F(ChosenStartTest, TheFirstOffsetOfAPullConsumerSaysThatItWantsOnlyNewMessages) {
  Join("first", Begins::kUnknown);
  ASSERT_EQ(StartFor("first", 0), -1);
  EXPECT_EQ(Stored(), nullptr) << "a subscription is stored with its start";
  PutIntoEach();

  PullAt("first", 0, 7);

  EXPECT_EQ(StartFor("second", 1), 6);
  EXPECT_NE(Stored(), nullptr);
}

TEST_F(ChosenStartTest, TheTimeZeroIsBeforeAllMessages) { EXPECT_EQ(PopFrom(absl::UnixEpoch()), 8U); }

TEST_F(ChosenStartTest, AnOffsetThatWasFoundByTimeLosesNoLaterMessageOfOtherQueues) {
  Join("first", Begins::kAtTime);
  ASSERT_EQ(StartFor("first", 0), -1);

  PullAt("first", 0, 4);

  EXPECT_THAT(StartFor("second", 1), testing::AnyOf(3, 4));
}

TEST_F(ChosenStartTest, AnOffsetThatAToolSavesSaysNothingAboutOtherQueues) {
  const auto save = [&](auto done) { shard->SaveOffset({.client_id = "tool"}, "g", {"t", 0}, 6, done); };
  ASSERT_TRUE(Ask<absl::Status>(save).ok());

  Join("first", Begins::kAtNewest);

  EXPECT_EQ(StartFor("first", 0), 6);
  EXPECT_EQ(StartFor("first", 1), 2);
}

TEST_F(ChosenStartTest, AStartThatWasChosenOnAnotherShardCountsHere) {
  const index::SubscriptionDefinition elsewhere{.group = "g",
                                                .topic = "t",
                                                .topic_id = 900,
                                                .origin = index::SubscriptionOrigin::kClassicClient,
                                                .start = clock.Now()};
  Join("slow", Begins::kUnknown);
  PutIntoEach();
  ASSERT_EQ(StartFor("slow", 0), -1);

  definitions.PutSubscription(elsewhere, [](const auto&) {});
  scheduler.RunFor(absl::Seconds(1));

  Join("second", Begins::kAtNewest);
  EXPECT_EQ(StartFor("second", 1), 6);
}

// The group was created after the offset 5. Each queue has since got the offsets 6 and 7, and keeps them from 4 on.
class WaitingGroupTest : public ChosenStartTest {
 protected:
  void SetUp() override {
    definitions.groups["g"].created = clock.Now() + absl::Minutes(1);
    ChosenStartTest::SetUp();
    PutIntoEach();
    PutIntoEach();
    scheduler.RunFor(absl::Minutes(5));
  }
};

TEST_F(WaitingGroupTest, APushConsumerGetsWhatWasSentSinceItsGroupWasCreated) {
  Join("first", Begins::kAtNewest);

  EXPECT_EQ(StartFor("first", 0), 6);
  Crash();
  EXPECT_EQ(StartFor("second", 1), 6);
}

TEST_F(WaitingGroupTest, APullConsumerThatBeginsAtTheEndIsSentBackToTheCreationOfItsGroup) {
  Join("first", Begins::kUnknown);
  ASSERT_EQ(StartFor("first", 0), -1);
  ASSERT_EQ(StartFor("first", 1), -1);

  EXPECT_EQ(PullAt("first", 0, 8), 6);
  EXPECT_EQ(PullAt("first", 0, 8), 6) << "the answer may have been lost";
  EXPECT_FALSE(SaveAt("first", 1, 8).ok());
  EXPECT_EQ(PullAt("first", 1, 8), 6);

  EXPECT_EQ(PullAt("first", 0, 6), 8);
  EXPECT_TRUE(SaveAt("first", 0, 8).ok());
  EXPECT_EQ(StartFor("second", 0), 8);
}

TEST_F(WaitingGroupTest, SoIsOneThatHasSentNoHeartbeat) {
  ASSERT_EQ(PeekFor("first", 0), -1);
  ASSERT_EQ(PeekFor("first", 1), -1);

  EXPECT_EQ(PullAt("first", 0, 8), 6);
  EXPECT_EQ(PullAt("first", 1, 8), 6);
  EXPECT_EQ(PullAt("first", 1, 6), 8);
}

TEST_F(WaitingGroupTest, OneWithoutAHeartbeatThatReadsUpToTheEndIsNotSentBack) {
  ASSERT_EQ(PeekFor("first", 0), -1);

  ASSERT_EQ(PullAt("first", 0, 4), 8);

  EXPECT_EQ(PullAt("first", 0, 8), 8);
}

TEST_F(WaitingGroupTest, ATimeThatTheProgramHasNamedMayLieAfterTheCreationOfItsGroup) {
  Join("first", Begins::kAtTime);
  ASSERT_EQ(StartFor("first", 0), -1);

  EXPECT_EQ(PullAt("first", 0, 8), 8);
}

TEST_F(WaitingGroupTest, APopConsumerGetsWhatWasSentSinceItsGroupWasCreated) {
  EXPECT_EQ(PopFrom(absl::InfiniteFuture()), 4U);
}

TEST_F(WaitingGroupTest, APopConsumerBeginsAtTheTimeThatItNames) {
  const absl::Time time = clock.Now();
  PutIntoEach();

  EXPECT_EQ(PopFrom(time), 2U);
}

}  // namespace
}  // namespace fulmar::broker
