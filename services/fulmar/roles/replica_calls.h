#ifndef FULMAR_FULMAR_REPLICA_CALLS_H_
#define FULMAR_FULMAR_REPLICA_CALLS_H_

#include <string>

#include "services/admin/admin_handler.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/log/api/replica_control.h"

namespace fulmar {

// Brings an administrator's calls about the replicas of a log to its leader, from whichever process they reach:
//
//   any process ─► a replica of the offset service ─► its leader
//   a broker or the offset service ─► a registry ─► the leader of another shard
//   a follower ─► its leader
//
// Borrows: everything given. Outlives the shutdown of the process. Threads: any.
class ReplicaCalls {
 public:
  // Before process.Serve(). `own` is the log of this service, and null in a registry.
  ReplicaCalls(Process& process, ClusterMembers& members, admin::AdminHandler& handler, admin::AdminView& view,
               log::ReplicaControl* own);

 private:
  using Call = admin::AdminHandler::ReplicaCall;
  void Route(Call call);
  void RouteInOwnLog(Call call);
  void ListWithAddresses(Call call);
  // Answers here if `address` is empty.
  void PassTo(Role service, const std::string& address, Call call);

  Process& process_;
  ClusterMembers& members_;
  admin::AdminView& view_;
  log::ReplicaControl* const own_;
  const std::string own_log_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_REPLICA_CALLS_H_
