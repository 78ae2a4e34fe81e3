#include "services/common/system/system_clock.h"

#include <ctime>

#include "absl/time/clock.h"

namespace fulmar::common {

// Libraries use other calls for their deadlines, so a test can give a server a wrong time by replacing this one.
absl::Time SystemClock::Now() const {
  timespec now{};
  timespec_get(&now, TIME_UTC);
  return absl::TimeFromTimespec(now);
}

absl::Duration SystemClock::Steady() const {
  // Unlike CLOCK_MONOTONIC it goes on while the machine is suspended: a leader that wakes up must know that its lease is over.
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return absl::DurationFromTimespec(now);
}

}  // namespace fulmar::common
