#include "services/insight/meters.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <tuple>

namespace fulmar::insight {
namespace {

TEST(MetersTest, ABroadcastGroupHasTheRateOfItsLastClientAlsoIfTheyTakeTurns) {
  Meters meters;
  for (int64_t second = 0; second < 10; ++second) {
    Inspector::Reading reading{.topic = "t", .lag = 50, .done_by_client = {{1, 2 * second}, {2, 300 + 2 * second}}};
    std::tie(reading.client, reading.done) = reading.done_by_client[second % 2];
    Snapshot snapshot;
    snapshot.groups.push_back({.name = "g", .readings = {reading}});
    meters.Take(snapshot, absl::Seconds(second));
  }

  EXPECT_EQ(meters.DoneRate("g", "t"), 2);
}

}  // namespace
}  // namespace fulmar::insight
