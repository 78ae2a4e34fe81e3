#ifndef FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_
#define FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_

#include <vector>

#include "services/admin/cluster_problems.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

// The problems in `status` and those of the archives, for which it asks the cluster. The worst come first.
std::vector<admin::Problem> AllProblems(Session& session, const admin::v1::GetClusterStatusResponse& status);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_CLUSTER_REPORT_H_
