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
    Inspector::Reading reading{.topic = "t", .lag = 50, .done_by_client = {{1, first}, {2, other}}};
    std::tie(reading.client, reading.done) = reading.done_by_client[second % 2];
    Snapshot snapshot;
    snapshot.groups.push_back({.name = "g", .readings = {reading}});
    meters.Take(snapshot, absl::Seconds(second));
  }

  EXPECT_EQ(meters.DoneRate("g", "t"), 2);
}

}  // namespace
}  // namespace fulmar::insight
