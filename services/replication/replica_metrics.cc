#include "services/replication/replica_metrics.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace fulmar {

void ReplicaMetrics::Show(const log::ReplicaGroup& group) {
  const std::vector<uint64_t> before = std::exchange(shown_, {});
  LogIndex last;
  for (const log::ReplicaState& replica : group.replicas) {
    if (group.leader == group.own) shown_.push_back(replica.id);
    last = std::max(last, replica.matched);
    if (replica.id != group.own) continue;
    // Each replica shows this itself, because its leader may not hear from it.
    metrics_
        .AddGauge("fulmar_replication_bad_network",
                  "1 while large messages get lost between this replica and most other servers.",
                  {{"log", log_name_}, {"peer", absl::StrCat(replica.id)}})
        .Set(replica.ailment == log::Ailment::kNetwork ? 1 : 0);
  }
  for (const uint64_t id : before) {
    if (std::count(shown_.begin(), shown_.end(), id) > 0) continue;
    for (const char* const name : {"fulmar_replication_lag_entries", "fulmar_replication_disk_free_bytes",
                                   "fulmar_replication_disk_full", "fulmar_replication_slow_disk"})
      metrics_.Remove(name, {{"log", log_name_}, {"peer", absl::StrCat(id)}});
  }
  if (group.leader != group.own) return;
  for (const log::ReplicaState& replica : group.replicas) ShowReplica(replica, last);
}

void ReplicaMetrics::ShowReplica(const log::ReplicaState& replica, LogIndex last) {
  const std::string peer = absl::StrCat(replica.id);
  // What a replica has that is silent since this leader leads is not known; its lag would jump to the whole log.
  if (replica.active || replica.matched.value != 0) {
    metrics_
        .AddGauge("fulmar_replication_lag_entries", "Entries that a replica lacks, as its leader knows.",
                  {{"log", log_name_}, {"peer", peer}})
        .Set(static_cast<double>(last.value - replica.matched.value));
  }
  metrics_
      .AddGauge("fulmar_replication_slow_disk",
                "1 while the writes of a replica take much longer than those of a majority, as its leader knows.",
                {{"log", log_name_}, {"peer", peer}})
      .Set(replica.ailment == log::Ailment::kSlowDisk ? 1 : 0);
  if (replica.disk.replica == 0) return;  // It has not reported yet.
  metrics_
      .AddGauge("fulmar_replication_disk_free_bytes", "Free space on the disk of a replica, as its leader knows.",
                {{"log", log_name_}, {"peer", peer}})
      .Set(static_cast<double>(replica.disk.free_bytes));
  metrics_
      .AddGauge("fulmar_replication_disk_full", "1 while a replica has no space for messages, as its leader knows.",
                {{"log", log_name_}, {"peer", peer}})
      .Set(replica.disk.full ? 1 : 0);
}

}  // namespace fulmar
