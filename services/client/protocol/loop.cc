#include "services/client/protocol/loop.h"

#include <grpc/support/time.h>
#include <grpcpp/alarm.h>
#include <grpcpp/completion_queue.h>

namespace fulmar::client::internal {
namespace {

thread_local const Loop* current_loop = nullptr;

}  // namespace

Loop::Loop()
    : queue_(std::make_unique<grpc::CompletionQueue>()),
      wake_(std::make_unique<grpc::Alarm>()),
      thread_([this] { Run(); }) {}

Loop::~Loop() { Stop(); }

void Loop::Post(Task task) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  posted_.push_back(std::move(task));
  if (posted_.size() == 1) wake_->Set(queue(), gpr_time_0(GPR_CLOCK_MONOTONIC), this);
}

bool Loop::IsCurrent() const { return current_loop == this; }

Status Loop::Wait(const std::function<void(DoneStatus)>& start) {
  if (IsCurrent()) return Invalid("hooks and balancers must not call their client");
  Event answered;
  Status answer;
  Post([&] {
    start([&](const Status& status) {
      answer = status;
      Post([&answered] { answered.Set(); });  // not at once: `start` may still be running, and belongs to the waiter
    });
  });
  answered.Wait();
  return answer;
}

void Loop::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopped_, true)) return;
  }
  queue_->Shutdown();
  thread_.join();
  timers_.clear();
}

Loop::Timer Loop::At(Instant time, Task task) {
  return timers_.emplace(Timer(time, ++last_timer_), std::move(task)).first->first;
}

void Loop::Run() {
  current_loop = this;
  while (true) {
    const Duration idle = timers_.empty() ? std::chrono::hours(1) : Until(timers_.begin()->first.first);
    void* tag = nullptr;
    bool ok = false;
    const auto next = queue_->AsyncNext(&tag, &ok, gpr_time_from_millis(idle.count(), GPR_TIMESPAN));
    if (next == grpc::CompletionQueue::SHUTDOWN) return;
    if (next == grpc::CompletionQueue::GOT_EVENT)
      tag == this ? RunPosted() : static_cast<Operation*>(tag)->Continue(ok);
    RunTimers();
  }
}

void Loop::RunPosted() {
  std::vector<Task> tasks;
  {
    const std::lock_guard lock(mutex_);
    tasks.swap(posted_);
  }
  for (const Task& task : tasks) task();
}

void Loop::RunTimers() {
  const Instant now = Now();
  while (!timers_.empty() && timers_.begin()->first.first <= now) timers_.extract(timers_.begin()).mapped()();
}

}  // namespace fulmar::client::internal
