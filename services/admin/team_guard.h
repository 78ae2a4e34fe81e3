#ifndef FULMAR_ADMIN_TEAM_GUARD_H_
#define FULMAR_ADMIN_TEAM_GUARD_H_

#include <google/protobuf/message.h>
#include <grpcpp/support/status.h>

#include <string>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/admin/team.h"
#include "services/common/grpc/call_context.h"

namespace fulmar::admin {

// Stands before every method of AdminService and InsightService, and keeps a team to what is its own. Its table says
// for each method which names a request must have, and what is taken out of the answer. A team cannot call a method
// that has no row. Callers with `admin` pass unchanged, and so do reads with `view`.
struct TeamGuard {
  static grpc::Status Check(const common::CallContext& context, const google::protobuf::Message& request);
  static void Narrow(const common::CallContext& context, google::protobuf::Message& response);
};

// Leaves the names and formats of the shards, the roles of the processes, and what concerns the team's names.
void NarrowStatus(const Team& team, v1::GetClusterStatusResponse& status);

// The group that has a backlog in order, as the caller may learn it.
std::string ShownGroup(const security::Caller& caller, const std::string& group);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_TEAM_GUARD_H_
