#include "services/client/consumer/expiry.h"

#include <gtest/gtest.h>

#include <chrono>

namespace fulmar::client::internal {
namespace {

using std::chrono::minutes;

// The time to live is five minutes. Both times are so long ago by the shard's clock.
bool GoesBack(const ShardClock& clock, Duration stored, Duration sent) {
  ReceivedMessage message;
  message.stored_at = clock.Read() - stored;
  return HasExpired(message, minutes(5), clock.Read() - sent, clock);
}

TEST(ExpiryTest, OnlyTheShardsClockCounts) {
  for (const minutes ahead : {minutes(-60), minutes(0), minutes(60)}) {
    ShardClock clock;
    clock.Set(std::chrono::system_clock::now() + ahead);
    EXPECT_FALSE(GoesBack(clock, minutes(4), minutes(2)));
    EXPECT_TRUE(GoesBack(clock, minutes(6), minutes(2)));
    EXPECT_FALSE(GoesBack(clock, minutes(60), minutes(4))) << "its time has begun anew";
    EXPECT_TRUE(GoesBack(clock, minutes(60), minutes(6)));
  }
}

TEST(ExpiryTest, WithoutTheShardsTimeItCountsFromTheArrival) {
  const ShardClock clock;
  ReceivedMessage message;
  message.stored_at = std::chrono::system_clock::now() - minutes(60);
  EXPECT_FALSE(HasExpired(message, minutes(5), clock.Read() - minutes(4), clock));
  EXPECT_TRUE(HasExpired(message, minutes(5), clock.Read() - minutes(6), clock));
}

}  // namespace
}  // namespace fulmar::client::internal
