#include "services/fulmar/roles/shard_watch.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "services/common/threads/run_and_wait.h"

namespace fulmar {
namespace {

constexpr absl::Duration kStatusPeriod = absl::Milliseconds(200);
// The first looks come sooner, so that a short start is not followed by a long wait for the health.
constexpr double kPeriodGrowth = 1.25;
constexpr int kStatusesPerMetrics = 5;  // gauges are renewed once a second
// With many groups, the shard rests after it has collected their lags: for five seconds with 100,000.
constexpr absl::Duration kRestForEachLag = absl::Microseconds(50);
constexpr absl::Duration kRestForEachTopic = absl::Microseconds(20);

}  // namespace

void ShardWatch::Start() {
  process_.ReadStorageProblemFrom([&node = node_] { return node.storage_problem(); });
  Look();
}

void ShardWatch::Stop() {
  process_.ReadStorageProblemFrom(nullptr);
  common::RunAndWait(process_.control(), [this] { stopped_ = true; });
}

void ShardWatch::Look() {
  node_.shard().Status([self = shared_from_this()](absl::StatusOr<broker::ShardStatus> status) {
    self->process_.control().Post([self, status = std::move(status)]() mutable { self->Seen(std::move(status)); });
  });
}

void ShardWatch::Seen(absl::StatusOr<broker::ShardStatus> status) {
  if (stopped_) return;
  if (!status.ok()) {
    process_.SetHealth(Role::kBroker, status.status());
  } else {
    const bool has_new_role = serving_ != status->serving || claiming_ != status->claiming;
    serving_ = status->serving;
    claiming_ = status->claiming;
    if (has_new_role) on_role_();
    const std::string storage_problem = node_.storage_problem();
    if (status->replicas.offered_log && !storage_problem.empty())
      status->health = absl::UnavailableError(storage_problem);
    process_.SetHealth(Role::kBroker, status->serving || status->following ? absl::OkStatus()
                                      : !status->health.ok()               ? status->health
                                                             : absl::UnavailableError("the shard is not serving yet"));
    const absl::Status& note =
        status->serving ? status->health : status->log.space;  // a follower that is full is healthy, too
    process_.SetNote(std::string(note.message()));
    node_.care().Look(status->log, status->index);
    if (++looks_ % kStatusesPerMetrics == 1) ShowMetrics(*std::move(status));
  }
  period_ = std::min(period_ * kPeriodGrowth, kStatusPeriod);
  process_.control().After(period_, [self = shared_from_this()] {
    if (!self->stopped_) self->Look();
  });
}

void ShardWatch::ShowMetrics(broker::ShardStatus status) {
  node_.log_metrics().Show(status.log, status.replicas);
  node_.log_metrics().ShowFormat(status.format_version);
  if (std::exchange(collects_lag_, true)) return;
  node_.shard().CollectBacklogs(
      [self = shared_from_this(), status = std::move(status)](absl::StatusOr<broker::Backlogs> backlogs) mutable {
        self->process_.control().Post([self, status = std::move(status), backlogs = std::move(backlogs)] {
          if (!self->stopped_ && backlogs.ok()) self->node_.metrics().Show(status, *backlogs);
          const int64_t lags = backlogs.ok() ? std::ssize(backlogs->lags) : 0;
          self->process_.control().After(kRestForEachLag * lags + kRestForEachTopic * status.topics,
                                         [self] { self->collects_lag_ = false; });
        });
      });
}

}  // namespace fulmar
