#ifndef FULMAR_FULMAR_SHARD_METRICS_H_
#define FULMAR_FULMAR_SHARD_METRICS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "services/broker/api/counts_by_group.h"
#include "services/broker/api/drop_counts.h"
#include "services/broker/api/shard.h"
#include "services/broker/api/shard_observer.h"
#include "services/broker/api/traffic.h"
#include "services/common/monitoring/metrics.h"
#include "services/log/api/replicated_log.h"
#include "services/replication/replica_metrics.h"

namespace fulmar {

// Time and size of the log's syncs, as metrics. Threads: as LogObserver says.
class LogMetrics final : public log::LogObserver {
 public:
  // `log_name` ("broker", "offset") tells apart the logs of one process.
  LogMetrics(common::Metrics& metrics, const std::string& log_name);
  void OnSync(absl::Duration took, uint64_t bytes, uint64_t records) override;
  // Sizes and positions; from the thread that polls the status.
  void Show(const log::LogStats& stats, const log::ReplicaGroup& replicas);
  void ShowFormat(uint32_t version) { format_version_.Set(version); }

 private:
  common::Histogram& sync_duration_;
  common::Histogram& sync_bytes_;
  common::Histogram& sync_records_;
  common::Counter& appended_bytes_;
  common::Counter& appended_records_;
  common::Gauge& disk_bytes_;
  common::Gauge& segments_;
  common::Gauge& pending_bytes_;
  common::Gauge& term_;
  common::Gauge& committed_;
  common::Gauge& leader_;
  common::Gauge& space_low_;
  common::Gauge& space_exhausted_;
  common::Gauge& sends_refused_;
  common::Gauge& fault_;
  common::Gauge& damaged_;
  common::Counter& repairs_;
  common::Gauge& format_version_;
  ReplicaMetrics replicas_;
};

// A gauge with one series for each name of a list that is renewed as a whole. The names beyond a cap share one series.
class GaugeOfNames {
 public:
  struct About {
    const char *label, *name, *help;
  };
  GaugeOfNames(common::Metrics& metrics, About about, size_t max_series) : metrics_(metrics), about_(about), cap_({about.label}, max_series) {}
  void Show(const std::vector<broker::Backlogs::Count>& counts);

 private:
  common::Metrics& metrics_;
  const About about_;
  common::SeriesCap cap_;
  std::map<common::MetricLabels, int64_t> shown_;
};

// What a shard counts, as metrics. Topics and groups get series of their own up to a cap.
// Threads: the observer's calls on the shard executor; Show() on one other thread.
class ShardMetrics final : public broker::ShardObserver {
 public:
  ShardMetrics(common::Metrics& metrics, size_t max_series);

  void OnStored(std::string_view topic, uint64_t messages, uint64_t bytes) override;
  void OnDelivered(std::string_view topic, std::string_view group, uint64_t messages, uint64_t bytes, uint64_t redelivered) override;
  void OnAcknowledged(std::string_view topic, std::string_view group, uint64_t messages) override;
  void OnHandedBack(std::string_view topic, std::string_view group) override { Of(topic, group).tally->AddHandedBack(); }
  void OnDeadLettered(std::string_view topic, std::string_view group) override;
  void OnGivenUp(std::string_view topic, std::string_view group) override;
  void OnLost(std::string_view topic, std::string_view group, uint64_t messages) override;
  void OnDropped(std::string_view topic, uint64_t messages) override {
    Of(topic).dropped->Add(messages);
    drop_counts_.Add(topic, messages);
  }
  void OnDroppedOf(std::string_view topic, std::string_view group, uint64_t messages) override {
    Of(topic, group).dropped_unconsumed->Add(messages);
    drop_counts_.Add(topic, group, messages);
  }
  void OnExpired(std::string_view topic, std::string_view group, uint64_t messages) override;
  void OnFiltered(std::string_view topic, std::string_view group, uint64_t messages) override { Of(topic, group).filtered->Add(messages); }
  void OnDeduplicated(std::string_view topic, uint64_t messages) override { Of(topic).deduplicated->Add(messages); }
  void OnTopicDeleted(std::string_view topic) override;
  void OnGroupDeleted(std::string_view group) override { groups_.ForgetGroup(group); }
  bool ForgetSome() override { return groups_.ForgetSome() && drop_counts_.ForgetSome(); }
  void OnThrottled(Throttled what) override { (what == Throttled::kSend ? throttled_sends_ : throttled_receives_).Add(); }
  void OnRemovedEarly(std::string_view topic, uint64_t messages) override { Of(topic).removed_early->Add(messages); }
  void OnCompacted(std::string_view topic, uint64_t messages) override { Of(topic).compacted->Add(messages); }
  void OnCarried(uint64_t bytes) override { carried_.Add(bytes); }
  void OnUnexplained(std::string_view, std::string_view, int64_t messages) override { unexplained_.Add(static_cast<uint64_t>(std::abs(messages))); }
  void OnUnreadable() override { unreadable_.Add(); }
  void OnSendRefused(uint64_t messages) override { sends_refused_.Add(messages); }
  void OnTransactionCheck(TransactionCheck check) override { (check == TransactionCheck::kAsked ? checks_asked_ : checks_not_taken_).Add(); }
  void OnTransactionEnd(TransactionEnd end) override { (end == TransactionEnd::kCommitted ? commits_ : rollbacks_).Add(); }
  void OnProgressWritten(ProgressResult result, absl::Duration took, uint64_t queues) override;

  void Show(const broker::ShardStatus& status, const broker::Backlogs& backlogs);
  // Of every topic, also of those that share a series.
  const broker::DropCounts& drop_counts() const { return drop_counts_; }

  // The same for what was stored and delivered. Shared with the timer that samples it, which may last longer. Threads: any.
  const std::shared_ptr<broker::Traffic>& traffic() const { return traffic_; }

 private:
  const std::shared_ptr<broker::Traffic> traffic_ = std::make_shared<broker::Traffic>();
  struct TopicSeries {
    broker::Traffic::Tally* tally;
    common::Counter* messages_in;
    common::Counter* bytes_in;
    common::Counter* deduplicated;
    common::Counter* compacted;
    common::Counter* removed_early;
    common::Counter* dropped;
  };
  struct GroupSeries {
    broker::Traffic::Tally* tally;
    common::Counter* messages_out;
    common::Counter* bytes_out;
    common::Counter* redelivered;
    common::Counter* acknowledged;
    common::Counter* dead_letters;
    common::Counter* given_up;
    common::Counter* lost;
    common::Counter* dropped_unconsumed;
    common::Counter* expired;
    common::Counter* filtered;
  };
  TopicSeries& Of(std::string_view topic);
  GroupSeries& Of(std::string_view topic, std::string_view group);
  template <class Visit>
  static void ForEach(TopicSeries& series, const Visit& visit);
  template <class Visit>
  static void ForEach(GroupSeries& series, const Visit& visit);
  template <class Series>
  Series Make(common::SeriesCap& cap, const std::vector<std::string>& values);
  template <class Series>
  void Remove(common::SeriesCap& cap, const std::vector<std::string>& values, Series& series);
  void RemoveGroup(const std::string& topic, const std::string& group, GroupSeries& series);

  common::Metrics& metrics_;
  broker::DropCounts drop_counts_;
  common::SeriesCap topic_cap_, group_cap_, lag_cap_;
  absl::flat_hash_map<std::string, TopicSeries> topics_;
  broker::CountsByGroup<GroupSeries> groups_{std::bind_front(&ShardMetrics::RemoveGroup, this)};
  common::Counter& unexplained_;
  common::Counter& unreadable_;
  common::Counter& carried_;
  common::Counter& sends_refused_;
  common::Counter& throttled_sends_;
  common::Counter& throttled_receives_;
  common::Counter& checks_asked_;
  common::Counter& checks_not_taken_;
  common::Counter& commits_;
  common::Counter& rollbacks_;
  common::Histogram& progress_duration_;
  common::Counter& progress_stored_;
  common::Counter& progress_logged_;
  common::Counter& progress_failed_;
  common::Gauge& serving_;
  common::Gauge& parked_;
  common::Gauge& in_flight_;
  common::Gauge& clients_;
  common::Gauge& undecided_;
  common::Gauge& parked_transactions_;
  common::Gauge& retention_waits_;
  common::Gauge& topics_gauge_;
  common::Gauge& groups_gauge_;
  common::Gauge& queues_gauge_;
  common::Gauge& index_disk_;
  common::Gauge& index_memtable_;
  common::Gauge& index_overlay_;
  common::Gauge& index_healthy_;
  GaugeOfNames waiting_dead_letters_, delayed_;
  std::vector<common::MetricLabels> shown_lags_, shown_overdue_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SHARD_METRICS_H_
