#ifndef FULMAR_ADMIN_CLUSTER_PROBLEMS_H_
#define FULMAR_ADMIN_CLUSTER_PROBLEMS_H_

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/admin/problem_kinds.h"

namespace fulmar::admin {

// What is wrong with a cluster, the worst first.
std::vector<Problem> ProblemsOf(const v1::GetClusterStatusResponse& status);

// Returns nothing while the certificate is good for more than a week.
std::optional<Problem> ProblemOfCertificate(const std::string& endpoint, absl::Time expiry, absl::Time now);

// A server cannot tell whether the others are down or it is cut off from them. With a problem of such a code, only a
// client that asks another server can.
bool MayComeOfBeingCutOff(std::string_view code);
// Returns the processes that answer in `isolated`, but that in `whole` are silent or cannot reach the others.
std::set<std::string> CutOffEndpoints(const v1::GetClusterStatusResponse& isolated,
                                      const v1::GetClusterStatusResponse& whole);

// An archive is a client, so only its group tells how it is.
bool IsArchiveGroup(std::string_view name);
std::vector<Problem> ProblemsOfArchive(const v1::DescribeGroupResponse& group, absl::Time now);

void SortWorstFirst(std::vector<Problem>& problems);

// Why the process at `node` ("HOST:PORT") may not be stopped now: what would stop serving without it. Empty: it may.
// NotFound: it is none of the cluster's.
absl::StatusOr<std::vector<std::string>> NeededFor(const v1::GetClusterStatusResponse& status, const std::string& node);

// Also if it has not noticed that yet, because it still writes into files that have their space.
bool IsFull(const v1::Replica& replica);
// Why the replica would serve worse than the others: "slow disk: a write takes up to 1.5s". Empty: it would not.
std::string AilmentText(const v1::Replica& replica);
// "replica 2 of shard-0 at 10.0.0.6:8082", "registry 10.0.0.5:8081".
std::string NameOf(const v1::ServiceStatus& process);
// "leader", "follower", "learner", "answers", "silent", "never seen", "NOT SERVING".
std::string StateOf(const v1::GetClusterStatusResponse& status, const v1::ServiceStatus& process);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_CLUSTER_PROBLEMS_H_
