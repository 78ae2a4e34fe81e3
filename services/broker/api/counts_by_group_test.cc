#include "services/broker/api/counts_by_group.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class CountsByGroupTest : public ::testing::Test {
 protected:
  static constexpr int kGroups = 3000;

  CountsByGroupTest() {
    for (int i = 0; i < kGroups; ++i) counts_.Of("crowded", absl::StrCat("g", i)) = 1;
    counts_.Of("other", "g7") = 2;
  }
  std::vector<std::string> Rows(const std::string& only_topic, const std::string& only_group) const {
    std::vector<std::string> rows;
    counts_.ForEach(only_topic, only_group, [&rows](const std::string& topic, const std::string& group, int count) {
      rows.push_back(absl::StrCat(topic, " ", group, " ", count));
    });
    return rows;
  }

  int removed_ = 0;
  CountsByGroup<int> counts_{[this](const std::string&, const std::string&, int&) { ++removed_; }};
};

TEST_F(CountsByGroupTest, TheRowsOfATopicAreHiddenAtOnceAndRemovedInSlices) {
  counts_.ForgetTopic("crowded");

  EXPECT_THAT(Rows("", ""), ElementsAre("other g7 2"));
  for (bool is_done = false; !is_done;) {
    const int before = removed_;
    is_done = counts_.ForgetSome();
    EXPECT_LE(removed_ - before, common::kVisitsPerSlice / 4);
  }
  EXPECT_EQ(removed_, kGroups);
}

TEST_F(CountsByGroupTest, ANewTopicWithTheSameNameBeginsAnewAndKeepsItsRows) {
  counts_.ForgetTopic("crowded");
  ASSERT_FALSE(counts_.ForgetSome());

  for (const char* const group : {"g0", "g999"}) counts_.Of("crowded", group) += 5;
  while (!counts_.ForgetSome()) continue;

  EXPECT_THAT(Rows("crowded", ""), ElementsAre("crowded g0 5", "crowded g999 5"));
  EXPECT_EQ(removed_, kGroups);
}

TEST_F(CountsByGroupTest, ATopicCanBeForgottenAgainMeanwhile) {
  counts_.ForgetTopic("crowded");
  ASSERT_FALSE(counts_.ForgetSome());
  counts_.Of("crowded", "g0") = 5;

  counts_.ForgetTopic("crowded");
  while (!counts_.ForgetSome()) continue;

  EXPECT_EQ(removed_, kGroups + 1);
}

TEST_F(CountsByGroupTest, AGroupIsFoundAndForgottenWithoutVisitingTheOthers) {
  const int64_t before = common::Visits();

  EXPECT_THAT(Rows("", "g7"), ElementsAre("crowded g7 1", "other g7 2"));
  EXPECT_THAT(Rows("other", "g7"), ElementsAre("other g7 2"));
  counts_.ForgetGroup("g7");

  EXPECT_THAT(Rows("", "g7"), IsEmpty());
  EXPECT_EQ(removed_, 2);
  EXPECT_LT(common::Visits() - before, 20);
}

}  // namespace
}  // namespace fulmar::broker
