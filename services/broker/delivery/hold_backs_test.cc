// Each test makes a group wait for one reason, sees that a report names it, and that it is gone with the wait.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "services/broker/api/inspector.h"
#include "services/broker/groups/waiting_work.h"
#include "services/broker/testing/members_world.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

class HoldBacksTest : public testing::Test, protected MembersWorld {
 protected:
  std::vector<HoldBack> Reported() {
    std::optional<std::vector<HoldBack>> reasons;
    shard->Inspect([&reasons](const absl::StatusOr<Inspector*>& inspector) {
      reasons = inspector.value()->Groups("g", 1, Inspector::Detail::kAll).at(0).readings.at(0).of_all.held_back;
    });
    scheduler.RunUntil([&reasons] { return reasons.has_value(); }, absl::Minutes(1));
    return reasons.value();
  }
  std::vector<HoldBack> ReportedLater() {
    scheduler.RunFor(absl::Seconds(3));
    return Reported();
  }
  std::vector<Delivered> Some(const ReceiveCommand& command = {}) {
    return Receive("t", "g", command).value_or(std::vector<Delivered>());
  }
  void Park() {
    shard->Receive(MakeReceive("t", "g", {.wait = absl::Seconds(20)}),
                   [this](const auto& answer) { was_served = answer.ok(); });
  }
  void MakeOrdered() { definitions.groups["g"].order = index::DeliveryOrder::kFifo; }

  bool was_served = false;
};

TEST_F(HoldBacksTest, AGroupThatGetsItsMessagesHasNoReason) {
  Start();
  Put({"a1", "a2"});

  EXPECT_THAT(Some({.max_messages = 1}), SizeIs(1));

  EXPECT_THAT(Reported(), IsEmpty());
}

TEST_F(HoldBacksTest, ASuspensionIsReportedUntilItEnds) {
  definitions.groups["g"] = {.name = "g", .suspended = true};
  Start();
  Put({"a1"});
  Park();
  EXPECT_THAT(ReportedLater(), ElementsAre(HoldBack::kSuspended));

  index::GroupDefinition resumed = definitions.groups["g"];
  resumed.suspended = false;
  definitions.UpdateGroup(resumed, [](const auto&) {});

  EXPECT_THAT(ReportedLater(), IsEmpty());
  EXPECT_TRUE(was_served);
}

TEST_F(HoldBacksTest, AClientWithoutAStreamIsConnectedWhileItsReceiveWaits) {
  Start();
  shard->Receive(MakeReceive("t", "g", {.wait = absl::Seconds(50)}), [](const auto&) {});

  scheduler.RunFor(absl::Seconds(40));
  EXPECT_THAT(Group("g").value().clients, SizeIs(1));

  scheduler.RunFor(absl::Seconds(40));
  EXPECT_THAT(Group("g").value().clients, IsEmpty());
}

TEST_F(HoldBacksTest, AnOrderedGroupWaitsForItsStart) {
  MakeOrdered();
  definitions.groups["g"].from = index::StartFrom::kLatest;
  Start();
  Put({"a1"});
  definitions.away = true;
  ASSERT_THAT(Some(), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kStart));

  definitions.away = false;

  EXPECT_THAT(ReportedLater(), IsEmpty());
}

TEST_F(HoldBacksTest, AnOrderedGroupWaitsForTheShardThatItsTopicHasLeft) {
  MakeOrdered();
  definitions.topics["t"].shards = {options.name};
  definitions.topics["t"].closed = {{.shard = "old", .ends = {5}}};
  progress.behind = {"g"};
  Start();
  Put({"a1"});
  Park();
  EXPECT_THAT(ReportedLater(), ElementsAre(HoldBack::kEarlierShard));

  progress.behind.clear();

  ASSERT_TRUE(scheduler.RunUntil([this] { return was_served; }, absl::Seconds(1)));
  EXPECT_THAT(Reported(), IsEmpty());
}

TEST_F(HoldBacksTest, TheQuotaOfTheGroupIsToldFromThatOfAClient) {
  definitions.groups["g"].quota.messages = 2;
  options.client_quota.messages = 1;
  Start();
  ASSERT_TRUE(Send("t", Bodies(10, "a")).ok());

  ASSERT_THAT(Some(), SizeIs(10));
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kGroupQuota));

  scheduler.RunFor(absl::Seconds(5));
  ASSERT_THAT(Some(), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kClientQuota));
  EXPECT_THAT(ReportedLater(), IsEmpty());
}

TEST_F(HoldBacksTest, TooManyMessagesOutAreReportedForAsLongAsAReceiveWaits) {
  options.max_in_flight_per_group = 2;
  Start();
  Put({"a1", "a2", "a3"});
  const std::vector<Delivered> out = Some();
  ASSERT_THAT(out, SizeIs(2));
  Park();
  scheduler.RunFor(absl::Seconds(5));
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kTooManyOut));

  ASSERT_TRUE(Ack("t", "g", out[0].receipt_handle).ok());

  ASSERT_TRUE(scheduler.RunUntil([this] { return was_served; }, absl::Seconds(1)));
  EXPECT_THAT(Reported(), IsEmpty());
}

TEST_F(HoldBacksTest, TooManyRetriesKeepNewMessagesBack) {
  options.max_in_flight_per_group = 1;
  definitions.groups["g"].retry.delays = {absl::Hours(1)};
  Start();
  Put(Bodies(11, "a"));
  for (int i = 0; i < 10; ++i)
    ASSERT_TRUE(Change("t", "g", Some(By("one", "*")).at(0).receipt_handle, absl::Hours(1)).ok());

  ASSERT_THAT(Some(By("one", "*")), IsEmpty());

  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kTooManyRetries));
}

class WaitingWorkTest : public HoldBacksTest {
 protected:
  static constexpr int kBudgetMessages = 2048;

  void StartWithBacklog() {
    options.waiting_work_bytes = kBudgetMessages * waiting_work::kBytesOfMessage;
    for (const char* const name : {"b", "c", "d", "e", "healthy"}) definitions.groups[name] = {.name = name};
    for (auto& [name, group] : definitions.groups) group.retry.delays = {absl::Hours(1)};
    Start();
    for (int i = 0; i < 30; ++i) ASSERT_TRUE(Send("t", Bodies(100, "a")).ok());
  }
  // Returns how many messages the group has got.
  int FailAll(const std::string& group) {
    int failed = 0;
    const ReceiveCommand member = By("one", "*");
    for (auto got = Receive("t", group, member); got.ok() && !got->empty(); got = Receive("t", group, member)) {
      for (const Delivered& message : *got) failed += Change("t", group, message.receipt_handle, absl::Hours(1)).ok();
    }
    return failed;
  }
};

TEST_F(WaitingWorkTest, FailingGroupsShareOneBudgetAndAHealthyOneGoesOn) {
  StartWithBacklog();

  int waiting = FailAll("g");
  EXPECT_NEAR(waiting, 0.75 * kBudgetMessages, 2);
  for (const char* const group : {"b", "c", "d", "e"}) waiting += FailAll(group);

  EXPECT_LT(waiting, kBudgetMessages * 7 / 8);
  EXPECT_THAT(Some(), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kTooManyRetries));
  EXPECT_THAT(Drain("t", "healthy"), SizeIs(3000));
}

TEST_F(WaitingWorkTest, ANewLeaderCountsWhatItInheritsAlsoBeyondItsBudget) {
  StartWithBacklog();
  FailAll("g");
  Stop();

  options.waiting_work_bytes /= 2;
  Start();

  EXPECT_EQ(FailAll("g"), 0);
  EXPECT_EQ(FailAll("b"), 1);
  EXPECT_THAT(Drain("t", "healthy"), SizeIs(3000));
}

TEST_F(WaitingWorkTest, AWaitingReceiveGetsTheMemoryThatAnotherGroupFrees) {
  StartWithBacklog();
  FailAll("b");
  FailAll("g");
  Park();
  scheduler.RunFor(absl::Seconds(1));
  ASSERT_FALSE(was_served);

  definitions.DeleteGroup("b", [](const auto&) {});

  EXPECT_TRUE(scheduler.RunUntil([this] { return was_served; }, absl::Seconds(10)));
}

TEST_F(HoldBacksTest, AClientThatWorksOnASuspectIsNotSaidToBeOverAQuota) {
  definitions.groups["g"].retry = {.max_attempts = 2, .delays = {absl::Seconds(1)}};
  Start();
  Put({"a1", "a2"});
  for (const char* const client : {"vanishes", "vanishes too"}) {
    ASSERT_THAT(Some(By(client, "*")), SizeIs(2));
    scheduler.RunFor(absl::Minutes(2));
  }
  const std::vector<Delivered> suspect = Some(By("next", "*"));
  ASSERT_THAT(suspect, SizeIs(1));

  ASSERT_THAT(Some(By("next", "*")), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kSuspect));

  ASSERT_TRUE(Ack("t", "g", suspect[0].receipt_handle).ok());
  EXPECT_THAT(ReportedLater(), IsEmpty());
}

TEST_F(HoldBacksTest, ANewLeaderKeepsUnwantedMessagesForMembersThatItMayNotKnow) {
  Start();
  Put({"a1"});
  ASSERT_THAT(Get(By("one", "a")), SizeIs(1));
  Crash();
  Put({"b1"});

  ASSERT_THAT(Get(By("one", "a")), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kMembersExpected));

  Pass(absl::Seconds(30), [this] { Get(By("one", "a")); });
  EXPECT_THAT(Reported(), IsEmpty());
}

TEST_F(HoldBacksTest, AQueueChangesHandsWhileAMemberWaitsForReceivers) {
  Start();
  Put({"a1", "a2"});
  const std::vector<Delivered> out = Some({.client = {.client_id = "receiver"}, .max_messages = 1});
  Classic member{.id = "classic", .filter = "*", .connection = 1};
  Announce(member);
  ASSERT_FALSE(Take(member).ok());
  ASSERT_THAT(Some({.client = {.client_id = "receiver"}}), IsEmpty());
  EXPECT_THAT(Reported(), ElementsAre(HoldBack::kQueueChangesHands));

  ASSERT_TRUE(Ack("t", "g", out.at(0).receipt_handle).ok());
  ASSERT_TRUE(Take(member).ok());

  EXPECT_THAT(Reported(), IsEmpty());
}

TEST_F(HoldBacksTest, AMessageThatCannotBeReadIsReported) {
  options.log.cache_bytes = 1;
  Start();
  Put({"the-bad-one", std::string(5000, 'a')});  // the block in which the log ends is written again
  Stop();
  Start();
  const std::vector<std::string> names = files.List("/data/log/segments").value();
  for (const std::string& name : names) {
    const std::string path = "/data/log/segments/" + name;
    const size_t at = common::ReadWholeFile(files, path).value().rfind("the-bad-one");
    if (at != std::string::npos) files.FlipBit(path, at);
  }

  ASSERT_THAT(Drain("t", "g"), SizeIs(1));

  EXPECT_THAT(ReportedLater(), ElementsAre(HoldBack::kUnreadable));
}

}  // namespace
}  // namespace fulmar::broker
