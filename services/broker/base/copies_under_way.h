#ifndef FULMAR_BROKER_BASE_COPIES_UNDER_WAY_H_
#define FULMAR_BROKER_BASE_COPIES_UNDER_WAY_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "services/common/threads/executor.h"

namespace fulmar::broker {

// Counts the work that has given copies of messages to the log, and has not yet marked their originals as done. These
// are moves into the dead letters and out of them. A stop or a handover waits for it before the last write of the
// progress, because the next leader would copy these messages again.
// Borrows: the executor. Threads: the executor's.
class CopiesUnderWay {
 public:
  explicit CopiesUnderWay(common::Executor& executor) : executor_(executor) {}

  // Ask ShardContext::MayCopy() first. Each Begin() needs one End(), also if the term has ended.
  void Begin() { ++count_; }
  void End() {
    if (--count_ > 0) return;
    for (auto& then : std::exchange(waiting_, {})) executor_.Post(std::move(then));
  }

  bool any() const { return count_ > 0; }
  // Runs `then` at once if there is none, and otherwise in a step of its own.
  void WhenNone(absl::AnyInvocable<void() &&> then) {
    if (!any()) return std::move(then)();
    waiting_.push_back(std::move(then));
  }

 private:
  common::Executor& executor_;
  size_t count_ = 0;
  std::vector<absl::AnyInvocable<void() &&>> waiting_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_COPIES_UNDER_WAY_H_
