#include "services/insight/meters.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <tuple>

namespace fulmar::insight {
namespace {

TEST(MetersTest, ABroadcastGroupHasTheRateOfItsLastClientAlsoIfTheyTakeTurns) {
  Meters meters;
  for (int64_t second = 0; second < 10; ++second) {
    // Each works in every second step, and is last when it has paused.
    const int64_t first = 4 * ((second + 1) / 2), other = 300 + 4 * (second / 2);
    Inspector::Reading reading{.topic = "t", .lag = 50, .of_all = {.done = {{1, first}, {2, other}}}};
    std::tie(reading.client, reading.done) = reading.of_all.done[second % 2];
    Snapshot snapshot;
    snapshot.groups.push_back({.name = "g", .readings = {reading}});
    meters.Take(snapshot, absl::Seconds(second));
  }

  EXPECT_EQ(meters.DoneRate("g", "t"), 2);
}

TEST(MetersTest, ANewGroupIsMeasuredFromItsOwnStart) {
  Meters meters;
  Snapshot snapshot;
  for (int second = 0; second < 30; second += 5) meters.Take(snapshot, absl::Seconds(second));
  Inspector::Reading& reading = snapshot.groups.emplace_back().readings.emplace_back();

  EXPECT_TRUE(meters.HasJustBegun("", reading));
  meters.Take(snapshot, absl::Seconds(30));
  EXPECT_TRUE(meters.HasJustBegun("", reading));
  reading.done = 50;
  meters.Take(snapshot, absl::Seconds(35));
  EXPECT_FALSE(meters.HasJustBegun("", reading));
  EXPECT_EQ(meters.DoneRate("", ""), 10);
}

}  // namespace
}  // namespace fulmar::insight
