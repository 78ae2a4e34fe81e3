#include "services/client/consumer/expiry.h"

#include <gtest/gtest.h>

#include <chrono>

namespace fulmar::client::internal {
namespace {

using std::chrono::hours;
using std::chrono::minutes;

// A message with a time to live of five minutes. The times are so long ago by our clock.
struct Case {
  Duration stored, arrived{};
  std::optional<Duration> clock_ahead = Duration(0);
  int64_t offset = 0;
};

bool GoesBack(Expiry& expiry, const Case& one) {
  const Time now = std::chrono::system_clock::now();
  ReceivedMessage message;
  message.id = "the same, as after a repeated send";
  message.offset = one.offset;
  message.stored_at = now - one.stored;
  return expiry.HasExpired(message, minutes(5), now - one.arrived, one.clock_ahead);
}

TEST(ExpiryTest, TheServersClockCounts) {
  Expiry expiry;
  for (const Duration ahead : {-hours(1), hours(0), hours(1)}) {
    EXPECT_FALSE(GoesBack(expiry, {.stored = ahead + minutes(4), .arrived = minutes(2), .clock_ahead = ahead}));
    EXPECT_TRUE(GoesBack(expiry, {.stored = ahead + minutes(6), .arrived = minutes(2), .clock_ahead = ahead}));
  }
}

TEST(ExpiryTest, WithoutTheServersClockTheTimeCountsFromTheArrival) {
  Expiry expiry;
  EXPECT_FALSE(GoesBack(expiry, {.stored = hours(1), .arrived = minutes(4), .clock_ahead = std::nullopt}));
  EXPECT_TRUE(GoesBack(expiry, {.stored = hours(1), .arrived = minutes(6), .clock_ahead = std::nullopt}));
}

TEST(ExpiryTest, NoMessageThatSeemsExpiredOnArrivalGoesBackTwice) {
  Expiry expiry;
  EXPECT_TRUE(GoesBack(expiry, {.stored = hours(1), .offset = 0}));
  EXPECT_TRUE(GoesBack(expiry, {.stored = hours(1), .offset = 1})) << "a copy is another message";
  for (int64_t offset = 2; offset < 20'000; ++offset) GoesBack(expiry, {.stored = hours(1), .offset = offset});
  for (int64_t offset = 0; offset < 20'000; ++offset)
    ASSERT_FALSE(GoesBack(expiry, {.stored = hours(1), .offset = offset}));
}

}  // namespace
}  // namespace fulmar::client::internal
