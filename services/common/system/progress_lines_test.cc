#include "services/common/system/progress_lines.h"

#include <gtest/gtest.h>

#include <sstream>

namespace fulmar::common {
namespace {

absl::Time& TimeOfProgress() {
  static absl::Time now = absl::UnixEpoch();
  return now;
}

TEST(ProgressLinesTest, ACommandSaysNothingAtFirstAndThenOneLineInEachPeriod) {
  std::ostringstream shown;
  ProgressLines progress("copy",
                         {.stream = &shown, .period = absl::Seconds(2), .now = [] { return TimeOfProgress(); }});

  for (int done = 0; done < 10; ++done) {
    progress.Count(done, 10, "files");
    TimeOfProgress() += absl::Milliseconds(550);
  }

  EXPECT_EQ(shown.str(), "copy: 4 of 10 files after 2s\ncopy: 8 of 10 files after 4s\n");
}

TEST(ProgressLinesTest, AShortCallIsAwaitedInSilence) {
  std::ostringstream shown;
  ProgressLines progress("reset", {.stream = &shown, .period = absl::Hours(1), .now = [] { return TimeOfProgress(); }});

  EXPECT_EQ(progress.Await("still at work", [] { return 7; }), 7);

  EXPECT_EQ(shown.str(), "");
}

}  // namespace
}  // namespace fulmar::common
