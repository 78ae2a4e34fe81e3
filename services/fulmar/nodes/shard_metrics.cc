#include "services/fulmar/nodes/shard_metrics.h"

#include <algorithm>
#include <map>
#include <utility>

#include "services/common/threads/long_work.h"

namespace fulmar {

using common::LatencyBuckets;
using common::MetricLabels;
using common::SizeBuckets;

LogMetrics::LogMetrics(common::Metrics& metrics, const std::string& log_name)
    : sync_duration_(metrics.AddHistogram("fulmar_log_sync_duration_seconds", "Duration of a group commit, which is one write and one fdatasync.",
                                          LatencyBuckets(), {{"log", log_name}})),
      sync_bytes_(metrics.AddHistogram("fulmar_log_sync_batch_bytes", "Bytes written in a group commit.", SizeBuckets(16 << 20), {{"log", log_name}})),
      sync_records_(metrics.AddHistogram("fulmar_log_sync_batch_records", "Records written in a group commit.", SizeBuckets(65536), {{"log", log_name}})),
      appended_bytes_(metrics.AddCounter("fulmar_log_appended_bytes_total", "Bytes written to the log.", {{"log", log_name}})),
      appended_records_(metrics.AddCounter("fulmar_log_appended_records_total", "Records written to the log.", {{"log", log_name}})),
      disk_bytes_(metrics.AddGauge("fulmar_log_disk_bytes", "Size of all segment files, including spare ones and those that have moved to object storage.", {{"log", log_name}})),
      segments_(metrics.AddGauge("fulmar_log_segment_files", "Number of segment files, including spare ones.", {{"log", log_name}})),
      pending_bytes_(metrics.AddGauge("fulmar_log_pending_bytes", "Size of the records that wait to be written.", {{"log", log_name}})),
      term_(metrics.AddGauge("fulmar_log_term", "Raft term.", {{"log", log_name}})),
      committed_(metrics.AddGauge("fulmar_log_committed_index", "Index of the newest committed entry.", {{"log", log_name}})),
      leader_(metrics.AddGauge("fulmar_log_leader", "1 while this replica leads.", {{"log", log_name}})),
      space_low_(metrics.AddGauge("fulmar_log_space_low", "1 while the disk has less free space than broker.disk.warn_bytes.", {{"log", log_name}})),
      space_exhausted_(metrics.AddGauge("fulmar_log_space_exhausted", "1 while the disk is full and new messages are refused.", {{"log", log_name}})),
      sends_refused_(metrics.AddGauge("fulmar_log_sends_refused", "1 while this leader refuses new messages because its disk, or the disks of too many other replicas, are full.", {{"log", log_name}})),
      fault_(metrics.AddGauge("fulmar_log_fault", "1 after a write or sync has failed. Nothing is accepted until a restart.", {{"log", log_name}})),
      damaged_(metrics.AddGauge("fulmar_log_damaged", "1 while the log has damage that is not repaired.", {{"log", log_name}})),
      repairs_(metrics.AddCounter("fulmar_log_repairs_total", "Damaged places of the log that were repaired.", {{"log", log_name}})),
      format_version_(metrics.AddGauge("fulmar_format_version", "Format version of the log. It rises when an upgrade is finalised.", {{"log", log_name}})),
      replicas_(metrics, log_name) {
  metrics.AddGauge("fulmar_format_newest_version", "Newest format version that this program knows.", {{"log", log_name}}).Set(kNewestFormatVersion);
}

void LogMetrics::OnSync(absl::Duration took, uint64_t bytes, uint64_t records) {
  sync_duration_.Observe(took);
  sync_bytes_.Observe(static_cast<double>(bytes));
  sync_records_.Observe(static_cast<double>(records));
  appended_bytes_.Add(bytes);
  appended_records_.Add(records);
}

void LogMetrics::Show(const log::LogStats& stats, const log::ReplicaGroup& replicas) {
  replicas_.Show(replicas);
  disk_bytes_.Set(static_cast<double>(stats.disk_bytes));
  segments_.Set(static_cast<double>(stats.segment_files));
  pending_bytes_.Set(static_cast<double>(stats.pending_bytes));
  term_.Set(static_cast<double>(stats.term.value));
  committed_.Set(static_cast<double>(stats.committed.value));
  leader_.Set(stats.leader ? 1 : 0);
  space_low_.Set(stats.space_low ? 1 : 0);
  space_exhausted_.Set(stats.space_exhausted ? 1 : 0);
  sends_refused_.Set(stats.leader && !stats.space.ok() ? 1 : 0);
  fault_.Set(stats.fault.ok() ? 0 : 1);
  damaged_.Set(stats.damage.ok() ? 0 : 1);
  repairs_.Add(stats.repairs - repairs_.value());
}

void GaugeOfNames::Show(const std::vector<broker::Backlogs::Count>& counts) {
  std::map<MetricLabels, int64_t> sums;
  for (const auto& [name, messages] : counts) sums[cap_.Labels({name})] += messages;
  for (const auto& [labels, messages] : shown_) {
    if (sums.contains(labels)) continue;
    cap_.Forget({labels.at(about_.label)});
    metrics_.Remove(about_.name, labels);
  }
  for (const auto& [labels, messages] : sums) metrics_.AddGauge(about_.name, about_.help, labels).Set(static_cast<double>(messages));
  shown_ = std::move(sums);
}

ShardMetrics::ShardMetrics(common::Metrics& metrics, size_t max_series)
    : metrics_(metrics),
      topic_cap_({"topic"}, max_series),
      group_cap_({"topic", "group"}, max_series),
      lag_cap_({"topic", "group"}, max_series),
      unexplained_(metrics.AddCounter("fulmar_broker_unexplained_messages_total", "Messages by which the balance of a subscription did not add up. Anything but 0 is a fault of Fulmar.")),
      unreadable_(metrics.AddCounter("fulmar_broker_unreadable_messages_total", "Deliveries postponed because a record could not be read.")),
      carried_(metrics.AddCounter("fulmar_broker_carried_bytes_total", "Bytes of messages that were written again so that their old segments could be deleted.")),
      sends_refused_(metrics.AddCounter("fulmar_broker_sends_refused_total", "Messages refused with TOO_MANY_REQUESTS because a limit was reached.")),
      throttled_sends_(metrics.AddCounter("fulmar_broker_throttled_total", "Calls refused with TOO_MANY_REQUESTS because of a quota.", {{"call", "send"}})),
      throttled_receives_(metrics.AddCounter("fulmar_broker_throttled_total", "Calls refused with TOO_MANY_REQUESTS because of a quota.", {{"call", "receive"}})),
      checks_asked_(metrics.AddCounter("fulmar_broker_transaction_checks_total", "Questions to producers about half messages. Those that reached no client do not count as checks of the message.",
                                       {{"result", "asked"}})),
      checks_not_taken_(metrics.AddCounter("fulmar_broker_transaction_checks_total", "Questions to producers about half messages. Those that reached no client do not count as checks of the message.",
                                           {{"result", "not_taken"}})),
      commits_(metrics.AddCounter("fulmar_broker_transactions_ended_total", "Transactions that were committed or rolled back.", {{"end", "commit"}})),
      rollbacks_(metrics.AddCounter("fulmar_broker_transactions_ended_total", "Transactions that were committed or rolled back.", {{"end", "rollback"}})),
      progress_duration_(metrics.AddHistogram("fulmar_broker_progress_write_duration_seconds", "Duration of a write of consumer progress.", LatencyBuckets())),
      progress_stored_(metrics.AddCounter("fulmar_broker_progress_writes_total", "Writes of consumer progress: stored by the offset service, logged by the shard itself, or failed.", {{"result", "stored"}})),
      progress_logged_(metrics.AddCounter("fulmar_broker_progress_writes_total", "Writes of consumer progress: stored by the offset service, logged by the shard itself, or failed.", {{"result", "logged"}})),
      progress_failed_(metrics.AddCounter("fulmar_broker_progress_writes_total", "Writes of consumer progress: stored by the offset service, logged by the shard itself, or failed.", {{"result", "failed"}})),
      serving_(metrics.AddGauge("fulmar_broker_serving", "1 while this broker leads its shard, has claimed the consumers' progress, and is healthy.")),
      parked_(metrics.AddGauge("fulmar_broker_parked_receives", "Receives that wait for a message.")),
      in_flight_(metrics.AddGauge("fulmar_broker_in_flight_messages", "Messages that consumers have received and not yet acknowledged, in all groups.")),
      clients_(metrics.AddGauge("fulmar_broker_clients", "Clients that are alive.")),
      undecided_(metrics.AddGauge("fulmar_broker_undecided_transactions", "Half messages whose producers have not yet committed or rolled back.")),
      parked_transactions_(metrics.AddGauge("fulmar_broker_parked_transactions", "Half messages that wait for an operator's decision (fulmarctl transaction list).")),
      retention_waits_(metrics.AddGauge("fulmar_broker_retention_waits", "1 while a restored shard keeps messages that its retention would remove (fulmarctl cluster resume-retention).")),
      topics_gauge_(metrics.AddGauge("fulmar_broker_topics", "Topics of this shard.")),
      groups_gauge_(metrics.AddGauge("fulmar_broker_groups", "Consumer groups of this shard.")),
      queues_gauge_(metrics.AddGauge("fulmar_broker_queues", "Queues of this shard.")),
      index_disk_(metrics.AddGauge("fulmar_index_disk_bytes", "Disk space of the index (RocksDB).")),
      index_memtable_(metrics.AddGauge("fulmar_index_memtable_bytes", "Size of the index data that is not yet on the disk.")),
      index_overlay_(metrics.AddGauge("fulmar_index_overlay_bytes", "Size of the index data that waits in memory because RocksDB accepts no writes.")),
      index_healthy_(metrics.AddGauge("fulmar_index_healthy", "0 while RocksDB refuses writes.")),
      waiting_dead_letters_(metrics, {"group", "fulmar_broker_group_waiting_dead_letters", "Dead letters of the group that were neither sent again nor dismissed. It is missing until the group has had one."},
                            max_series),
      delayed_(metrics, {"topic", "fulmar_broker_delayed_messages", "Messages that wait for their delivery time. Only topics of the type delay show a 0."}, max_series) {}

// Calls `visit` with each counter that a topic has of its own, and with its name and what it counts.
template <class Visit>
void ShardMetrics::ForEach(TopicSeries& series, const Visit& visit) {
  visit(series.messages_in, "fulmar_broker_messages_in_total", "Messages stored.");
  visit(series.bytes_in, "fulmar_broker_bytes_in_total", "Bytes of messages stored.");
  visit(series.compacted, "fulmar_broker_compacted_total", "Messages that were removed because a later one has the same key.");
  visit(series.removed_early, "fulmar_broker_removed_early_total", "Messages that broker.retention.bytes removed before the retention time of their topic.");
  visit(series.deduplicated, "fulmar_broker_deduplicated_total", "Messages that were repeated within a dedup window or by a gateway, and were answered but not stored again.");
  visit(series.dropped, "fulmar_broker_dropped_total", "Messages that were dropped because the topic was full.");
}

// The same of a group in a topic.
template <class Visit>
void ShardMetrics::ForEach(GroupSeries& series, const Visit& visit) {
  visit(series.messages_out, "fulmar_broker_messages_out_total", "Messages delivered, including redeliveries.");
  visit(series.bytes_out, "fulmar_broker_bytes_out_total", "Bytes of messages delivered.");
  visit(series.redelivered, "fulmar_broker_redelivered_total", "Messages that were delivered again.");
  visit(series.acknowledged, "fulmar_broker_acknowledged_total", "Messages acknowledged.");
  visit(series.dead_letters, "fulmar_broker_dead_letters_total", "Messages moved to the dead-letter topic of the group.");
  visit(series.given_up, "fulmar_broker_given_up_total", "Messages that a client of a broadcast group failed to process in all its attempts.");
  visit(series.lost, "fulmar_broker_lost_by_retention_total", "Messages that were deleted by retention before the group had consumed them.");
  visit(series.dropped_unconsumed, "fulmar_broker_dropped_unconsumed_total", "Messages that were dropped because the topic was full, and that the group had not consumed.");
  visit(series.expired, "fulmar_broker_expired_total", "Messages skipped because their time to live was over.");
  visit(series.filtered, "fulmar_broker_filtered_total", "Messages skipped because they match no consumer's filter.");
}

template <class Series>
Series ShardMetrics::Make(common::SeriesCap& cap, const std::vector<std::string>& values) {
  Series series;
  series.tally = values.size() == 1 ? &traffic_->TallyOf(values[0]) : &traffic_->TallyOf(values[0], values[1]);
  ForEach(series, [&, labels = cap.Labels(values)](common::Counter*& counter, const char* name, const char* help) { counter = &metrics_.AddCounter(name, help, labels); });
  return series;
}

template <class Series>
void ShardMetrics::Remove(common::SeriesCap& cap, const std::vector<std::string>& values, Series& series) {
  if (!cap.Forget(values)) return;  // it was counted with others
  MetricLabels labels{{"topic", values[0]}};
  if (values.size() > 1) labels["group"] = values[1];
  ForEach(series, [&](common::Counter*, const char* name, const char*) {
    common::CountVisits(1);
    metrics_.Remove(name, labels);
  });
}

ShardMetrics::TopicSeries& ShardMetrics::Of(std::string_view topic) {
  const auto it = topics_.find(topic);
  if (it != topics_.end()) return it->second;
  return topics_.emplace(topic, Make<TopicSeries>(topic_cap_, {std::string(topic)})).first->second;
}

ShardMetrics::GroupSeries& ShardMetrics::Of(std::string_view topic, std::string_view group) {
  return groups_.Of(topic, group, [&] { return Make<GroupSeries>(group_cap_, {std::string(topic), std::string(group)}); });
}

void ShardMetrics::OnTopicDeleted(std::string_view topic) {
  drop_counts_.ForgetTopic(topic);
  groups_.ForgetTopic(topic);
  if (const auto it = topics_.find(topic); it != topics_.end()) {
    Remove(topic_cap_, {std::string(topic)}, it->second);
    traffic_->Forget(topic);
    topics_.erase(it);
  }
}

void ShardMetrics::RemoveGroup(const std::string& topic, const std::string& group, GroupSeries& series) {
  Remove(group_cap_, {topic, group}, series);
  traffic_->Forget(topic, group);
}

void ShardMetrics::OnStored(std::string_view topic, uint64_t messages, uint64_t bytes) {
  traffic_->stored().Add(messages, bytes);
  TopicSeries& series = Of(topic);
  series.tally->Add(messages, bytes);
  series.messages_in->Add(messages);
  series.bytes_in->Add(bytes);
}

void ShardMetrics::OnDelivered(std::string_view topic, std::string_view group, uint64_t messages, uint64_t bytes, uint64_t redelivered) {
  traffic_->delivered().Add(messages, bytes);
  GroupSeries& series = Of(topic, group);
  series.tally->Add(messages, bytes);
  series.messages_out->Add(messages);
  series.bytes_out->Add(bytes);
  series.redelivered->Add(redelivered);
}

void ShardMetrics::OnAcknowledged(std::string_view topic, std::string_view group, uint64_t messages) {
  Of(topic, group).acknowledged->Add(messages);
}

void ShardMetrics::OnDeadLettered(std::string_view topic, std::string_view group) { Of(topic, group).dead_letters->Add(); }

void ShardMetrics::OnGivenUp(std::string_view topic, std::string_view group) { Of(topic, group).given_up->Add(); }

void ShardMetrics::OnLost(std::string_view topic, std::string_view group, uint64_t messages) { Of(topic, group).lost->Add(messages); }

void ShardMetrics::OnExpired(std::string_view topic, std::string_view group, uint64_t messages) { Of(topic, group).expired->Add(messages); }

void ShardMetrics::OnProgressWritten(ProgressResult result, absl::Duration took, uint64_t /*queues*/) {
  progress_duration_.Observe(took);
  switch (result) {
    case ProgressResult::kStored: return progress_stored_.Add();
    case ProgressResult::kLogged: return progress_logged_.Add();
    case ProgressResult::kFailed: return progress_failed_.Add();
  }
}

namespace {

// Most of these are 0 for ever, and have no series then.
void SetUnlessZero(common::Metrics& metrics, const char* name, const char* help, const MetricLabels& labels, int64_t value) {
  if (value == 0) metrics.Remove(name, labels);
  else metrics.AddGauge(name, help, labels).Set(static_cast<double>(value));
}

void ShowBalance(common::Metrics& metrics, MetricLabels labels, const broker::GroupLag& of) {
  SetUnlessZero(metrics, "fulmar_broker_group_lag_is_guess", "1 if the group has no subscription at all, and its lag is that of a topic which nobody reads. Otherwise it is missing.",
                labels, of.guessed ? 1 : 0);
  const auto show = [&](const char* part, int64_t messages) {
    labels["part"] = part;
    SetUnlessZero(metrics, "fulmar_broker_group_balance_messages", "The balance of a subscription: the part offered is the sum of all others. Parts that are 0 are missing.",
                  labels, messages);
  };
  constexpr std::array<const char*, index::kOutcomes> kParts = {"acknowledged", "filtered", "expired", "dropped", "removed", "compacted", "skipped", "dead", "handed_back", "unread"};
  show("offered", of.balance.offered);
  show("waiting", of.balance.waiting);
  show("unexplained", of.balance.ended.unexplained);
  for (size_t i = 0; i < kParts.size(); ++i) show(kParts[i], of.balance.ended.of[i]);
}

}  // namespace

void ShardMetrics::Show(const broker::ShardStatus& status, const broker::Backlogs& backlogs) {
  serving_.Set(status.serving ? 1 : 0);
  parked_.Set(static_cast<double>(status.parked_receives));
  in_flight_.Set(static_cast<double>(status.in_flight));
  clients_.Set(static_cast<double>(status.clients));
  undecided_.Set(static_cast<double>(status.undecided_transactions));
  parked_transactions_.Set(static_cast<double>(status.parked_transactions));
  retention_waits_.Set(status.retention_waits ? 1 : 0);
  topics_gauge_.Set(static_cast<double>(status.topics));
  groups_gauge_.Set(static_cast<double>(status.groups));
  queues_gauge_.Set(static_cast<double>(status.queues));
  index_disk_.Set(static_cast<double>(status.index.disk_bytes));
  index_memtable_.Set(static_cast<double>(status.index.memtable_bytes));
  index_overlay_.Set(static_cast<double>(status.index.overlay_bytes));
  index_healthy_.Set(status.index.healthy ? 1 : 0);

  const std::vector<MetricLabels> were_overdue = std::exchange(shown_overdue_, {});
  for (const broker::OverdueBacklog& backlog : status.overdue_backlogs) {
    const MetricLabels& labels = shown_overdue_.emplace_back(MetricLabels{{"topic", backlog.topic}, {"group", backlog.group}});
    metrics_.AddGauge("fulmar_broker_group_overdue_bytes", "Bytes of messages that stay beyond the server's retention because the group waits for them. Only the hundred largest are shown.", labels)
        .Set(static_cast<double>(backlog.bytes));
  }
  for (const MetricLabels& labels : were_overdue) {
    if (std::ranges::count(shown_overdue_, labels) == 0) metrics_.Remove("fulmar_broker_group_overdue_bytes", labels);
  }

  waiting_dead_letters_.Show(backlogs.dead_letters);
  delayed_.Show(backlogs.delayed);

  // Several groups may share the series "other": add up first.
  std::map<MetricLabels, broker::GroupLag> sums;
  for (const broker::GroupLag& lag : backlogs.lags) {
    const MetricLabels labels = lag_cap_.Labels({lag.topic, lag.group});
    if (lag.guessed && labels.at("group") != lag.group) continue;  // a guess stays out of sums
    broker::GroupLag& sum = sums[labels];
    sum.guessed = lag.guessed;
    sum.balance += lag.balance;
    sum.lag += lag.lag;
    sum.in_flight += lag.in_flight;
    sum.waiting_retry += lag.waiting_retry;
    sum.age = std::max(sum.age, lag.age);
  }
  for (const MetricLabels& labels : shown_lags_) {
    if (sums.contains(labels)) continue;
    lag_cap_.Forget({labels.at("topic"), labels.at("group")});
    ShowBalance(metrics_, labels, {});
    for (const char* name : {"fulmar_broker_group_lag_messages", "fulmar_broker_group_in_flight_messages", "fulmar_broker_group_retry_messages",
                             "fulmar_broker_group_oldest_message_age_seconds"}) {
      metrics_.Remove(name, labels);
    }
  }
  shown_lags_.clear();
  for (const auto& [labels, sum] : sums) {
    shown_lags_.push_back(labels);
    ShowBalance(metrics_, labels, sum);
    metrics_.AddGauge("fulmar_broker_group_lag_messages", "Messages that the group has not yet acknowledged, including those in flight.", labels)
        .Set(static_cast<double>(sum.lag));
    metrics_.AddGauge("fulmar_broker_group_in_flight_messages", "Messages that consumers of the group have received and not yet acknowledged.", labels)
        .Set(static_cast<double>(sum.in_flight));
    metrics_.AddGauge("fulmar_broker_group_retry_messages", "Messages of the group that wait to be delivered again.", labels)
        .Set(static_cast<double>(sum.waiting_retry));
    metrics_.AddGauge("fulmar_broker_group_oldest_message_age_seconds", "Age of the oldest message that the group has not yet acknowledged, or 0. That of a delayed message counts from its delivery time.", labels)
        .Set(absl::ToDoubleSeconds(sum.age));
  }
}

}  // namespace fulmar
