#include "tools/fulmarctl/stop_signals.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <iostream>
#include <utility>

#include "absl/time/time.h"

namespace fulmar::ctl {
namespace {

std::atomic<int> postponed_signal = 0, input_to_end = -1;

void PostponeSignal(int number) {
  postponed_signal = number;
  // The first process of a container is not ended by default.
  std::signal(number, getpid() == 1 ? +[](int again) { _exit(128 + again); } : SIG_DFL);
  dup2(open("/dev/null", O_RDONLY), input_to_end);  // the interrupted read starts again, and finds this
}

// A signal that the parent process has set to be ignored stays so.
void HandleStopSignals(void (*handler)(int)) {
  for (const int number : {SIGINT, SIGTERM}) {
    if (std::signal(number, handler) == SIG_IGN) std::signal(number, SIG_IGN);
  }
}

}  // namespace

StopSignals::StopSignals(int input_fd, std::function<void()> stop)
    : watcher_([this, stop = std::move(stop)] {
        while (!ended_.WaitForNotificationWithTimeout(absl::Milliseconds(100))) {
          if (has_come()) return stop();
        }
      }) {
  input_to_end = input_fd;
  HandleStopSignals(PostponeSignal);
}

StopSignals::~StopSignals() {
  ended_.Notify();
  watcher_.join();
  std::cout.flush();
  HandleStopSignals(SIG_DFL);
  if (has_come()) std::raise(postponed_signal);
}

bool StopSignals::has_come() { return postponed_signal != 0; }

}  // namespace fulmar::ctl
