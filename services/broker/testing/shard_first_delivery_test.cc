// A new leader whose claim takes long serves the groups that wait, each as soon as it has that group's progress.
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr absl::Duration kLongClaim = absl::Seconds(3);

// The groups "g" and "h" have consumed the first of two messages, and the shard is stopped.
struct LongClaimWorld : ShardWorld {
  explicit LongClaimWorld(int other_groups = 0) : ShardWorld(sim::TestSeed()) {
    definitions.topics["t"] = {.name = "t", .topic_id = 7, .version = 1, .queues = 1};
    for (int i = 0; i < other_groups; ++i)
      definitions.EnsureGroup({.name = absl::StrCat("other-", i)}, [](const auto&) {});
    Start();
    EXPECT_TRUE(Send("t", {"done"}).ok());
    for (const char* const group : {"g", "h"}) EXPECT_THAT(Drain("t", group), ElementsAre("done"));
    EXPECT_TRUE(Send("t", {"open"}).ok());
    scheduler.RunFor(absl::Seconds(1));
    Stop();
    for (int i = 0; i < other_groups; ++i) {
      index::QueueProgress other{.group = absl::StrCat("other-", i), .topic_id = 7, .sequence = 1};
      progress.kept[{other.group, 7, 0, "", 0}] = other;
    }
    progress.claim_takes = kLongClaim;
  }

  // Counts the visits from the beginning of the term until "g" has its message.
  int64_t WorkBeforeFirstDelivery() {
    Start(/*wait=*/false);
    EXPECT_TRUE(scheduler.RunUntil([this] { return shard->HoldsLease(); }, absl::Seconds(1)));
    const int64_t before = common::Visits();
    EXPECT_EQ(Body(Receive("t", "g").value().at(0)), "open");
    return common::Visits() - before;
  }
  // What the group gets once the invisible time of everything is over.
  std::vector<std::string> DrainLater(const std::string& group) {
    scheduler.RunFor(absl::Minutes(1));
    return Drain("t", group);
  }
};

class FirstDeliveryTest : public ::testing::Test {
 protected:
  common::LogCapture quiet_;
};

TEST_F(FirstDeliveryTest, TheWorkBeforeItDoesNotGrowWithTheOtherGroups) {
  const int64_t with_few = LongClaimWorld(10).WorkBeforeFirstDelivery();

  EXPECT_EQ(LongClaimWorld(2000).WorkBeforeFirstDelivery(), with_few);
}

TEST_F(FirstDeliveryTest, AGroupThatWasSuspendedWhileTheShardWasAwayIsNotServed) {
  LongClaimWorld world;
  index::GroupDefinition suspended = world.definitions.groups["g"];
  suspended.suspended = true;
  world.definitions.UpdateGroup(suspended, [](const auto&) {});
  world.Start(/*wait=*/false);
  bool is_answered = false;

  world.shard->Receive(world.MakeReceive("t", "g", {}), [&is_answered](const auto&) { is_answered = true; });

  EXPECT_THAT(world.Drain("t", "h"), ElementsAre("open"));
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_FALSE(is_answered);
  EXPECT_TRUE(world.scheduler.RunUntil([&is_answered] { return is_answered; }, kLongClaim));
}

TEST_F(FirstDeliveryTest, GroupsConsumeOldAndNewMessagesAndTheServiceHearsOfItOnlyAfterTheCheck) {
  LongClaimWorld world;
  const auto kept = world.progress.kept;
  world.Start(/*wait=*/false);

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("open"));
  ASSERT_TRUE(world.Send("t", {"new"}).ok());
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("new"));
  EXPECT_THAT(world.Drain("t", "h"), ElementsAre("open", "new"));
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_FALSE(world.Status().serving);
  EXPECT_EQ(world.progress.kept, kept);

  world.scheduler.RunFor(kLongClaim);
  EXPECT_EQ(world.progress.kept.at({"g", 7, 0, "", 0}).cursor, 3);
  EXPECT_THAT(world.DrainLater("g"), IsEmpty());
}

// Method: the power fails after each number of tasks from the answer to the claim until the service has everything.
TEST_F(FirstDeliveryTest, AnAcknowledgementOfANewMessageOutlivesEveryCrashDuringTheClaim) {
  for (int tasks = 0;; ++tasks) {
    LongClaimWorld world;
    world.Start(/*wait=*/false);
    ASSERT_TRUE(world.Send("t", {"new"}).ok());
    ASSERT_THAT(world.Drain("t", "g"), ElementsAre("open", "new"));
    world.scheduler.RunFor(kLongClaim - absl::Milliseconds(200));
    ASSERT_FALSE(world.Status().serving);
    int left = tasks;
    world.scheduler.RunUntil([&left] { return left-- == 0; }, kLongClaim);
    if (world.progress.kept.at({"g", 7, 0, "", 0}).cursor == 3) break;

    world.LosePower();
    world.progress.claim_takes = absl::ZeroDuration();
    world.Start();

    ASSERT_THAT(world.DrainLater("g"), IsEmpty()) << "after " << tasks << " tasks";
    ASSERT_THAT(world.Drain("t", "h"), ElementsAre("open", "new")) << "after " << tasks << " tasks";
  }
}

TEST_F(FirstDeliveryTest, AGroupGoesOnFromWhatOnlyTheLogHas) {
  LongClaimWorld world;
  world.Start(/*wait=*/false);
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("open"));
  world.Stop();
  world.progress.kept.clear();
  world.Start(/*wait=*/false);
  ASSERT_TRUE(world.Send("t", {"new"}).ok());

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("new"));
  EXPECT_FALSE(world.Status().serving);
}

TEST_F(FirstDeliveryTest, WhatTheGroupHasDoneCountsMoreThanALaterAnswerWithAHigherSequence) {
  LongClaimWorld world;
  index::QueueProgress& kept = world.progress.kept.at({"g", 7, 0, "", 0});
  kept.sequence += 1000;
  world.Start(/*wait=*/false);
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.shard->HoldsLease(); }, absl::Seconds(1)));
  world.scheduler.RunFor(absl::Milliseconds(10));
  kept.sequence -= 1000;  // only the answer to the claim has it

  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("open"));
  world.scheduler.RunFor(2 * kLongClaim);

  EXPECT_EQ(world.progress.kept.at({"g", 7, 0, "", 0}).cursor, 2);
  EXPECT_GT(world.progress.kept.at({"g", 7, 0, "", 0}).sequence, 1000u);
}

TEST_F(FirstDeliveryTest, ANewGroupAndAMemberThatReadsByOffsetWaitForTheClaimAndHoldUpNobody) {
  LongClaimWorld world;
  world.Start(/*wait=*/false);
  int answers = 0;
  world.shard->Receive(world.MakeReceive("t", "unknown"), [&answers](const auto&) { ++answers; });
  world.shard->GetOffset({.client_id = "classic"}, "t", "g", 0, [&answers](const auto&) { ++answers; });

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("open"));
  EXPECT_EQ(answers, 0);

  world.scheduler.RunFor(kLongClaim);
  EXPECT_EQ(answers, 2);
}

}  // namespace
}  // namespace fulmar::broker
