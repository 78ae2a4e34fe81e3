#include "services/fulmar/process/watchdog.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/common/monitoring/log.h"

namespace fulmar {
namespace {

constexpr absl::Duration kLookAtThreadEvery = absl::Milliseconds(100);
// Not StopLogging(), which waits as long as nobody reads stderr.
constexpr absl::Duration kTimeForLastLine = absl::Milliseconds(100);

}  // namespace

absl::StatusOr<std::unique_ptr<Watchdog>> Watchdog::Start(const common::EventLoops& watched, common::Clock& clock,
                                                          absl::Duration limit) {
  if (limit == absl::ZeroDuration()) return nullptr;
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  // The first process of a container cannot kill itself. If it was stopped, it can make itself continue.
  event.sigev_signo = getpid() == 1 ? SIGCONT : SIGKILL;
  timer_t timer = nullptr;
  if (timer_create(CLOCK_MONOTONIC, &event, &timer) != 0)
    return absl::InternalError(absl::StrCat("the system has no timer for the watchdog: ", std::strerror(errno)));
  std::unique_ptr<Watchdog> watchdog(new Watchdog(watched, clock, limit, timer));
  watchdog->SetTimer();  // the process may stand still before the thread has run
  watchdog->thread_.Post([self = watchdog.get()] { self->Look(); });
  return watchdog;
}

Watchdog::~Watchdog() {
  thread_.Stop();
  timer_delete(timer_);
}

void Watchdog::Look() {
  const absl::Duration now = clock_.Steady();
  absl::Duration silent;
  for (size_t i = 0; i < watched_.size(); ++i) {
    if (const uint64_t steps = watched_[i].steps(); steps != seen_[i].steps) {
      seen_[i] = {steps, now};
      watched_[i].Post([] {});  // a step for a loop that has nothing else to do
    }
    silent = std::max(silent, now - seen_[i].moved);
  }
  if (silent >= limit_) {
    FULMAR_LOG(kError, "process_hangs",
               {{"for", silent},
                {"effect", "it ends, so that its clients go to another one (registry.hang_limit)"},
                {"remedy", "start it again, and check whether its machine lacks CPU time or memory"}});
    absl::SleepFor(kTimeForLastLine);
    std::_Exit(EXIT_FAILURE);
  }
  SetTimer();
  thread_.After(kLookAtThreadEvery, [this] { Look(); });
}

void Watchdog::SetTimer() {
  const itimerspec when = {.it_interval = {}, .it_value = absl::ToTimespec(limit_ + kLookAtThreadEvery)};
  timer_settime(timer_, 0, &when, nullptr);
}

}  // namespace fulmar
