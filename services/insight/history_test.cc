#include "services/insight/history.h"

#include <gtest/gtest.h>

#include <cmath>
#include <string>
#include <vector>

#include "services/insight/meters.h"

namespace fulmar::insight {
namespace {

const absl::Time kNoon = absl::FromUnixSeconds(1'800'014'400);

History::Sample LagOf(const std::string& group, float lag) {
  return {.total = {.lag = lag}, .active = {{{History::Kind::kGroup, group}, {.lag = lag}}}};
}

v1::GetHistoryRequest About(const std::string& group) {
  v1::GetHistoryRequest request;
  request.set_group(group);
  return request;
}

float LagBeforeEnd(const v1::History& history, int steps) { return history.lag(history.lag_size() - 1 - steps); }

TEST(HistoryTest, AnIdleGroupIsZeroAndATimeWithoutSampleIsUnknown) {
  History history(10);
  history.Add(kNoon, {});
  history.Add(kNoon + 2 * kSamplePeriod, LagOf("billing", 7));

  const v1::History read = history.Read(kNoon + 2 * kSamplePeriod, About("billing"));

  EXPECT_EQ(read.lag_size(), 720);
  EXPECT_EQ(LagBeforeEnd(read, 0), 7);
  EXPECT_TRUE(std::isnan(LagBeforeEnd(read, 1)));
  EXPECT_EQ(LagBeforeEnd(read, 2), 0);
}

TEST(HistoryTest, TheDayHasMeansAndTheHourForgets) {
  History history(10);
  history.Add(kNoon, LagOf("billing", 10));
  history.Add(kNoon + kSamplePeriod, {});
  v1::GetHistoryRequest day = About("billing");
  day.set_day(true);

  EXPECT_EQ(LagBeforeEnd(history.Read(kNoon + absl::Hours(1), day), 12), 5);
  EXPECT_TRUE(std::isnan(LagBeforeEnd(history.Read(kNoon + absl::Hours(1), About("billing")), 0)));
}

TEST(HistoryTest, AGroupWithoutRoomIsUnknownUntilAnIdleOneMakesWay) {
  History history(1);
  history.Add(kNoon, LagOf("first", 1));
  history.Add(kNoon + kSamplePeriod, LagOf("second", 2));
  EXPECT_TRUE(std::isnan(LagBeforeEnd(history.Read(kNoon + kSamplePeriod, About("second")), 0)));

  const absl::Time later = kNoon + absl::Hours(2);
  history.Add(later - kSamplePeriod, LagOf("second", 2));
  history.Add(later, LagOf("second", 3));
  EXPECT_EQ(LagBeforeEnd(history.Read(later, About("second")), 0), 3);
}

TEST(HistoryTest, ShardsAreAddedByTime) {
  History history(1);
  history.Add(kNoon, LagOf("billing", 4));
  std::vector<v1::ShardReport> reports(2);
  *reports[0].mutable_history() = history.Read(kNoon, {});
  *reports[1].mutable_history() = history.Read(kNoon + kSamplePeriod, {});

  EXPECT_EQ(LagBeforeEnd(SumOfHistories(reports), 0), 8);
}

TEST(MetersTest, RatesAreUnknownAtFirstAndAReplayDoesNotMakeThemNegative) {
  const auto at = [](int64_t end, int64_t done) {
    return Snapshot{
        .topics = {{.name = "orders", .end = end}},
        .groups = {{.name = "billing", .readings = {{.topic = "orders", .lag = end - done, .done = done}}}}};
  };
  Meters meters;

  meters.Take(at(1000, 900), absl::Seconds(0));
  EXPECT_FALSE(meters.InRate("orders").has_value());
  meters.Take(at(1100, 950), absl::Seconds(5));
  EXPECT_EQ(meters.InRate("orders"), 20);
  EXPECT_EQ(meters.DoneRate("billing", "orders"), 10);
  meters.Take(at(1200, 0), absl::Seconds(10));
  EXPECT_EQ(meters.DoneRate("billing", "orders"), 5);
}

}  // namespace
}  // namespace fulmar::insight
