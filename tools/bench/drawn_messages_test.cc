#include "tools/bench/drawn_messages.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

namespace fulmar::bench {
namespace {

TEST(DrawnMessagesTest, AMessageDependsOnlyOnItsSeedAndNumber) {
  const DrawnMessages one({.seed = 7, .keys = 1000}), same({.seed = 7, .keys = 1000}), other({.seed = 8, .keys = 1000});

  const client::Message earlier = same[4];

  EXPECT_EQ(one[5].body, same[5].body);
  EXPECT_EQ(one[5].keys, same[5].keys);
  EXPECT_EQ(one[5].id, same[5].id);
  EXPECT_NE(one[5].body, earlier.body);
  EXPECT_NE(one[5].body, other[5].body);
  EXPECT_NE(one[5].keys, other[5].keys);
}

TEST(DrawnMessagesTest, BodiesHaveTheMeanAndMessageGroupsTheNumberThatWereAskedFor) {
  const DrawnMessages few({.type = "fifo", .body_bytes = 200, .message_groups = 10}), own({.type = "fifo"});
  std::set<std::string> few_groups, own_groups;
  double bytes = 0;

  for (int number = 0; number < 10'000; ++number) {
    bytes += static_cast<double>(few[number].body.size());
    few_groups.insert(few[number].message_group);
    own_groups.insert(own[number].message_group);
  }

  EXPECT_NEAR(bytes / 10'000, 200, 10);
  EXPECT_EQ(few_groups.size(), 10U);
  EXPECT_EQ(own_groups.size(), 10'000U);
}

}  // namespace
}  // namespace fulmar::bench
