#ifndef FULMAR_INSIGHT_LOSS_COUNTS_H_
#define FULMAR_INSIGHT_LOSS_COUNTS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/broker/api/counts_by_group.h"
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
    tallies_.ForEach(only_topic, only_group, [&rows](const auto& topic, const auto& group, const Tallies& tallies) {
      for (const auto& [kind, tally] : tallies) rows.push_back({topic, group, kind, tally.messages, tally.last});
    });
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
    next_.OnTopicDeleted(topic);
    absl::MutexLock lock(&mutex_);
    tallies_.ForgetTopic(topic);
  }
  void OnGroupDeleted(Name group) override {
    next_.OnGroupDeleted(group);
    absl::MutexLock lock(&mutex_);
    tallies_.ForgetGroup(group);
  }
  bool ForgetSome() override {
    if (!next_.ForgetSome()) return false;
    absl::MutexLock lock(&mutex_);
    return tallies_.ForgetSome();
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
  struct Tally {
    uint64_t messages = 0;
    absl::Time last;
  };
  using Tallies = std::map<Kind, Tally>;

  void Add(Name topic, Name group, Kind kind, uint64_t messages) {
    if (messages == 0) return;
    absl::MutexLock lock(&mutex_);
    Tally& tally = tallies_.Of(topic, group)[kind];
    tally.messages += messages;
    tally.last = clock_.Now();
  }

  const common::Clock& clock_;
  broker::ShardObserver& next_;
  mutable absl::Mutex mutex_;
  broker::CountsByGroup<Tallies> tallies_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_LOSS_COUNTS_H_
