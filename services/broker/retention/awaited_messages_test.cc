// The server's limits of time and size remove only what nobody waits for.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>

#include "services/broker/api/redrive_group.h"
#include "services/broker/base/disk_claims.h"
#include "services/broker/testing/retention_world.h"

namespace fulmar::broker {
namespace {

using testing::IsEmpty;
using testing::SizeIs;

class AwaitedMessagesTest : public RetentionWorld {
 protected:
  absl::StatusOr<std::vector<Delivered>> Look(const std::string& group) {
    return Receive("orders", group, {.client = {.client_id = "tool", .guest = ClientRef::Guest::kLooks}});
  }
  absl::Status Rewind(const std::string& group) {
    return Do([&](DoneStatus done) { shard->ResetGroupOffset(group, "orders", {}, std::move(done)); });
  }
  void MakeDeadLetters(int count) {
    definitions.groups["billing"] = {.name = "billing", .version = 1, .retry = {.max_attempts = 1}};
    Start();
    for (int i = 0; i < count; ++i) {
      SendLarge("orders", 1);
      ASSERT_EQ(Forward("orders", "billing", Receive("orders", "billing").value().at(0).receipt_handle),
                absl::OkStatus());
    }
  }
};

TEST_F(AwaitedMessagesTest, ABacklogOutlastsTheTimeAndTheLossOfTheIndexWhileItsSegmentsGo) {
  Start();
  Subscribe("billing");
  SendLarge("orders", 10);

  Outlast();
  EXPECT_LT(LogBytes(*this), 3 * kSegment);
  LosePower();
  kv = std::make_unique<index::MemKv>();
  Start();
  Outlast();

  EXPECT_THAT(Drain("orders", "billing"), SizeIs(10));
  EXPECT_EQ(counts.lost, 0U);
  scheduler.RunFor(absl::Seconds(3));
  EXPECT_EQ(Stored(), 0);
}

TEST_F(AwaitedMessagesTest, AnotherTopicsTrafficDoesNotPushABacklogOutOfTheSizeLimit) {
  options.retention_time = absl::Hours(72);
  options.retention_bytes = 8 * kSegment;
  Start();
  Subscribe("billing");
  SendLarge("orders", 10);

  for (int round = 0; round < 40; ++round) {
    SendLarge("noise", 16);
    scheduler.RunFor(absl::Seconds(3));
    ASSERT_LE(LogBytes(*this), 12 * kSegment) << round;
  }

  EXPECT_THAT(Drain("orders", "billing"), SizeIs(10));
}

TEST_F(AwaitedMessagesTest, ADeclaredSubscriptionKeepsMessagesBeforeItsFirstConsumer) {
  definitions.groups["billing"] = {.name = "billing", .version = 1};
  Start();
  SendLarge("orders", 10);
  definitions.PutSubscription(
      {.group = "billing", .topic = "orders", .topic_id = 7, .origin = index::SubscriptionOrigin::kOperator},
      [](const auto&) {});

  Outlast();

  EXPECT_THAT(Drain("orders", "billing"), SizeIs(10));
}

TEST_F(AwaitedMessagesTest, WhatEveryGroupHasFinishedGoesWithoutACopy) {
  Start();
  SendLarge("orders", 10);
  ASSERT_THAT(Drain("orders", "billing"), SizeIs(10));

  Outlast();

  EXPECT_EQ(Stored(), 0);
  EXPECT_EQ(counts.carried_bytes, 0U);
}

TEST_F(AwaitedMessagesTest, DeadLettersStayUntilTheyAreHandled) {
  MakeDeadLetters(5);

  Outlast();
  EXPECT_EQ(Stored("%DLQ%billing"), 5);
  EXPECT_EQ(Stored(), 0);
  ASSERT_THAT(Drain("%DLQ%billing", "audit"), SizeIs(5));
  Outlast();
  EXPECT_EQ(Stored("%DLQ%billing"), 5);

  ASSERT_THAT(Drain("%DLQ%billing", "FULMAR_REDRIVE"), SizeIs(5));
  Outlast();
  EXPECT_EQ(Stored("%DLQ%billing"), 0);
}

TEST_F(AwaitedMessagesTest, ALookKeepsNothingAlsoUnderTheNextLeader) {
  Start();
  SendLarge("orders", 10);
  ASSERT_TRUE(Look("look").ok());
  scheduler.RunFor(absl::Seconds(1));
  Kill();
  Start();

  Outlast();

  EXPECT_EQ(Stored(), 0);
  EXPECT_THAT(Overdue(), IsEmpty());
  EXPECT_EQ(counts.lost, 0U);
}

TEST_F(AwaitedMessagesTest, ALookKeepsMessagesOnceItHasAcknowledgedOne) {
  Start();
  SendLarge("orders", 10);
  const Delivered first = Look("look").value().at(0);
  scheduler.RunFor(absl::Seconds(1));
  ASSERT_EQ(Ack("orders", "look", first.receipt_handle), absl::OkStatus());
  scheduler.RunFor(absl::Seconds(1));
  Kill();
  Start();

  Outlast();

  EXPECT_THAT(Drain("orders", "look"), SizeIs(9));
}

TEST_F(AwaitedMessagesTest, ALookDoesNotWeakenTheSubscriptionOfMembersWhicheverComesFirst) {
  Start();
  Subscribe("before");
  ASSERT_FALSE(Look("before").ok());
  ASSERT_FALSE(Look("after").ok());
  scheduler.RunFor(absl::Seconds(1));
  Subscribe("after");
  scheduler.RunFor(absl::Seconds(1));
  Kill();
  Start();
  SendLarge("orders", 10);

  Outlast();

  EXPECT_THAT(Overdue(), testing::UnorderedElementsAre("before orders 10", "after orders 10"));
}

TEST_F(AwaitedMessagesTest, OnlyAConnectedBroadcastClientKeepsMessages) {
  definitions.groups["caches"] = {.name = "caches", .version = 1, .mode = index::ConsumeMode::kBroadcast};
  Start();
  Subscribe("caches");
  SendLarge("orders", 10);
  SendLarge("noise", 16 * 12);

  for (int i = 0; i < 12; ++i) {
    Receive("noise", "caches").IgnoreError();
    scheduler.RunFor(absl::Seconds(5));
  }
  EXPECT_EQ(Stored(), 10);
  scheduler.RunFor(absl::Minutes(3));
  Outlast();
  EXPECT_EQ(Stored(), 0);
}

TEST_F(AwaitedMessagesTest, ABroadcastCallerWithoutASessionKeepsMessagesForADay) {
  definitions.groups["caches"] = {.name = "caches", .version = 1, .mode = index::ConsumeMode::kBroadcast};
  options.broadcast_retention = absl::Minutes(10);
  Start();
  Receive("orders", "caches", {.client = {.client_id = "poller", .has_no_session = true}}).IgnoreError();
  SendLarge("orders", 10);

  scheduler.RunFor(absl::Minutes(3));
  Outlast();
  EXPECT_EQ(Stored(), 10);

  scheduler.RunFor(options.broadcast_retention);
  EXPECT_EQ(Stored(), 0);
}

class SkippedBacklogTest : public AwaitedMessagesTest {
 protected:
  void StartWithOldBacklog() {
    Start();
    Work("paid", /*seconds=*/1);
    for (const char* const tag : {"paid", "refund"}) ASSERT_TRUE(Send("orders", {tag}, tag).ok());
    Outlast();
  }
  void FillDiskUntilShort() {
    (void)Drain("noise", "filler");
    while (!IsShort(Status().log) && Send("noise", {std::string(kSegment / 4, 'x')}).ok())
      scheduler.RunFor(absl::Seconds(2));
  }
  // Returns how many messages a worker with this tag has finished in that time.
  int Work(const std::string& tag, int seconds = 300) {
    const Filter filter = Filter::Parse(FilterKind::kTag, tag).value();
    int got = 0;
    for (int second = 0; second < seconds; ++second) {
      const auto received = Receive("orders", "workers", {.client = {.client_id = tag}, .filter = filter});
      for (const Delivered& message : received.value_or(std::vector<Delivered>()))
        got += Ack("orders", "workers", message.receipt_handle).ok() ? 1 : 0;
      scheduler.RunFor(absl::Seconds(1));
    }
    return got;
  }
};

TEST_F(SkippedBacklogTest, ItStaysForAWorkerThatStartsLaterAndBlamesNobody) {
  StartWithOldBacklog();

  EXPECT_EQ(Work("paid"), 1);
  ASSERT_EQ(counts.filtered, 1U);
  EXPECT_THAT(Overdue(), IsEmpty());
  EXPECT_EQ(Work("refund"), 1);
}

TEST_F(SkippedBacklogTest, ItStaysOnADiskThatIsTight) {
  files.SetCapacity(96 * kSegment);
  StartWithOldBacklog();
  clock_ahead += absl::Hours(80);
  FillDiskUntilShort();

  EXPECT_EQ(Work("paid"), 1);
  ASSERT_EQ(counts.filtered, 1U);
  ASSERT_TRUE(IsTight(Status().log));
  EXPECT_EQ(Work("refund"), 1);
}

TEST_F(SkippedBacklogTest, AYoungOneThatIsBeyondTheSizeStaysOnADiskThatIsTight) {
  files.SetCapacity(96 * kSegment);
  options.retention_time = absl::Hours(72);
  options.retention_bytes = 4 * kSegment;
  StartWithOldBacklog();
  FillDiskUntilShort();

  EXPECT_EQ(Work("paid"), 1);
  ASSERT_TRUE(IsTight(Status().log));
  EXPECT_EQ(Work("refund"), 1);
}

TEST_F(SkippedBacklogTest, OnADiskThatTheLimitKeepsTightAFewSkippedMessagesStayAndManyGiveWay) {
  files.SetCapacity(96 * kSegment);
  options.retention_time = absl::Hours(72);
  options.retention_bytes = 72 * kSegment;
  Start();
  Work("paid", /*seconds=*/1);
  const auto send_a_disk_full = [this](const std::string& topic) {
    for (int i = 0; i < 4 * 96; ++i) {
      ASSERT_TRUE(Send(topic, {std::string(kSegment / 4, 'x')}, "other").ok()) << topic << " " << i;
      Receive("orders", "workers",
              {.client = {.client_id = "paid"}, .filter = *Filter::Parse(FilterKind::kTag, "paid")})
          .IgnoreError();
      scheduler.RunFor(absl::Seconds(5));
    }
  };
  ASSERT_TRUE(Send("orders", {"refund"}, "refund").ok());
  ASSERT_EQ(Work("paid"), 0);

  send_a_disk_full("noise");
  ASSERT_TRUE(IsTight(Status().log));
  EXPECT_EQ(Work("refund"), 1);

  send_a_disk_full("orders");
}

// The limit of size keeps the disk tight. The worker for refunds is down, and its filter has ended.
class AbsentWorkerTest : public SkippedBacklogTest {
 protected:
  void SetUp() override {
    files.SetCapacity(96 * kSegment);
    options.retention_time = absl::Hours(72);
    options.retention_bytes = 72 * kSegment;
    Start();
    Work("refund");
    Work("paid");
  }
  // The other worker finishes or skips each message at once. Returns the first refusal.
  absl::Status SendSegments(const std::string& topic, int segments, const std::string& tag = "paid") {
    for (int i = 0; i < 4 * segments; ++i) {
      if (const auto sent = Send(topic, {std::string(kSegment / 4, 'x')}, tag); !sent.ok()) return sent.status();
      Work("paid", /*seconds=*/5);
    }
    return absl::OkStatus();
  }
  void SetFilters() {
    index::SubscriptionDefinition stored = *definitions.subscriptions.Find({"workers", 7});
    stored.filters_set = clock.Now();
    definitions.PutSubscription(stored, [](const auto&) {});
  }
};

TEST_F(AbsentWorkerTest, ItsMessagesAreABacklogWhateverElseItsTopicGets) {
  Kill();
  Start();
  for (int i = 0; i < 4; ++i) ASSERT_TRUE(Send("orders", {"refund"}, "refund").ok());
  ASSERT_EQ(SendSegments("orders", 4), absl::OkStatus());
  ASSERT_EQ(counts.filtered, 4U);

  ASSERT_EQ(SendSegments("noise", 96), absl::OkStatus());

  ASSERT_TRUE(IsTight(Status().log));
  ASSERT_THAT(Status().overdue_backlogs, SizeIs(1));
  EXPECT_EQ(Status().overdue_backlogs.front().holder, OverdueBacklog::Holder::kAbsentConsumer);
  EXPECT_EQ(Work("refund"), 4);
  EXPECT_THAT(Overdue(), IsEmpty());
}

TEST_F(AbsentWorkerTest, ItsTopicRefusesSendsOnAShortDiskUntilTheFiltersAreSet) {
  ASSERT_TRUE(Send("orders", {"refund"}, "refund").ok());

  EXPECT_THAT(std::string(SendSegments("orders", 96).message()),
              testing::HasSubstr("`fulmarctl subscription update workers orders --from-members`"));

  SetFilters();
  Work("paid");
  EXPECT_EQ(SendSegments("orders", 96), absl::OkStatus());
}

TEST_F(AbsentWorkerTest, AfterADayItsMessagesHoldNothingUp) {
  ASSERT_TRUE(Send("orders", {"refund"}, "refund").ok());
  Work("paid");

  clock_ahead += absl::Hours(24);

  EXPECT_EQ(SendSegments("orders", 96, "refund"), absl::OkStatus());
}

TEST_F(AbsentWorkerTest, MessagesThatItNeverWantedHoldNothingUp) {
  EXPECT_EQ(SendSegments("orders", 96, "other"), absl::OkStatus());
  EXPECT_THAT(Overdue(), IsEmpty());
}

TEST_F(SkippedBacklogTest, WhatAFilterHasMissedStaysWhileHealthOffersToBringIt) {
  options.retention_time = absl::Hours(40);
  StartWithOldBacklog();
  ASSERT_EQ(Work("paid"), 1);
  clock_ahead += absl::Hours(30);
  ASSERT_EQ(Work("refund"), 0);

  clock_ahead += absl::Hours(15);
  Outlast();

  ASSERT_TRUE(Rewind("workers").ok());
  EXPECT_EQ(Work("refund"), 1);
}

TEST_F(AwaitedMessagesTest, ATopicsOwnLimitsStayHard) {
  definitions.topics["orders"].retention.time = absl::Seconds(45);
  Start();
  Subscribe("billing");
  SendLarge("orders", 10);

  Outlast();

  EXPECT_EQ(Stored(), 0);
  EXPECT_EQ(counts.lost, 10U);
}

TEST_F(AwaitedMessagesTest, KeepUnconsumedEndsTheWaitAndTheTopicsSettingOverridesTheServers) {
  options.retention_keep_unconsumed = absl::Seconds(90);
  definitions.topics["patient"] = {.name = "patient", .topic_id = 9, .version = 1, .queues = 1};
  definitions.topics["patient"].retention.unconsumed = absl::Seconds(150);
  Start();
  for (const char* const topic : {"orders", "patient"}) {
    Subscribe("billing", topic);
    SendLarge(topic, 4);
  }

  Outlast();
  EXPECT_EQ(Stored(), 4);
  Outlast();
  EXPECT_EQ(Stored(), 0);
  EXPECT_EQ(Stored("patient"), 4);
  Outlast();
  EXPECT_EQ(Stored("patient"), 0);
}

// Goal: whenever a reset meets the removal of a segment, the group gets all that the reset has shown it.
// Method: the reset comes after each number of steps from the moment at which the segments become too old.
TEST_F(AwaitedMessagesTest, AGroupThatGoesBackWhileSegmentsGoLosesNothing) {
  Start();
  for (int steps = 0; steps < 60; ++steps) {
    SendLarge("orders", 4);
    Drain("orders", "billing");
    SendLarge("noise", 32);
    const LogPosition begin = Status().log.begin;
    scheduler.RunFor(kRetention - absl::Seconds(1));
    const uint64_t appended = Status().log.appended_records;
    const auto is_removing = [&] { return Status().log.appended_records > appended || Status().log.begin > begin; };
    for (int i = 0; i < 5000 && !is_removing(); ++i) scheduler.RunFor(absl::Milliseconds(1));
    int left = steps;
    scheduler.RunUntil([&] { return left-- == 0; }, absl::Seconds(1));

    ASSERT_EQ(Rewind("billing"), absl::OkStatus());
    scheduler.RunFor(absl::Seconds(3));

    Drain("orders", "billing");
    ASSERT_EQ(counts.lost, 0U) << steps;
  }
}

// Goal: whatever the groups, the traffic and the crashes do, each group gets every message.
TEST_F(AwaitedMessagesTest, NoSeriesOfPausesAndCrashesLosesAMessage) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  if (random.Next() % 2 == 0) options.retention_bytes = 4 * kSegment;
  Start();
  std::map<std::string, std::set<std::string>> owed{{"a", {}}, {"b", {}}, {"c", {}}};
  for (const auto& [group, bodies] : owed) Subscribe(group);
  scheduler.RunFor(absl::Seconds(1));  // A receive that does not wait is answered before its subscription is stored.
  const auto consume = [&](const std::string& group, uint64_t receives) {
    for (absl::StatusOr<std::vector<Delivered>> got; receives-- > 0 && (got = Receive("orders", group)).ok();) {
      for (const Delivered& message : *got) {
        if (Ack("orders", group, message.receipt_handle).ok()) owed[group].erase(Body(message));
      }
    }
  };

  for (int step = 0, sent = 0; step < 300; ++step) {
    switch (random.Next() % 10) {
      case 0:
        consume(std::string(1, static_cast<char>('a' + random.Next() % 5 / 2)), 1 + random.Next() % 3);
        break;
      case 1:
        random.Next() % 2 == 0 ? Kill() : LosePower();
        if (random.Next() % 2 == 0) kv = std::make_unique<index::MemKv>();
        Start();
        break;
      case 2:
      case 3:
        scheduler.RunFor(absl::Milliseconds(random.Next() % 40'000));
        break;
      case 4:
      case 5:
      case 6:
        SendLarge("noise", static_cast<int>(random.Next() % 40));
        break;
      default: {
        const std::string body = absl::StrCat(sent++, std::string(random.Next() % kMessage, 'x'));
        ASSERT_EQ(Send("orders", {body}).status(), absl::OkStatus());
        for (auto& [group, bodies] : owed) bodies.insert(body);
      }
    }
  }

  scheduler.RunFor(absl::Minutes(1));
  for (auto& [group, bodies] : owed) {
    consume(group, UINT64_MAX);
    EXPECT_EQ(bodies.size(), 0U) << group;
  }
  EXPECT_GT(Status().log.begin.value, 0);
}

}  // namespace
}  // namespace fulmar::broker
