#include "services/v2/refusals.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/sim/sim_clock.h"

namespace fulmar::v2edge {
namespace {

class RefusalsTest : public testing::Test {
 protected:
  void Refuse(int times, absl::Duration pause, const std::string& topic = "orders", bool is_outage = false) {
    for (int i = 0; i < times; ++i) {
      clock_.Advance(pause);
      const std::string client = absl::StrCat("script-", ++clients_);
      refusals_.Count({.wish = {CallKind::kSend, topic},
                       .reason = "FORBIDDEN",
                       .client_id = client,
                       .user = "shop",
                       .is_outage = is_outage});
    }
  }

  common::Metrics metrics_;
  sim::SimClock clock_;
  Refusals refusals_{metrics_, clock_};
  int clients_ = 0;
};

TEST_F(RefusalsTest, ACallThatItsClientRepeatsAtOnceIsOnlyCounted) {
  Refuse(4, absl::Milliseconds(100));
  Refuse(5, absl::Minutes(2));

  EXPECT_TRUE(refusals_.Lasting().empty());
  EXPECT_TRUE(absl::StrContains(metrics_.Render(), R"(reason="FORBIDDEN",topic="orders"} 9)"));
  EXPECT_FALSE(absl::StrContains(metrics_.Render(), "client="));
}

TEST_F(RefusalsTest, RefusalsLastAlsoIfEachComesFromAnotherClientAndEndAfterAQuietMinute) {
  Refuse(3, absl::Seconds(30));

  ASSERT_EQ(refusals_.Lasting().size(), 1U);
  EXPECT_EQ(refusals_.Lasting()[0].client, "script-3 (shop)");
  EXPECT_TRUE(absl::StrContains(metrics_.Render(), "client=\"script-3 (shop)\""));
  clock_.Advance(absl::Seconds(61));
  EXPECT_TRUE(refusals_.Lasting().empty());
  Refuse(1, absl::ZeroDuration());
  EXPECT_TRUE(refusals_.Lasting().empty());
}

TEST_F(RefusalsTest, TheErrorIsARecentOneAlthoughTheClientThatIsNamedStays) {
  Refuse(3, absl::Seconds(30));

  clock_.Advance(Refusals::kMoment);
  refusals_.Count({.wish = {CallKind::kSend, "orders"}, .reason = "FORBIDDEN", .error = "another cause"});

  ASSERT_EQ(refusals_.Lasting().size(), 1U);
  EXPECT_EQ(refusals_.Lasting()[0].error, "another cause");
  EXPECT_EQ(refusals_.Lasting()[0].client, "script-3 (shop)");
}

TEST_F(RefusalsTest, ABurstLastsAtOnceUnlessALeaderChanges) {
  Refuse(2000, absl::Milliseconds(1), "moving", /*is_outage=*/true);
  Refuse(72, absl::Milliseconds(1));

  ASSERT_EQ(refusals_.Lasting().size(), 1U);
  EXPECT_EQ(refusals_.Lasting()[0].calls, 72);
}

TEST_F(RefusalsTest, InventedNamesFillNoMemoryAndStillGiveANotice) {
  for (int i = 0; i < 1000; ++i) Refuse(1, absl::ZeroDuration(), absl::StrCat("\xff", i, std::string(1000, 'x')));

  ASSERT_EQ(refusals_.Lasting().size(), 1U);
  EXPECT_EQ(refusals_.Lasting()[0].topic, "other");
  EXPECT_LT(metrics_.Render().size(), 400 * Refusals::kMaxRows);
  Refuse(1, absl::Minutes(16));
  EXPECT_LT(metrics_.Render().size(), 1000U);
}

}  // namespace
}  // namespace fulmar::v2edge
