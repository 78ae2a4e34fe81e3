#ifndef FULMAR_FULMAR_LOG_CARE_H_
#define FULMAR_FULMAR_LOG_CARE_H_

#include <memory>

#include "services/fulmar/process/process.h"
#include "services/fulmar/process/replica_link.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/log/api/replica_control.h"
#include "services/replication/replica_joiner.h"

namespace fulmar {

// For a replica that is to take part by itself; null: there are no others, or it waits to be added.
std::shared_ptr<ReplicaJoiner> JoinerOf(Process& process, const ReplicaLink& link, const ClusterMembers& members,
                                        log::ReplicaControl& own);

// Starts the joiner, and gives `care` its remedies. Without a joiner, the log has no other copy, so it is never given
// up.
void CareForLog(Process& process, NodeCare& care, const std::shared_ptr<ReplicaJoiner>& joiner);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_LOG_CARE_H_
