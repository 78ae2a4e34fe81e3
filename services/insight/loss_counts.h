#ifndef FULMAR_INSIGHT_LOSS_COUNTS_H_
#define FULMAR_INSIGHT_LOSS_COUNTS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/broker/api/shard_observer.h"
#include "services/common/system/clock.h"

namespace fulmar::insight {

// What a shard has lost since the process began, and when it last happened. It stands between the shard and
// its metrics, which know no times and put all topics beyond metrics.max_series into one series.
// Memory: one row for each kind of loss that an existing group has had in an existing topic.
// Borrows: the clock and `next`, which gets every call. Threads: those of ShardObserver; Rows() on any.
class LossCounts final : public broker::ShardObserver {
 public:
  // Numbers and meanings are those of fulmar.admin.v1.Loss.
  enum class Kind : uint8_t { kDropped = 1, kExpired = 2, kRemoved = 3, kGivenUp = 4 };
  struct Row {
    std::string topic, group;
    Kind kind{};
    uint64_t messages = 0;
    absl::Time last;
  };
  using Name = std::string_view;

  LossCounts(const common::Clock& clock, broker::ShardObserver& next) : clock_(clock), next_(next) {}

  // An empty name stands for all.
  std::vector<Row> Rows(Name only_topic, Name only_group) const {
    absl::MutexLock lock(&mutex_);
    std::vector<Row> rows;
    for (const auto& [key, tally] : tallies_) {
      const auto& [topic, group, kind] = key;
      if ((only_topic.empty() || topic == only_topic) && (only_group.empty() || group == only_group))
        rows.push_back({topic, group, kind, tally.messages, tally.last});
    }
    return rows;
  }

  void OnDropped(Name topic, uint64_t messages) override {
    Add(topic, "", Kind::kDropped, messages);
    next_.OnDropped(topic, messages);
  }
  void OnDroppedOf(Name topic, Name group, uint64_t messages) override {
    Add(topic, group, Kind::kDropped, messages);
    next_.OnDroppedOf(topic, group, messages);
  }
  void OnExpired(Name topic, Name group, uint64_t messages) override {
    Add(topic, group, Kind::kExpired, messages);
    next_.OnExpired(topic, group, messages);
  }
  void OnLost(Name topic, Name group, uint64_t messages) override {
    Add(topic, group, Kind::kRemoved, messages);
    next_.OnLost(topic, group, messages);
  }
  void OnGivenUp(Name topic, Name group) override {
    Add(topic, group, Kind::kGivenUp, 1);
    next_.OnGivenUp(topic, group);
  }
  void OnTopicDeleted(Name topic) override {
    Forget<0>(topic);
    next_.OnTopicDeleted(topic);
  }
  void OnGroupDeleted(Name group) override {
    Forget<1>(group);
    next_.OnGroupDeleted(group);
  }

  void OnStored(Name topic, uint64_t messages, uint64_t bytes) override { next_.OnStored(topic, messages, bytes); }
  void OnDelivered(Name topic, Name group, uint64_t messages, uint64_t bytes, uint64_t redelivered) override {
    next_.OnDelivered(topic, group, messages, bytes, redelivered);
  }
  void OnAcknowledged(Name topic, Name group, uint64_t messages) override {
    next_.OnAcknowledged(topic, group, messages);
  }
  void OnHandedBack(Name topic, Name group) override { next_.OnHandedBack(topic, group); }
  void OnDeadLettered(Name topic, Name group) override { next_.OnDeadLettered(topic, group); }
  void OnRemovedEarly(Name topic, uint64_t messages) override { next_.OnRemovedEarly(topic, messages); }
  void OnCompacted(Name topic, uint64_t messages) override { next_.OnCompacted(topic, messages); }
  void OnCarried(uint64_t bytes) override { next_.OnCarried(bytes); }
  void OnFiltered(Name topic, Name group, uint64_t messages) override { next_.OnFiltered(topic, group, messages); }
  void OnDeduplicated(Name topic, uint64_t messages) override { next_.OnDeduplicated(topic, messages); }
  void OnUnexplained(Name topic, Name group, int64_t messages) override { next_.OnUnexplained(topic, group, messages); }
  void OnThrottled(Throttled what) override { next_.OnThrottled(what); }
  void OnSendRefused(uint64_t messages) override { next_.OnSendRefused(messages); }
  void OnUnreadable() override { next_.OnUnreadable(); }
  void OnTransactionCheck(TransactionCheck check) override { next_.OnTransactionCheck(check); }
  void OnTransactionEnd(TransactionEnd end) override { next_.OnTransactionEnd(end); }
  void OnProgressWritten(ProgressResult result, absl::Duration took, uint64_t queues) override {
    next_.OnProgressWritten(result, took, queues);
  }

 private:
  using Key = std::tuple<std::string, std::string, Kind>;  // topic, group
  using KeyView = std::tuple<Name, Name, Kind>;
  struct KeyOrder {
    using is_transparent = void;
    bool operator()(const KeyView& a, const KeyView& b) const { return a < b; }
  };
  struct Tally {
    uint64_t messages = 0;
    absl::Time last;
  };

  void Add(Name topic, Name group, Kind kind, uint64_t messages) {
    if (messages == 0) return;
    absl::MutexLock lock(&mutex_);
    auto tally = tallies_.find(KeyView(topic, group, kind));  // without allocating
    if (tally == tallies_.end()) tally = tallies_.emplace(Key(topic, group, kind), Tally()).first;
    tally->second.messages += messages;
    tally->second.last = clock_.Now();
  }
  template <size_t kPart>
  void Forget(Name name) {
    absl::MutexLock lock(&mutex_);
    std::erase_if(tallies_, [name](const auto& entry) { return std::get<kPart>(entry.first) == name; });
  }

  const common::Clock& clock_;
  broker::ShardObserver& next_;
  mutable absl::Mutex mutex_;
  std::map<Key, Tally, KeyOrder> tallies_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_LOSS_COUNTS_H_
