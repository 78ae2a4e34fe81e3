#ifndef FULMAR_BROKER_DROP_COUNTS_H_
#define FULMAR_BROKER_DROP_COUNTS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "services/broker/api/counts_by_group.h"

namespace fulmar::broker {

// What full topics dropped since the process began: each message once for its topic, and once for each group that had
// not consumed it. Threads: any.
class DropCounts {
 public:
  struct OfTopic {
    uint64_t messages = 0;
    std::map<std::string, uint64_t, std::less<>> groups;
  };
  void Add(std::string_view topic, uint64_t messages) { Add(topic, /*group=*/"", messages); }
  void Add(std::string_view topic, std::string_view group, uint64_t messages) {
    absl::MutexLock lock(&mutex_);
    counts_.Of(topic, group) += messages;
  }
  // Both as in CountsByGroup.
  void ForgetTopic(std::string_view topic) {
    absl::MutexLock lock(&mutex_);
    counts_.ForgetTopic(topic);
  }
  bool ForgetSome() {
    absl::MutexLock lock(&mutex_);
    return counts_.ForgetSome();
  }
  OfTopic Of(std::string_view topic) const {
    absl::MutexLock lock(&mutex_);
    OfTopic dropped;
    counts_.ForEach(topic, /*group=*/"", [&dropped](const std::string&, const std::string& group, uint64_t messages) {
      (group.empty() ? dropped.messages : dropped.groups[group]) = messages;
    });
    return dropped;
  }

 private:
  mutable absl::Mutex mutex_;
  CountsByGroup<uint64_t> counts_ ABSL_GUARDED_BY(mutex_);  // those of the topic itself have no group
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DROP_COUNTS_H_
