#include "services/client/consumer/expiry.h"

#include <gtest/gtest.h>

#include <chrono>

namespace fulmar::client::internal {
namespace {

// By our clock, it has been expired for most of an hour.
bool SeemsExpiredAndGoesBack(Expiry& expiry, int64_t offset, bool may_ask = true) {
  const Time now = std::chrono::system_clock::now();
  ReceivedMessage message;
  message.id = "the same, as after a repeated send";
  message.offset = offset;
  message.stored_at = now - std::chrono::hours(1);
  return expiry.HasExpired(message, std::chrono::minutes(5), now, may_ask);
}

TEST(ExpiryTest, AMessageThatSeemsExpiredOnArrivalGoesBackOnce) {
  Expiry expiry;
  EXPECT_TRUE(SeemsExpiredAndGoesBack(expiry, 1));
  EXPECT_TRUE(SeemsExpiredAndGoesBack(expiry, 2)) << "a copy is another message";
  EXPECT_FALSE(SeemsExpiredAndGoesBack(expiry, 1));
}

TEST(ExpiryTest, ItStaysIfTheServerWouldCountAnAttempt) {
  Expiry expiry;
  EXPECT_FALSE(SeemsExpiredAndGoesBack(expiry, 1, /*may_ask=*/false));
}

}  // namespace
}  // namespace fulmar::client::internal
