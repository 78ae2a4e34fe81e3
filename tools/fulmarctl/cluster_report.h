#ifndef FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_
#define FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_

#include <vector>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/insight.pb.h"
#include "services/admin/cluster_problems.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

// The problems in `status` and those of the archives, for which it asks the cluster. The worst come first.
std::vector<admin::Problem> AllProblems(Session& session, const admin::v1::GetClusterStatusResponse& status);

struct ClusterReport {
  admin::v1::GetClusterStatusResponse status;
  std::vector<admin::Problem> problems;  // as AllProblems() has them
};

// If the endpoint misses a majority or a shard, these two ask the session's other endpoints. If one of those misses
// less, they return its answer, with the problem `cut_off` for the servers that have answered only at first.
absl::StatusOr<ClusterReport> ReportOfCluster(Session& session);
absl::StatusOr<admin::v1::GetHealthResponse> HealthOfCluster(Session& session);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_
