#ifndef FULMAR_COMMON_THREADS_SLICED_WORK_H_
#define FULMAR_COMMON_THREADS_SLICED_WORK_H_

#include <coroutine>
#include <cstddef>
#include <cstdlib>
#include <optional>
#include <utility>

#include "services/common/threads/long_work.h"

namespace fulmar::common {

// Long work, written as a coroutine with plain loops. `co_yield visits` counts so many visits (long_work.h), and ends
// the slice if its budget is spent. One such function runs another one like this:
//
//   for (SlicedWork inner = Inner(); !inner.Resume();) co_yield 0;
//
// Nothing runs before the first Resume(), and destroying it gives the work up.
// Borrows: the arguments that its function takes by reference. Threads: one.
class [[nodiscard]] SlicedWork {
 public:
  // NOLINTBEGIN(readability-identifier-naming,readability-convert-member-functions-to-static): The language fixes
  // these.
  struct Pause : std::suspend_always {
    bool goes_on = false;
    bool await_ready() const noexcept { return goes_on; }
  };
  struct promise_type {
    SlicedWork get_return_object() { return SlicedWork(Handle::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    std::suspend_always final_suspend() noexcept { return {}; }
    Pause yield_value(size_t visits) const {
      CountVisits(visits);
      return {{}, budget.has_value() && !budget->spent()};
    }
    void return_void() {}
    void unhandled_exception() { std::abort(); }

    std::optional<SliceBudget> budget;
  };
  // NOLINTEND(readability-identifier-naming,readability-convert-member-functions-to-static)

  // This work is over from the start.
  SlicedWork() = default;
  SlicedWork(SlicedWork&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  SlicedWork& operator=(SlicedWork other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~SlicedWork() {
    if (handle_) handle_.destroy();
  }

  // Does one slice, and returns whether the work is over. If it is not, the slice has spent a whole budget.
  bool Resume() {
    if (is_over()) return true;
    handle_.promise().budget.emplace();
    handle_.resume();
    return is_over();
  }
  // Does all that is left in this step.
  void Finish() {
    while (!Resume()) {
    }
  }
  bool is_over() const { return !handle_ || handle_.done(); }

 private:
  using Handle = std::coroutine_handle<promise_type>;
  explicit SlicedWork(Handle handle) : handle_(handle) {}

  Handle handle_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_THREADS_SLICED_WORK_H_
