#include "services/fulmar/process/watchdog.h"

#include <cstdlib>

#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"

namespace fulmar {
namespace {

constexpr absl::Duration kLimit = absl::Hours(1);

class WatchedClock final : public common::Clock {
 public:
  absl::Time Now() const override { return absl::UnixEpoch(); }
  absl::Duration Steady() const override {
    const absl::MutexLock lock(&mutex_);
    ++looks_;
    return now_;
  }

  // Returns when the watchdog has judged the new time.
  void Pass(absl::Duration time) {
    const absl::MutexLock lock(&mutex_);
    now_ += time;
    looks_ = 0;
    mutex_.Await(absl::Condition(
        +[](int* looks) { return *looks >= 2; }, &looks_));
  }

 private:
  mutable absl::Mutex mutex_;
  mutable int looks_ = 0;
  absl::Duration now_;
};

// One round of a loop with `steps` steps, each of which takes `each`.
void WatchRound(int steps, absl::Duration each) {
  WatchedClock clock;
  const common::EventLoops loops("loop", 1);
  common::EventLoop& loop = loops.first();
  loop.Start();
  const auto watchdog = Watchdog::Start(loops, clock, kLimit);
  absl::Notification done;
  loop.Post([&] {
    for (int i = 0; i < steps; ++i) {
      loop.AtEndOfRound([&] {
        clock.Pass(absl::ZeroDuration());
        clock.Pass(each);
      });
    }
    loop.AtEndOfRound([&] { done.Notify(); });
  });
  done.WaitForNotification();
}

TEST(WatchdogTest, ALoopWithMuchToDoDoesNotHang) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT((WatchRound(3, kLimit * 0.9), std::_Exit(EXIT_SUCCESS)), testing::ExitedWithCode(EXIT_SUCCESS), "");
}

TEST(WatchdogTest, OneStepThatTakesLongerThanTheLimitEndsTheProcess) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(WatchRound(1, kLimit * 1.1), testing::ExitedWithCode(EXIT_FAILURE), "process_hangs");
}

}  // namespace
}  // namespace fulmar
