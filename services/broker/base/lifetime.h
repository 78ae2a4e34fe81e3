#ifndef FULMAR_BROKER_BASE_LIFETIME_H_
#define FULMAR_BROKER_BASE_LIFETIME_H_

#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "services/common/threads/executor.h"

namespace fulmar::broker {

// Ties callbacks to the object that has this as a member: they do nothing once it is destroyed. So a callback may use
// `this`, but must not hold the answer to a call that somebody waits for after that.
// Borrows: the executor. Threads: the executor's; what OnShard() returns may be called on any.
class Lifetime {
 public:
  // For work that has to answer its caller when the lifetime is over.
  class Watch {
   public:
    Watch() = default;
    bool is_over() const { return alive_.expired(); }

   private:
    friend class Lifetime;
    explicit Watch(const std::shared_ptr<bool>& alive) : alive_(alive) {}
    std::weak_ptr<bool> alive_;
  };

  explicit Lifetime(common::Executor& executor) : executor_(executor) {}
  Lifetime(const Lifetime&) = delete;
  Lifetime& operator=(const Lifetime&) = delete;

  // For an object that outlives a term: ends all callbacks and watches that were made so far.
  void Renew() { alive_ = std::make_shared<bool>(true); }
  Watch watch() const { return Watch(alive_); }

  // For a callback that comes on the executor.
  template <class F>
  auto Bind(F f) const {
    return [life = watch(), f = std::move(f)](auto&&... arguments) mutable {
      if (!life.is_over()) f(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  // Makes a callback that a port may run on any thread: `f` runs on the executor.
  template <class T, class F>
  absl::AnyInvocable<void(T) &&> OnShard(F f) {
    return [&executor = executor_, life = watch(), f = std::move(f)](T result) mutable {
      executor.Post([life = std::move(life), f = std::move(f), result = std::move(result)]() mutable {
        if (!life.is_over()) std::move(f)(std::move(result));
      });
    };
  }
  // The same for what runs many times; `f` is copied.
  template <class T, class F>
  absl::AnyInvocable<void(T)> OnShardRepeatedly(F f) {
    return [&executor = executor_, life = watch(), f = std::move(f)](T event) {
      executor.Post([life, f, event = std::move(event)]() mutable {
        if (!life.is_over()) f(std::move(event));
      });
    };
  }
  template <class F>
  void Post(F f) {
    executor_.Post([life = watch(), f = std::move(f)]() mutable {
      if (!life.is_over()) std::move(f)();
    });
  }
  template <class F>
  common::Executor::TimerId After(absl::Duration delay, F f) {
    return executor_.After(delay, [life = watch(), f = std::move(f)]() mutable {
      if (!life.is_over()) std::move(f)();
    });
  }

 private:
  common::Executor& executor_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_LIFETIME_H_
