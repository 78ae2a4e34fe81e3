// What a backlog beyond the retention costs, who hears of it, and who gives way when the disk runs short.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "services/broker/base/disk_claims.h"
#include "services/broker/state/oldest_records.h"
#include "services/broker/testing/retention_world.h"

namespace fulmar::broker {
namespace {

class OverdueBacklogsTest : public RetentionWorld {
 protected:
  // Sends a sixth of a segment to each of these topics, each second, until one refuses. Returns that one.
  std::string FirstToRefuse(const std::vector<std::string>& topics, int seconds) {
    for (int second = 0; second < seconds; ++second) {
      for (const std::string& topic : topics) {
        refusal = Send(topic, {std::string(kSegment / 6, 'x')}).status();
        if (!refusal.ok()) return topic;
      }
      scheduler.RunFor(absl::Seconds(1));
    }
    return "";
  }
  absl::Status refusal;
};

TEST_F(OverdueBacklogsTest, EachGroupIsNamedWithWhatItKeepsUntilItLetsGo) {
  Start();
  Subscribe("stopped");
  SendLarge("orders", 6);
  ASSERT_EQ(Drain("orders", "slow").size(), 6U);
  SendLarge("orders", 4);
  scheduler.RunFor(kRetention - absl::Seconds(5));
  EXPECT_THAT(Overdue(), testing::IsEmpty());

  scheduler.RunFor(absl::Seconds(7));
  SendLarge("orders", 1);
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(Overdue(), testing::ElementsAre("stopped orders 10", "slow orders 4"));
  const uint64_t bytes = Status().overdue_backlogs.at(0).bytes;
  EXPECT_THAT(bytes, testing::AllOf(testing::Gt(10 * kMessage), testing::Lt(10 * (2 * kMessage + 200))));

  Unsubscribe("stopped");
  EXPECT_THAT(Overdue(), testing::ElementsAre("slow orders 4"));
  Drain("orders", "slow");
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(Overdue(), testing::IsEmpty());
}

TEST_F(OverdueBacklogsTest, AYoungBacklogBeyondTheSizeLimitIsNamedToo) {
  options.retention_time = absl::Hours(72);
  options.retention_bytes = 4 * kSegment;
  Start();
  Subscribe("stopped");
  SendLarge("orders", 3);

  SendLarge("noise", 16 * 6);
  scheduler.RunFor(absl::Seconds(3));

  EXPECT_THAT(Overdue(), testing::ElementsAre("stopped orders 3"));
}

TEST_F(OverdueBacklogsTest, AStoppedGroupWithATenthOfTheTrafficAddsLittleToWhatIsWrittenHoweverLongItStays) {
  options.retention_time = absl::Seconds(5);
  Start();
  Subscribe("stopped");

  for (int round = 1; round <= 300; ++round) {
    SendLarge("orders", 1);
    SendLarge("noise", 9);
    scheduler.RunFor(absl::Seconds(1));
    const auto written = static_cast<double>(Status().log.appended_bytes);
    ASSERT_LT(written / (written - static_cast<double>(counts.carried_bytes)), 1.4) << round;
  }

  EXPECT_LT(LogBytes(*this), Status().log.end.value / 2);
  EXPECT_EQ(Drain("orders", "stopped").size(), 300U);
}

TEST(OldestRecordsTest, ASearchPassesOnlyTheRangesThatAreKnownToLieAtOrAfterItsEnd) {
  OldestRecords records;
  records.Note(0, 10, {500});
  records.Note(10, 20, {900});
  records.Note(25, 30, {900});

  EXPECT_EQ(records.NextBelow(3, {500}), 20);
  EXPECT_EQ(records.NextBelow(3, {501}), 3);
  EXPECT_EQ(records.NextBelow(10, {501}), 20);
  records.Note(0, 27, {700});
  EXPECT_EQ(records.NextBelow(3, {501}), 30);
  records.ForgetBelow(27);
  EXPECT_EQ(records.NextBelow(3, {501}), 3);
}

TEST_F(OverdueBacklogsTest, TheTopicWithTheLargeBacklogRefusesSendsFirstAndGoesOnWhenThatIsConsumed) {
  files.SetCapacity(48 * kSegment);
  Start();
  Subscribe("stopped");

  ASSERT_EQ(FirstToRefuse({"noise", "orders"}, 1000), "orders") << refusal;

  EXPECT_THAT(std::string(refusal.message()), testing::HasSubstr("`fulmarctl subscription delete stopped orders`"));
  // The log may still win some room by cleaning, which the topic may use.
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(FirstToRefuse({"noise"}, 1), "") << refusal;
    FirstToRefuse({"orders"}, 1);
  }
  EXPECT_GT(std::ssize(Drain("orders", "stopped")), 24 * 3);
  EXPECT_EQ(counts.lost, 0U);
  scheduler.RunFor(absl::Seconds(5));
  EXPECT_EQ(FirstToRefuse({"noise", "orders"}, 20), "") << refusal;
}

TEST_F(OverdueBacklogsTest, OtherTopicsGoOnThoughTheLimitOfSizeAndTheBacklogTogetherExceedTheDisk) {
  files.SetCapacity(96 * kSegment);
  options.retention_time = absl::Hours(72);
  options.retention_bytes = 64 * kSegment;
  Start();
  Subscribe("stopped");
  ASSERT_EQ(FirstToRefuse({"noise", "orders", "orders"}, 1000), "orders") << refusal;

  for (int i = 0; i < 3 * 96 * 6; ++i) {
    ASSERT_EQ(FirstToRefuse({"noise"}, 1), "") << i << " " << refusal;
    FirstToRefuse({"orders"}, 1);
  }

  EXPECT_GT(std::ssize(Drain("orders", "stopped")), 96 * 6 / 3);
  EXPECT_EQ(counts.lost, 0U);
}

TEST_F(OverdueBacklogsTest, AfterARestartTheLimitOfSizeCountsSegmentsThatHaveOutgrownTheirFiles) {
  options.retention_time = absl::Hours(72);
  Start();
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(Send("noise", {std::string(4 * kSegment, 'x')}).ok());
  Kill();
  options.retention_bytes = 16 * kSegment;

  Start();
  scheduler.RunFor(absl::Seconds(5));

  EXPECT_LE(LogBytes(*this), 16 * kSegment);
}

TEST_F(OverdueBacklogsTest, ASmallOldBacklogStopsNoTopicThoughTheDiskIsShort) {
  files.SetCapacity(48 * kSegment);
  Start();
  Subscribe("stopped");
  SendLarge("orders", 1);
  Outlast(4);
  const auto is_short = [this] { return IsShort(Status().log); };

  while (!is_short()) {
    SendLarge("noise", 4);
    scheduler.RunFor(absl::Milliseconds(100));
  }

  EXPECT_THAT(Overdue(), testing::ElementsAre("stopped orders 1"));
  EXPECT_EQ(Send("orders", {"next"}).status(), absl::OkStatus());
}

}  // namespace
}  // namespace fulmar::broker
