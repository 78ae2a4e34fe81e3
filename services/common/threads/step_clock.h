#ifndef FULMAR_COMMON_THREADS_STEP_CLOCK_H_
#define FULMAR_COMMON_THREADS_STEP_CLOCK_H_

#include <chrono>

namespace fulmar::common {

// The time of this thread's last BeginSteps() or EndStep() (steps.h). Between two steps, an executor takes it for the
// present time, and so reads the clock only once for each step.
std::chrono::steady_clock::time_point StepClockNow();

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_THREADS_STEP_CLOCK_H_
