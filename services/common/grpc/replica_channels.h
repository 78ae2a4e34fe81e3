#ifndef FULMAR_COMMON_GRPC_REPLICA_CHANNELS_H_
#define FULMAR_COMMON_GRPC_REPLICA_CHANNELS_H_

#include <functional>
#include <initializer_list>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"

namespace grpc {
class Channel;
}

namespace fulmar::common {

// One channel to each replica of a service. Copies share the list, so every client follows when its owner changes it.
// Threads: any.
class ReplicaChannels {
 public:
  using List = std::vector<std::shared_ptr<grpc::Channel>>;
  using Follower = std::function<void(const List&)>;

  ReplicaChannels() = default;
  ReplicaChannels(List channels) { Set(std::move(channels)); }  // NOLINT: a fixed list is the common case
  ReplicaChannels(std::initializer_list<std::shared_ptr<grpc::Channel>> channels) : ReplicaChannels(List(channels)) {}

  bool empty() const {
    absl::MutexLock lock(&shared_->mutex);
    return shared_->channels.empty();
  }

  // The followers run inside, and may wait for calls that they cancel. So not on the thread of the clients' queue.
  void Set(List channels) const {
    absl::MutexLock lock(&shared_->mutex);
    if (channels == shared_->channels) return;
    shared_->channels = std::move(channels);
    for (const auto& [owner, follower] : shared_->followers) follower(shared_->channels);
  }

  // Calls `follower` now and after each change, until Leave(owner).
  void Follow(const void* owner, Follower follower) const {
    absl::MutexLock lock(&shared_->mutex);
    follower(shared_->channels);
    shared_->followers.emplace_back(owner, std::move(follower));
  }
  void Leave(const void* owner) const {
    absl::MutexLock lock(&shared_->mutex);
    std::erase_if(shared_->followers, [owner](const auto& one) { return one.first == owner; });
  }

 private:
  struct Shared {
    absl::Mutex mutex;
    List channels ABSL_GUARDED_BY(mutex);
    std::vector<std::pair<const void*, Follower>> followers ABSL_GUARDED_BY(mutex);
  };
  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_REPLICA_CHANNELS_H_
