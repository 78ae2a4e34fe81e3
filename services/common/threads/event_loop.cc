#include "services/common/threads/event_loop.h"

#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <time.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "services/common/base/status.h"
#include "services/common/threads/run_and_wait.h"
#include "services/common/threads/step_clock.h"
#include "services/common/threads/steps.h"

// Why no task is forgotten. The thread goes round: look at posted_ and help (RunWaiting), wait, run what is ready. idle_ is set under the lock
// together with the last look at posted_, and cleared by the thread when it comes back from waiting.
//
// - Post() that finds idle_ wakes the thread, which then looks. Post() that does not find it comes before the thread's last look. The same
//   holds for the thread's own posts, also of those while it helps.
// - WillHelp() that finds idle_ wakes the thread too, and a look helps. When the thread is not idle, only the thread itself gets a
//   promise, which promised_ remembers: it does not wait before it has helped once more. All others may have missed the last Help() and
//   are sent to the helped executor's own thread.
// - has_time_ goes to false only after Help() and before the thread runs anything else or waits: no promise is open then that was
//   given to the thread itself. One that was given to others while it waited (idle_) is kept by the look that follows that wait,
//   before which has_time_ does not change.
// - Several loops may help one executor, which asks only the last that called HelpWith(). That one passes the question on to the
//   poster's own loop, whose promise is one to itself as above. ThreadExecutor::Help() lets only one of them run tasks at a time.
// - StopHelping() takes the promises of all these loops back at the helped executor, which asks none of them afterwards.

namespace fulmar::common {
namespace {

// Which loop runs on this thread, whatever it runs at the moment.
thread_local EventLoop* current_loop = nullptr;

// With more waiting after so many turns the sockets get their turn.
constexpr int kMostTurns = 16;
constexpr int kMostEvents = 256;
// What happens at the end of a round may ask for more of it, so many times.
constexpr int kMostEnds = 4;

int64_t SteadyNanos() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

int64_t StepNanos() { return std::chrono::nanoseconds(StepClockNow().time_since_epoch()).count(); }

int64_t CpuNanos() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return int64_t{time.tv_sec} * 1'000'000'000 + time.tv_nsec;
}

}  // namespace

EventLoop::EventLoop(std::string name) : name_(std::move(name)), epoll_(epoll_create1(EPOLL_CLOEXEC)), wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  // Edge-triggered: each write is told once, and nobody has to read the counter, which lasts for 2^64 of them.
  epoll_event event = {};
  event.events = EPOLLIN | EPOLLET;
  FULMAR_CHECK(epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, wake_.get(), &event) == 0, "no descriptors for an event loop");
}

EventLoop::~EventLoop() {
  Stop();
  // A poster whose task has run already, and told somebody to destroy us, may not have come back from Wake().
  while (wakers_.load(std::memory_order_acquire) > 0) std::this_thread::yield();
}

void EventLoop::Start() {
  {
    absl::MutexLock lock(&mutex_);
    FULMAR_CHECK(!started_, "a loop starts once");
    started_ = true;
  }
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), name_.substr(0, 15).c_str());
    Run();
  });
}

bool EventLoop::IsRunning() {
  absl::MutexLock lock(&mutex_);
  return started_ && !stopping_;
}

void EventLoop::Stop() {
  bool started = false;
  {
    absl::MutexLock lock(&mutex_);
    if (stopping_) return;
    started = started_;
  }
  if (!started) Start();
  RunAndWait(*this, [] {});  // what runs until here may still post
  bool wake = false;
  {
    absl::MutexLock lock(&mutex_);
    stopping_ = true;
    wake = MustWake();
  }
  if (wake) Wake();
  thread_.join();
  StopHelping();
  std::vector<Task> dropped;
  {
    absl::MutexLock lock(&mutex_);
    dropped.swap(posted_);
  }
  timers_.clear();
}

void EventLoop::HelpWith(ThreadExecutor& other) {
  {
    absl::MutexLock lock(&mutex_);
    FULMAR_CHECK(helped_ == nullptr, "one executor is helped already");
    if (stopping_) return;
    helped_ = &other;
  }
  other.SetHelper(this);
}

void EventLoop::StopHelping() {
  FULMAR_CHECK(current_loop != this, "the helper's thread would wait for itself");
  ThreadExecutor* other = nullptr;
  {
    absl::MutexLock lock(&mutex_);
    other = helped_;
  }
  if (other == nullptr) return;
  other->SetHelper(nullptr);
  absl::MutexLock lock(&mutex_);
  helped_ = nullptr;
  mutex_.Await(absl::Condition(+[](bool* helping) { return !*helping; }, &helping_));
}

bool EventLoop::WillHelp() {
  const auto helped_by = [](EventLoop& loop) {
    absl::MutexLock lock(&loop.mutex_);
    return loop.helped_;
  };
  EventLoop* const poster = current_loop;
  if (poster != nullptr && poster != this && helped_by(*poster) == helped_by(*this) && poster->WillHelp()) return true;
  bool wake = false;
  {
    absl::MutexLock lock(&mutex_);
    if (helped_ == nullptr || !has_time_) return false;
    if (!idle_) {
      promised_ = promised_ || current_loop == this;
      return current_loop == this;
    }
    if (stopping_) return false;
    wake = MustWake();
  }
  if (wake) Wake();
  return true;
}

void EventLoop::Post(Task task) {
  bool wake = false;
  {
    absl::MutexLock lock(&mutex_);
    if (stopping_) return;  // destroyed by the caller's return, after the unlock
    posted_.push_back(std::move(task));
    wake = MustWake();
  }
  if (wake) Wake();
}

bool EventLoop::MustWake() {
  if (!idle_ || waking_) return false;
  waking_ = true;
  wakers_.fetch_add(1, std::memory_order_relaxed);
  return true;
}

// Without the lock, which the woken thread wants at once.
void EventLoop::Wake() {
  const uint64_t one = 1;
  (void)!write(wake_.get(), &one, sizeof one);
  wakers_.fetch_sub(1, std::memory_order_release);
}

Executor::TimerId EventLoop::After(absl::Duration delay, Task task) {
  const int64_t due = SteadyNanos() + absl::ToInt64Nanoseconds(std::min(delay, absl::Hours(24 * 365 * 100)));
  TimerId id = 0;
  {
    absl::MutexLock lock(&mutex_);
    id = ++last_timer_;
  }
  const auto add = [this, due, id](Task timer_task) {
    timers_.emplace(std::pair(due, id), std::move(timer_task));
    timer_times_[id] = due;
  };
  if (IsCurrent()) add(std::move(task));
  else Post([add, task = std::move(task)]() mutable { add(std::move(task)); });
  return id;
}

void EventLoop::Cancel(TimerId timer) {
  const auto found = timer_times_.find(timer);
  if (found == timer_times_.end()) return;
  timers_.erase({found->second, timer});
  timer_times_.erase(found);
}

bool EventLoop::IsCurrent() const { return CurrentExecutor::Get() == this; }

bool EventLoop::Watch(int fd, uint32_t events, Watcher& watcher) {
  epoll_event event = {};
  event.events = events;
  event.data.ptr = &watcher;
  return epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, fd, &event) == 0;
}

void EventLoop::Change(int fd, uint32_t events, Watcher& watcher) {
  epoll_event event = {};
  event.events = events;
  event.data.ptr = &watcher;
  FULMAR_CHECK(epoll_ctl(epoll_.get(), EPOLL_CTL_MOD, fd, &event) == 0, "the descriptor is not watched");
}

void EventLoop::Run() {
  current_loop = this;
  const CurrentExecutor current(this);
  spare_time_ = SpareTime(SteadyNanos(), CpuNanos());
  std::array<epoll_event, kMostEvents> events;
  BeginSteps();
  for (;;) {
    const int timeout = RunWaiting() ? 0 : TimeoutMs();
    const int ready = epoll_wait(epoll_.get(), events.data(), kMostEvents, timeout);
    BeginSteps();
    {
      absl::MutexLock lock(&mutex_);
      idle_ = waking_ = false;
      if (stopping_) break;
    }
    for (int i = 0; i < ready; ++i) {
      if (events[i].data.ptr != nullptr) static_cast<Watcher*>(events[i].data.ptr)->OnReady(events[i].events);
      CountStep();
      if (events[i].data.ptr != nullptr) EndStep(name_);
    }
    if (!timers_.empty()) RunDueTimers();
  }
  RunWaiting();
  at_end_.clear();
}

bool EventLoop::RunWaiting() {
  for (int turn = 1;; ++turn) {
    const bool last = turn == kMostTurns;
    if (RunPosted() && !last) continue;
    const bool unfinished = EndRound();
    absl::MutexLock lock(&mutex_);
    idle_ = posted_.empty() && !promised_ && !stopping_ && !unfinished;
    if (idle_ || last || unfinished) return !idle_;
  }
}

bool EventLoop::EndRound() {
  for (int turn = 0; turn < kMostEnds && !at_end_.empty(); ++turn) {
    ending_.swap(at_end_);
    for (Task& task : ending_) {
      std::move(task)();
      CountStep();
      EndStep(name_);
    }
    ending_.clear();
  }
  end_soon_ = false;
  return !at_end_.empty();
}

bool EventLoop::RunPosted() {
  ThreadExecutor* help = nullptr;
  {
    absl::MutexLock lock(&mutex_);
    running_.swap(posted_);
    if (has_time_) help = helped_;
    helping_ = help != nullptr;
    promised_ = false;
  }
  for (Task& task : running_) {
    std::move(task)();
    task = nullptr;  // what it captured goes now, not with the batch
    EndStep(name_);
    if (end_soon_) EndRound();
    CountStep();
  }
  running_.clear();
  if (help != nullptr) help->Help();  // also what the tasks above have posted there
  absl::MutexLock lock(&mutex_);
  helping_ = false;
  if (helped_ != nullptr) Measure();
  return !posted_.empty();
}

void EventLoop::Measure() {
  const int64_t now = StepNanos();
  if (!spare_time_.IsDue(now)) return;
  spare_time_.Update(now, CpuNanos());
  has_time_ = spare_time_.has_time();
}

void EventLoop::RunDueTimers() {
  // Only those due at the beginning: a timer that sets itself anew for now must not keep the sockets waiting.
  const int64_t now = StepNanos();
  while (!timers_.empty() && timers_.begin()->first.first <= now) {
    auto timer = timers_.extract(timers_.begin());
    timer_times_.erase(timer.key().second);
    std::move(timer.mapped())();
    CountStep();
    EndStep(name_);
  }
}

int EventLoop::TimeoutMs() const {
  if (timers_.empty()) return -1;
  const int64_t nanos = timers_.begin()->first.first - StepNanos();
  return static_cast<int>(std::clamp<int64_t>((nanos + 999'999) / 1'000'000, 0, 3'600'000));
}

}  // namespace fulmar::common
