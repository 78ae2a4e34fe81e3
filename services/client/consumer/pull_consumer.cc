#include <algorithm>
#include <map>
#include <mutex>
#include <utility>

#include "fulmar/client/consumer.h"
#include "services/client/consumer/queue_reader.h"

namespace fulmar::client {

using namespace internal;

class PullConsumer::Impl {
 public:
  Impl(std::unique_ptr<Session> session, PullConsumerOptions options)
      : session_(std::move(session)), options_(std::move(options)) {
    session_->on_routes = [this] { FollowRoute(); };
  }

  ~Impl() {
    Close();
    session_->Stop();
  }

  Session& session() { return *session_; }
  bool IsOwnThread() { return session_->loop().IsCurrent(); }

  Result<std::vector<Queue>> Queues() {
    std::vector<Queue> queues;
    const Status status = With({}, [&] { queues = routed_; });
    return ResultOf(status, std::move(queues));
  }

  Status Assign(const std::vector<Queue>& queues) {
    return With(queues, [&] { assigned_ = queues; });
  }

  Status Seek(const Queue& queue, int64_t offset) {
    if (offset < 0) return Invalid("the offset " + std::to_string(offset) + " is negative");
    return With({queue}, [&] { readers_.at(queue).Seek(offset); });
  }

  Result<Polled> Poll(Duration wait) {
    const Instant deadline = After(wait);
    const std::lock_guard lock(polling_);
    Polled polled;
    const Status status = session_->loop().Wait([&](const DoneStatus& done) {
      poll_ = Into(polled, done);
      poll_timer_ = session_->loop().At(deadline, [this] { EndPoll(ResultOf(ErrorOfAll(), Polled())); });
      Serve();
    });
    return ResultOf(status, std::move(polled));
  }

  Result<int64_t> FindOffset(const Queue& queue, OffsetQuery query) {
    if (Status known = With({queue}, [] {}); !known.ok()) return known;
    int64_t offset = 0;
    const Status status = session_->CallAndWait({options_.topic, queue.shard}, [&](const Place& at, DoneStatus done) {
      session_->control().FindOffset(at, queue.id, query, Into(offset, std::move(done)));
    });
    return ResultOf(status, offset);
  }

  Status Commit() {
    if (options_.group.empty()) return Invalid("a pull consumer without a group cannot commit");
    const std::lock_guard lock(committing_);  // or an earlier position could overtake a later one
    std::map<Queue, int64_t> positions;
    Status first_error = With({}, [&] {
      for (const auto& [queue, reader] : readers_)
        if (reader.uncommitted() && IsAssigned(queue)) positions[queue] = *reader.uncommitted();
    });
    for (const auto& [queue, offset] : positions)
      if (const Status saved = Save(queue, offset); first_error.ok()) first_error = saved;
    return first_error;
  }

  void Close() {
    session_->CloseAndWait();
    session_->loop().Post([this] { Serve(); });
  }

 private:
  // Runs `task` on the loop if the topic has all these queues.
  Status With(const std::vector<Queue>& queues, const Task& task) {
    return session_->loop().Wait([&](const DoneStatus& done) {
      if (session_->is_closed()) return done(Closed());
      for (const Queue& queue : queues) {
        if (readers_.contains(queue)) continue;
        return done({Code::kNotFound, "topic '" + options_.topic + "' has no queue " + std::to_string(queue.id) +
                                          " on shard '" + queue.shard + "'"});
      }
      task();
      Serve();
      done({});
    });
  }

  Status Save(const Queue& queue, int64_t offset) {
    return session_->CallAndWait({options_.topic, queue.shard}, [&](const Place& at, const DoneStatus& done) {
      session_->control().SaveOffset(at, queue.id, offset, [&, done](const Status& status) {
        if (status.ok()) readers_.at(queue).Committed(offset);
        done(status);
      });
    });
  }

  // On the loop.

  const std::vector<Queue>& reading() const { return assigned_ ? *assigned_ : routed_; }
  bool IsAssigned(const Queue& queue) const {
    return !assigned_ || std::find(assigned_->begin(), assigned_->end(), queue) != assigned_->end();
  }

  void FollowRoute() {
    routed_.clear();
    for (const Shard& shard : *session_->routes().Find(options_.topic))
      for (const int id : shard.queues) routed_.push_back({shard.name, id});
    for (const Queue& queue : routed_) readers_.try_emplace(queue, *session_, options_, queue, [this] { Serve(); });
    Serve();
  }

  void Serve() {
    if (!poll_) return;
    if (session_->is_closed()) return EndPoll(Closed());
    const std::vector<Queue>& queues = reading();
    for (size_t i = 0; i < queues.size() && poll_; ++i) {
      const Queue& queue = queues[turn_++ % queues.size()];
      QueueReader& reader = readers_.at(queue);
      if (reader.has_messages()) {
        EndPoll(Polled{queue, reader.Take()});
      } else if (!reader.error().ok() && !IsTransient(reader.error())) {
        EndPoll(reader.error());
      }
    }
    for (const Queue& queue : queues) readers_.at(queue).FetchAhead();
  }

  Status ErrorOfAll() const {
    Status error;
    for (const Queue& queue : reading()) {
      error = readers_.at(queue).error();
      if (error.ok()) break;
    }
    return error;
  }

  void EndPoll(Result<Polled> polled) {
    session_->loop().Cancel(poll_timer_);
    std::exchange(poll_, nullptr)(std::move(polled));
  }

  const std::unique_ptr<Session> session_;
  const PullConsumerOptions options_;
  std::mutex polling_, committing_;
  std::map<Queue, QueueReader> readers_;  // of every queue that a route has named
  std::vector<Queue> routed_;
  std::optional<std::vector<Queue>> assigned_;
  size_t turn_ = 0;
  Done<Polled> poll_;
  Loop::Timer poll_timer_;
};

void PullConsumer::Deleter::operator()(Impl* impl) const { Destroy(impl); }

Result<PullConsumer> PullConsumer::Create(ConnectionOptions connection, PullConsumerOptions options) {
  if (options.max_messages == 0) return Invalid("max_messages must be above 0");
  auto session = Session::Create(std::move(connection), {.role = Role::kPull,
                                                         .group = options.group,
                                                         .subscriptions = {{options.topic, options.filter}},
                                                         .is_present = !options.group.empty()});
  if (!session.ok()) return session.status();
  PullConsumer consumer(new Impl(*std::move(session), std::move(options)));
  if (Status started = consumer.impl_->session().Start(); !started.ok()) return started;
  return consumer;
}

Result<int64_t> PullConsumer::FirstOffset(const Queue& queue) {
  return impl_->FindOffset(queue, {OffsetQuery::Of::kFirst});
}

Result<int64_t> PullConsumer::EndOffset(const Queue& queue) {
  return impl_->FindOffset(queue, {OffsetQuery::Of::kEnd});
}

Result<int64_t> PullConsumer::OffsetAt(const Queue& queue, Time time) {
  return impl_->FindOffset(queue, {OffsetQuery::Of::kTime, time});
}

Result<std::vector<Queue>> PullConsumer::Queues() { return impl_->Queues(); }
Status PullConsumer::Assign(const std::vector<Queue>& queues) { return impl_->Assign(queues); }
Result<Polled> PullConsumer::Poll(Duration wait) { return impl_->Poll(wait); }
Status PullConsumer::Seek(const Queue& queue, int64_t offset) { return impl_->Seek(queue, offset); }
Status PullConsumer::Commit() { return impl_->Commit(); }
Statistics PullConsumer::statistics() const { return impl_->session().ReadStatistics(); }
void PullConsumer::Close() { impl_->Close(); }

}  // namespace fulmar::client
