#ifndef FULMAR_BROKER_DROP_COUNTS_H_
#define FULMAR_BROKER_DROP_COUNTS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"

namespace fulmar::broker {

// What full topics dropped since the process began: each message once for its topic, and once for each group that had
// not consumed it. Threads: any.
class DropCounts {
 public:
  struct OfTopic {
    uint64_t messages = 0;
    std::map<std::string, uint64_t, std::less<>> groups;
  };
  void Add(std::string_view topic, uint64_t messages) {
    absl::MutexLock lock(&mutex_);
    topics_[std::string(topic)].messages += messages;
  }
  void Add(std::string_view topic, std::string_view group, uint64_t messages) {
    absl::MutexLock lock(&mutex_);
    topics_[std::string(topic)].groups[std::string(group)] += messages;
  }
  void Forget(std::string_view topic) {
    absl::MutexLock lock(&mutex_);
    if (const auto it = topics_.find(topic); it != topics_.end()) topics_.erase(it);
  }
  OfTopic Of(std::string_view topic) const {
    absl::MutexLock lock(&mutex_);
    const auto it = topics_.find(topic);
    return it == topics_.end() ? OfTopic() : it->second;
  }

 private:
  mutable absl::Mutex mutex_;
  std::map<std::string, OfTopic, std::less<>> topics_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DROP_COUNTS_H_
