#ifndef FULMAR_COMMON_THREADS_EVENT_LOOPS_H_
#define FULMAR_COMMON_THREADS_EVENT_LOOPS_H_

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/common/base/status.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

// Runs `task` at once if this is the executor's thread, and otherwise posts it.
template <class Task>
void RunOrPost(Executor& executor, Task task) {
  if (executor.IsCurrent()) return std::move(task)();
  executor.Post(std::move(task));
}

// The loops among which a server deals its connections. The first one also runs whatever exists only once.
// Owns: the loops. Threads: any.
class EventLoops {
 public:
  EventLoops(const std::string& name, int count) {
    FULMAR_CHECK(count > 0, "a server needs a loop");
    for (int i = 0; i < count; ++i) loops_.push_back(std::make_unique<EventLoop>(name));
  }

  size_t size() const { return loops_.size(); }
  EventLoop& operator[](size_t number) const { return *loops_[number]; }
  EventLoop& first() const { return *loops_.front(); }
  // These two are about the loop that runs the caller, which must be one of them.
  EventLoop& here() const { return *loops_[number_here()]; }
  size_t number_here() const {
    size_t number = 0;
    while (number < loops_.size() && CurrentExecutor::Get() != loops_[number].get()) ++number;
    FULMAR_CHECK(number < loops_.size(), "this thread is none of the server's loops");
    return number;
  }

  // Runs a copy of `task` on each loop.
  template <class Task>
  void PostToEach(const Task& task) const {
    for (const std::unique_ptr<EventLoop>& loop : loops_) loop->Post(task);
  }
  // Runs `visit(state)` on one loop after the other, and then `done(state)` on the last. They may end unfinished when
  // the loops stop.
  template <class State, class Visit, class Done>
  void VisitInTurn(State state, Visit visit, Done done, size_t from = 0) const {
    loops_[from]->Post([this, from, state = std::move(state), visit, done = std::move(done)]() mutable {
      visit(state);
      if (from + 1 == size()) return std::move(done)(std::move(state));
      VisitInTurn(std::move(state), visit, std::move(done), from + 1);
    });
  }

 private:
  std::vector<std::unique_ptr<EventLoop>> loops_;
};

// One T for each loop, so that a loop needs no lock for it. Borrows: the loops.
template <class T>
class PerLoop {
 public:
  // `make(loop)` returns that loop's T, which need not be movable.
  template <class Make>
  PerLoop(const EventLoops& loops, Make make) : loops_(loops) {
    for (size_t number = 0; number < loops.size(); ++number) all_.emplace_back(new T(make(loops[number])));
  }
  explicit PerLoop(const EventLoops& loops) : PerLoop(loops, [](EventLoop&) { return T(); }) {}

  T& here() const { return *all_[loops_.number_here()]; }
  T& first() const { return *all_.front(); }
  T& of(const EventLoop& loop) const {
    size_t number = 0;
    while (&loops_[number] != &loop) ++number;
    return *all_[number];
  }
  // On the calling thread.
  template <class Visit>
  void ForEach(Visit visit) const {
    for (const std::unique_ptr<T>& each : all_) visit(*each);
  }

 private:
  const EventLoops& loops_;
  std::vector<std::unique_ptr<T>> all_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_THREADS_EVENT_LOOPS_H_
