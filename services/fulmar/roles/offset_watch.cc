#include "services/fulmar/roles/offset_watch.h"

#include <algorithm>
#include <utility>

#include "services/admin/deleted_convert.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar {
namespace {

constexpr absl::Duration kPeriod = absl::Seconds(1), kImpatience = absl::Milliseconds(100);  // while it does not serve, or waits for somebody

// Counters follow counts that only grow.
void Raise(common::Counter& counter, uint64_t count) { counter.Add(count - counter.value()); }

}  // namespace

OffsetMetrics::OffsetMetrics(common::Metrics& metrics)
    : awaited_shards_(metrics.AddGauge("fulmar_offset_awaited_shards", "Shards for which the recovering offset service waits. Only its leader counts them.")),
      lost_logs_(metrics.AddGauge("fulmar_offset_logs_with_lost_data",
                                  "Logs that have lost acknowledged data, until they are restored or the loss is accepted. Only the offset service's leader counts them.")),
      set_aside_(metrics.AddGauge("fulmar_offset_set_aside", "Topics and groups that were set aside and wait for an operator, counted up to 10. Only the offset service's leader counts them.")),
      entries_(metrics.AddGauge("fulmar_ledger_entries", "Keys in the consumption ledger, both begun and completed.")),
      started_(metrics.AddCounter("fulmar_ledger_begins_total", "Answered calls of Begin.", {{"outcome", "started"}})),
      held_(metrics.AddCounter("fulmar_ledger_begins_total", "Answered calls of Begin.", {{"outcome", "held"}})),
      repeated_(metrics.AddCounter("fulmar_ledger_begins_total", "Answered calls of Begin.", {{"outcome", "completed"}})),
      completed_(metrics.AddCounter("fulmar_ledger_completed_total", "Successful calls of Complete, including repeats.")),
      abandoned_(metrics.AddCounter("fulmar_ledger_abandoned_total", "Keys that their holder abandoned.")),
      expired_(metrics.AddCounter("fulmar_ledger_expired_total", "Keys deleted because their time to live was over.")),
      refused_begins_(metrics.AddCounter("fulmar_ledger_refused_total", "Refused calls: begin, for lack of space; end, because another holder had taken over.",
                                         {{"call", "begin"}})),
      refused_(metrics.AddCounter("fulmar_ledger_refused_total", "Refused calls: begin, for lack of space; end, because another holder had taken over.",
                                  {{"call", "end"}})) {}

void OffsetMetrics::Show(const offset::OffsetStatus& status) {
  awaited_shards_.Set(static_cast<double>(status.awaited_shards.size()));
  lost_logs_.Set(static_cast<double>(status.losses.size()));
  set_aside_.Set(static_cast<double>(std::ranges::count_if(status.stuck_deletions, [](const index::DeletedRow& row) { return row.awaited.empty(); })));
  entries_.Set(static_cast<double>(status.sizes.ledger_entries));
  Raise(started_, status.ledger.started);
  Raise(held_, status.ledger.held);
  Raise(repeated_, status.ledger.repeated);
  Raise(completed_, status.ledger.completed);
  Raise(abandoned_, status.ledger.abandoned);
  Raise(expired_, status.ledger.removed);
  Raise(refused_begins_, status.ledger.refused_begins);
  Raise(refused_, status.ledger.refused);
}

void AddLosses(const offset::OffsetStatus& status, admin::v1::ServiceStatus& row) {
  row.mutable_awaited_shards()->Assign(status.awaited_shards.begin(), status.awaited_shards.end());
  for (const index::DeletedRow& deleted : status.stuck_deletions) *row.add_stuck_deletions() = admin::DeletedProto(deleted);
  for (const auto& [log, loss] : status.losses) (*row.mutable_lost_data())[log].set_seconds(absl::ToUnixSeconds(loss.noticed));
}

void OffsetWatch::Stop() {
  common::RunAndWait(control_, [this] { stopped_ = true; });
}

absl::Status OffsetWatch::health() const {
  absl::MutexLock lock(&mutex_);
  return health_;
}

offset::OffsetStatus OffsetWatch::last_status() const {
  absl::MutexLock lock(&mutex_);
  return last_status_;
}

void OffsetWatch::Ask(void (OffsetWatch::*then)(const offset::OffsetStatus&)) {
  node_.core().GetStatus([self = shared_from_this(), then](offset::OffsetStatus status) {
    self->control_.Post([self, then, status = std::move(status)] {
      if (!self->stopped_) (*self.*then)(status);
    });
  });
}

void OffsetWatch::Show(const offset::OffsetStatus& status) {
  const absl::Status health = status.replicas.following ? absl::OkStatus() : status.health;
  {
    absl::MutexLock lock(&mutex_);
    health_ = health;
    last_status_ = status;
  }
  if (on_health_) on_health_(health);
  node_.care().Look(status.log, status.index);
  metrics_.Show(status);
  node_.log_metrics().Show(status.log, status.replicas);
  node_.log_metrics().ShowFormat(node_.core().format_version());
}

void OffsetWatch::Seen(const offset::OffsetStatus& status) {
  Show(status);
  control_.After(health().ok() && status.awaited_shards.empty() && status.stuck_deletions.empty() ? kPeriod : kImpatience, [self = shared_from_this()] {
    if (!self->stopped_) self->Look();
  });
}

}  // namespace fulmar
