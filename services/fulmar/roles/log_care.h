#ifndef FULMAR_FULMAR_LOG_CARE_H_
#define FULMAR_FULMAR_LOG_CARE_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/process/replica_link.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/log/api/replica_control.h"
#include "services/log/storage/set_aside.h"
#include "services/replication/replica_joiner.h"

namespace fulmar {

// For a replica that is to take part by itself; null: there are no others, or it waits to be added.
std::shared_ptr<ReplicaJoiner> JoinerOf(Process& process, const ReplicaLink& link, const ClusterMembers& members,
                                        log::ReplicaControl& own);

// Begins to look for damage in the log of `node`. With other replicas it is repaired: this one leaves them and ends,
// and at its next start they fill it anew. One that is alone goes on: it has the only copy.
template <class Node>
void CareForLog(Process& process, Node& node, const std::string& log_dir, absl::Duration scrub_interval,
                const std::shared_ptr<ReplicaJoiner>& joiner) {
  if (joiner == nullptr) return node.log_care().Scrub(scrub_interval, nullptr);
  joiner->Start([&node] { node.log_care().RemoveSetAside(); });
  node.log_care().Scrub(scrub_interval, [&process, log_dir, joiner](const absl::Status& damage) {
    joiner->Leave([&process, log_dir, damage] {
      absl::Status end = log::ReportDamage(process.machine().files, log_dir, damage.message());
      if (end.ok())
        end = absl::DataLossError(
            absl::StrCat(damage.message(), "; at its next start, this replica copies everything from the others"));
      process.End(std::move(end));
    });
  });
}

}  // namespace fulmar

#endif  // FULMAR_FULMAR_LOG_CARE_H_
