#ifndef FULMAR_TOOLS_FULMARCTL_STOP_SIGNALS_H_
#define FULMAR_TOOLS_FULMARCTL_STOP_SIGNALS_H_

#include <functional>
#include <thread>

#include "absl/synchronization/notification.h"

namespace fulmar::ctl {

// Postpones SIGINT and SIGTERM until its destruction, so that a command can say how far it got. The same signal again
// ends the process at once. Only one may exist, on the main thread.
class StopSignals {
 public:
  // After a signal, `input_fd` is at its end, also for a read that waits, and `stop` runs on another thread.
  StopSignals(int input_fd, std::function<void()> stop);
  ~StopSignals();

  static bool has_come();

 private:
  absl::Notification ended_;
  std::thread watcher_;
};

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_STOP_SIGNALS_H_
