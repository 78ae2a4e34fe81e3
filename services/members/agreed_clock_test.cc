#include "services/members/agreed_clock.h"

#include <gtest/gtest.h>

namespace fulmar::members {
namespace {

constexpr absl::Duration kWrong = absl::Hours(2);

class AgreedClockTest : public testing::Test, public common::Clock {
 protected:
  absl::Time Now() const override { return Right() + error_; }
  absl::Duration Steady() const override { return steady_; }
  absl::Time Right() const { return absl::FromUnixSeconds(1'800'000'000) + steady_; }

  absl::Duration steady_ = absl::Seconds(100), error_;
  AgreedClock clock_{*this};
};

TEST_F(AgreedClockTest, AReplicaThatIsAloneHasTheTimeOfItsMachine) {
  error_ = kWrong;

  EXPECT_EQ(clock_.Now(), Right() + kWrong);
  EXPECT_EQ(clock_.Error(), absl::ZeroDuration());
}

TEST_F(AgreedClockTest, AJumpIsOutvotedAtOnceAndLongAfterTheOthersWereHeard) {
  clock_.Hear(2, Right());
  clock_.Hear(3, Right());
  steady_ += absl::Hours(1);

  for (const absl::Duration jump : {kWrong, -kWrong}) {
    error_ = jump;

    EXPECT_EQ(clock_.Now(), Right());
    EXPECT_EQ(clock_.Error(), jump);
  }
}

TEST_F(AgreedClockTest, OneWrongClockOfThreeMovesNoOther) {
  clock_.Hear(2, Right());

  for (const absl::Duration error : {kWrong, -kWrong}) {
    clock_.Hear(3, Right() + error);

    EXPECT_EQ(clock_.Now(), Right());
  }
}

TEST_F(AgreedClockTest, SmallDifferencesAreLeftAlone) {
  clock_.Hear(2, Right());
  clock_.Hear(3, Right());

  error_ = AgreedClock::kTolerance;

  EXPECT_EQ(clock_.Now(), Right() + error_);
}

TEST_F(AgreedClockTest, OfTwoTheEarlierOneCounts) {
  clock_.Hear(2, Right() + kWrong);
  EXPECT_EQ(clock_.Now(), Right());

  error_ = 2 * kWrong;

  EXPECT_EQ(clock_.Now(), Right() + kWrong);
}

TEST_F(AgreedClockTest, AReplicaThatHasLeftHasNoSay) {
  clock_.Hear(2, Right() - kWrong);

  clock_.KeepOnly({1});

  EXPECT_EQ(clock_.Now(), Right());
}

}  // namespace
}  // namespace fulmar::members
