#ifndef FULMAR_FULMAR_WATCHDOG_H_
#define FULMAR_FULMAR_WATCHDOG_H_

#include <cstdint>
#include <ctime>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/system/clock.h"
#include "services/common/threads/event_loops.h"
#include "services/common/threads/thread_executor.h"

namespace fulmar {

// Ends the process when a loop finishes nothing for too long, or when the whole process stands still. The kernel keeps
// the connections of such a process open, and clients would wait on them instead of going to another one.
// A loop that is only busy does not hang: its clients would take their load to the next process, and end that, too.
// Owns: the thread "watchdog", and a timer of the kernel. Borrows: the loops and the clock.
class Watchdog {
 public:
  // With a `limit` of zero it returns null.
  static absl::StatusOr<std::unique_ptr<Watchdog>> Start(const common::EventLoops& watched, common::Clock& clock,
                                                         absl::Duration limit);
  ~Watchdog();

 private:
  Watchdog(const common::EventLoops& watched, common::Clock& clock, absl::Duration limit, timer_t timer)
      : watched_(watched), clock_(clock), limit_(limit), timer_(timer) {}
  void Look();
  void SetTimer();

  const common::EventLoops& watched_;
  common::Clock& clock_;
  const absl::Duration limit_;
  timer_t timer_;  // acts when this thread cannot
  struct Seen {
    std::optional<uint64_t> steps;  // of the loop, at the last look
    absl::Duration moved;           // when that number was new
  };
  std::vector<Seen> seen_ = std::vector<Seen>(watched_.size());
  common::ThreadExecutor thread_{"watchdog"};
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_WATCHDOG_H_
