#ifndef FULMAR_CLIENT_PROTOCOL_LOOP_H_
#define FULMAR_CLIENT_PROTOCOL_LOOP_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "services/client/base/results.h"
#include "services/client/base/timing.h"
#include "services/client/base/workers.h"

namespace grpc {
class Alarm;
class CompletionQueue;
}  // namespace grpc

namespace fulmar::client::internal {

// The network thread of a client. It runs posted tasks, timers and gRPC's completions one after the other, so what
// lives "on the loop" needs no locks.
class Loop {
 public:
  // The tags of queue() point to these.
  class Operation {
   public:
    virtual ~Operation() = default;
    virtual void Continue(bool ok) = 0;
  };
  using Timer = std::pair<Instant, uint64_t>;

  Loop();
  ~Loop();

  // From any thread.
  void Post(Task task);
  bool IsCurrent() const;
  // Runs `start` on the loop, and waits until its argument is called. On the loop itself, it fails.
  Status Wait(const std::function<void(DoneStatus)>& start);
  // From another thread, when no call is open. Timers and later tasks are dropped.
  void Stop();

  // On the loop. Cancel() ignores timers that are over or were never set.
  Timer At(Instant time, Task task);
  void Cancel(const Timer& timer) { timers_.erase(timer); }
  grpc::CompletionQueue* queue() { return queue_.get(); }

 private:
  void Run();
  void RunPosted();
  void RunTimers();

  const std::unique_ptr<grpc::CompletionQueue> queue_;
  const std::unique_ptr<grpc::Alarm> wake_;
  std::map<Timer, Task> timers_;
  uint64_t last_timer_ = 0;
  std::mutex mutex_;          // for the next two
  std::vector<Task> posted_;  // not empty: wake_ is set
  bool stopped_ = false;
  std::thread thread_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_LOOP_H_
