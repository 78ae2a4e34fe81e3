#include "services/broker/send/dedup.h"

#include <gtest/gtest.h>

namespace fulmar::broker {
namespace {

TEST(DedupKeyTest, EveryPartCountsAndNoTwoSplitsAreAlike) {
  const DedupKey key = MakeDedupKey("client", "id", "digest");
  EXPECT_EQ(key, MakeDedupKey("client", "id", "digest"));
  EXPECT_NE(key, MakeDedupKey("clienti", "d", "digest"));
  EXPECT_NE(key, MakeDedupKey("client2", "id", "digest"));
  EXPECT_NE(key, MakeDedupKey("client", "id2", "digest"));
  EXPECT_NE(key, MakeDedupKey("client", "id", "digest2"));
}

}  // namespace
}  // namespace fulmar::broker
