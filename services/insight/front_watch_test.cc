#include "services/insight/front_watch.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>

namespace fulmar::insight {
namespace {

// Takes a snapshot with this front, and returns the second from which that has stood.
int64_t SinceAfter(FrontWatch& watch, int64_t second, int64_t offset, std::optional<int64_t> expires = std::nullopt) {
  Inspector::Front front;
  front.message.offset = offset;
  if (expires) front.expires = absl::FromUnixSeconds(*expires);
  Snapshot snapshot;
  snapshot.groups.emplace_back().readings.emplace_back().fronts = {front};
  watch.Take(snapshot, absl::FromUnixSeconds(second));
  return absl::ToUnixSeconds(watch.StandOf("", "", front, absl::FromUnixSeconds(second)).since);
}

TEST(FrontWatchTest, AFrontStandsFromTheLastSnapshotThatHadAnotherOne) {
  FrontWatch watch;

  EXPECT_EQ(SinceAfter(watch, 10, 1), 10);
  EXPECT_EQ(SinceAfter(watch, 15, 1), 10);
  EXPECT_EQ(SinceAfter(watch, 20, 2), 15);
  EXPECT_EQ(SinceAfter(watch, 25, 2), 15);
}

TEST(FrontWatchTest, AConsumerWhoseMessagesExpireDoesNotMove) {
  FrontWatch watch;

  EXPECT_EQ(SinceAfter(watch, 10, 1, 12), 10);
  EXPECT_EQ(SinceAfter(watch, 15, 2, 17), 10);
  EXPECT_EQ(SinceAfter(watch, 20, 3, 40), 10);
  EXPECT_EQ(SinceAfter(watch, 25, 4, 45), 20);
}

}  // namespace
}  // namespace fulmar::insight
