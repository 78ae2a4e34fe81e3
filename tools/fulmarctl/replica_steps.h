#ifndef FULMAR_TOOLS_FULMARCTL_REPLICA_STEPS_H_
#define FULMAR_TOOLS_FULMARCTL_REPLICA_STEPS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tools/fulmarctl/session.h"

// The steps of the commands that change replicas. `shard` may also be "offset".
namespace fulmar::ctl {

inline constexpr absl::Duration kLookPeriod = absl::Milliseconds(500), kTellPeriod = absl::Seconds(2);
inline constexpr absl::Duration kSilence = absl::Minutes(1);  // of a replica that never comes

// As the leader sees them, if there is one. An empty `shard` means all that the server knows.
absl::StatusOr<std::vector<admin::v1::ShardReplicas>> ListOf(Session& session, const std::string& shard);
// A replica that is no member has no role.
absl::StatusOr<admin::v1::Replica> MemberOf(Session& session, const std::string& shard, uint64_t id);
bool HasVote(const admin::v1::Replica& replica);
// Whether the same call may succeed a little later, for example after an election.
bool MayPass(const absl::Status& status);

// Each step is whole at the servers, so a command may end between any two.
void EndOnInterrupt();

admin::v1::ReplicaChange ChangeOf(admin::v1::ReplicaChangeKind kind, uint64_t id);
absl::Status Change(Session& session, const std::string& shard, const std::vector<admin::v1::ReplicaChange>& changes);
// Makes the replica a learner, unless it is a member already, and waits until it has nearly everything. It waits for
// the time that --timeout gives or, without that, as long as the replica is heard of.
absl::Status Fill(Session& session, const std::string& shard, uint64_t id);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_REPLICA_STEPS_H_
