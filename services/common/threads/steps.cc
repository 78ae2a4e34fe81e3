#include "services/common/threads/steps.h"

#include <algorithm>
#include <atomic>
#include <ctime>
#include <utility>

#include "services/common/threads/step_clock.h"

namespace fulmar::common {
namespace {

constexpr int64_t kLongStepNanos = 1'000'000, kLongBacklogNanos = 250'000'000;
// The CPU time that a thread needs at most to fall asleep and wake up. The rest of a wait costs none.
constexpr int64_t kWakeUpNanos = 50'000;

std::atomic<void (*)(const LongStep&)> long_step_handler = nullptr;

// Nanoseconds of the steady clock, except for `cpu`.
struct StepTimes {
  int64_t begin = 0;
  int64_t cpu = 0;
  int64_t worked = kLongStepNanos;  // since `cpu` was read
  int64_t backlog = 0;              // all steps since BeginSteps()
  int64_t longest = 0;              // of these
  int64_t tell_backlog_at = kLongBacklogNanos;
};
constinit thread_local StepTimes step_times;

int64_t NanosOf(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return int64_t{time.tv_sec} * 1'000'000'000 + time.tv_nsec;
}

// Reading the CPU time is a system call, so it waits until the thread may have used another millisecond.
void BeginStep(int64_t most_worked = kLongStepNanos) {
  const int64_t now = NanosOf(CLOCK_MONOTONIC);
  step_times.worked += std::min(now - std::exchange(step_times.begin, now), most_worked);
  if (step_times.worked < kLongStepNanos) return;
  step_times.cpu = NanosOf(CLOCK_THREAD_CPUTIME_ID);
  step_times.worked = 0;
}

}  // namespace

void SetLongStepHandler(void (*handler)(const LongStep&)) { long_step_handler = handler; }

std::chrono::steady_clock::time_point StepClockNow() {
  return std::chrono::steady_clock::time_point(std::chrono::nanoseconds(step_times.begin));
}

void BeginSteps() {
  step_times.backlog = step_times.longest = 0;
  step_times.tell_backlog_at = kLongBacklogNanos;
  BeginStep(kWakeUpNanos);
}

void EndStep(std::string_view executor) {
  const std::optional<Work> work = std::exchange(internal::work_of_step, std::nullopt);
  const StepTimes before = step_times;
  BeginStep();  // reads the CPU time if the step was long
  const int64_t nanos = step_times.begin - before.begin;
  step_times.backlog += nanos;
  step_times.longest = std::max(step_times.longest, nanos);
  // One long step is told by itself.
  const bool has_backlog =
      step_times.backlog >= step_times.tell_backlog_at && step_times.backlog - step_times.longest >= kLongBacklogNanos;
  if (nanos < kLongStepNanos && !has_backlog) return;
  const auto handler = long_step_handler.load();
  if (handler == nullptr) return;
  if (nanos >= kLongStepNanos) {
    handler({.executor = executor,
             .work = work,
             .time = absl::Nanoseconds(nanos),
             .cpu = absl::Nanoseconds(std::min(nanos, step_times.cpu - before.cpu))});
  }
  if (!has_backlog) return;
  while (step_times.tell_backlog_at <= step_times.backlog) step_times.tell_backlog_at *= 2;
  handler({.executor = executor, .work = Work::kBacklog, .time = absl::Nanoseconds(step_times.backlog), .cpu = {}});
}

}  // namespace fulmar::common
