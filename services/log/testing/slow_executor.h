#ifndef FULMAR_LOG_TESTING_SLOW_EXECUTOR_H_
#define FULMAR_LOG_TESTING_SLOW_EXECUTOR_H_

#include <deque>
#include <functional>
#include <utility>

#include "absl/time/time.h"
#include "services/common/threads/executor.h"

namespace fulmar::log {

// Draws the time of one write to a simulated disk. Null: it takes none.
using WriteTime = std::function<absl::Duration()>;

// A simulated thread whose tasks take time, one after the other, as those of a slow disk do.
// Borrows: `thread` and `time`. The thread stops before this goes.
class SlowExecutor final : public common::Executor {
 public:
  // A write needs `tasks_per_write` of its tasks.
  SlowExecutor(common::Executor& thread, const WriteTime& time, int tasks_per_write)
      : thread_(thread), time_(time), tasks_per_write_(tasks_per_write) {}

  void Post(Task task) override {
    if (time_ == nullptr && waiting_.empty()) return thread_.Post(std::move(task));
    waiting_.push_back(std::move(task));
    if (waiting_.size() == 1) BeginNext();
  }
  TimerId After(absl::Duration delay, Task task) override { return thread_.After(delay, std::move(task)); }
  void Cancel(TimerId timer) override { thread_.Cancel(timer); }
  bool IsCurrent() const override { return thread_.IsCurrent(); }

 private:
  void BeginNext() {
    thread_.After(time_ == nullptr ? absl::ZeroDuration() : time_() / tasks_per_write_, [this] {
      Task task = std::move(waiting_.front());
      waiting_.pop_front();
      if (!waiting_.empty()) BeginNext();
      std::move(task)();
    });
  }

  common::Executor& thread_;
  const WriteTime& time_;
  const int tasks_per_write_;
  std::deque<Task> waiting_;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_TESTING_SLOW_EXECUTOR_H_
