#include "services/client/consumer/expiry.h"

#include <gtest/gtest.h>

#include <chrono>

namespace fulmar::client::internal {
namespace {

using std::chrono::minutes;

// The time to live is five minutes. Both times are so long ago by the shard's clock.
bool GoesBack(const ShardClock& clock, Duration stored, Duration sent) {
  ReceivedMessage message;
  const Time now = clock.Read().value_or(Time());
  message.stored_at = now - stored;
  return HasExpired(message, minutes(5), {Now() - sent, now - sent}, clock);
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

TEST(ExpiryTest, TheTimeOfAServerDoesNotOutlastASuccessorThatTellsNone) {
  ShardClock clock;
  ReceivedMessage message;
  message.stored_at = std::chrono::system_clock::now();
  clock.Set(message.stored_at + minutes(6));
  const Arrival arrival{Now(), message.stored_at};
  EXPECT_TRUE(HasExpired(message, minutes(5), arrival, clock));
  clock.Set(std::nullopt);
  EXPECT_FALSE(HasExpired(message, minutes(5), arrival, clock));
}

TEST(ExpiryTest, WithoutTheShardsTimeItCountsFromTheArrival) {
  ShardClock clock;
  ReceivedMessage message;
  message.stored_at = std::chrono::system_clock::now() - minutes(60);
  const Arrival lately{Now() - minutes(4), clock.Read()}, long_ago{Now() - minutes(6), clock.Read()};
  for (const char* const server : {"one that tells no time", "its successor"}) {
    EXPECT_FALSE(HasExpired(message, minutes(5), lately, clock)) << server;
    EXPECT_TRUE(HasExpired(message, minutes(5), long_ago, clock)) << server;
    clock.Set(std::chrono::system_clock::now());
  }
}

}  // namespace
}  // namespace fulmar::client::internal
