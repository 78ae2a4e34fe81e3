#ifndef FULMAR_FULMAR_WATCHDOG_H_
#define FULMAR_FULMAR_WATCHDOG_H_

#include <atomic>
#include <ctime>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/clock.h"
#include "services/common/executor.h"
#include "services/common/thread_executor.h"

namespace fulmar {

// Ends the process when an executor runs no task for too long, or when the whole process stands still. The kernel keeps
// the connections of such a process open, and clients would wait on them instead of going to another one.
// Owns: the thread "watchdog", and a timer of the kernel. Borrows: the executor and the clock.
class Watchdog {
 public:
  // With a `limit` of zero it returns null.
  static absl::StatusOr<std::unique_ptr<Watchdog>> Start(common::Executor& watched, common::Clock& clock,
                                                         absl::Duration limit);
  ~Watchdog();

 private:
  Watchdog(common::Executor& watched, common::Clock& clock, absl::Duration limit, timer_t timer)
      : watched_(watched), clock_(clock), limit_(limit), timer_(timer) {}
  void Look();
  void SetTimer();

  common::Executor& watched_;
  common::Clock& clock_;
  const absl::Duration limit_;
  timer_t timer_;  // acts when this thread cannot
  const std::shared_ptr<std::atomic<bool>> answered_ = std::make_shared<std::atomic<bool>>(true);
  absl::Duration asked_;
  common::ThreadExecutor thread_{"watchdog"};
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_WATCHDOG_H_
