#include "services/admin/replica_admin_convert.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace fulmar::admin {
namespace {

admin::v1::ShardReplicas ToProto(const std::string& shard, const std::string& own_endpoint, const log::ReplicaGroup& group) {
  admin::v1::ShardReplicas proto;
  proto.set_shard(shard);
  proto.set_term(static_cast<uint64_t>(group.term.value));
  proto.set_changing(group.changing);
  if (group.leader == 0) proto.set_problem("no leader is known");
  LogIndex last;
  for (const log::ReplicaState& replica : group.replicas) last = std::max(last, replica.matched);
  for (const log::ReplicaState& replica : group.replicas) {
    admin::v1::Replica& row = *proto.add_replicas();
    row.set_id(replica.id);
    row.set_role(replica.id == group.leader ? admin::v1::REPLICA_ROLE_LEADER
                 : replica.voter            ? admin::v1::REPLICA_ROLE_FOLLOWER
                                            : admin::v1::REPLICA_ROLE_LEARNER);
    if (replica.id == group.own) row.set_endpoint(own_endpoint);
    if (group.leader != group.own && replica.id != group.own) continue;  // only the leader knows more
    row.set_active(replica.active);
    row.set_matched(static_cast<uint64_t>(replica.matched.value));
    // A leader learns from a replica's first answer what it has.
    if (!replica.active && replica.matched.value == 0) row.set_lag_unknown(true);
    else row.set_lag(static_cast<uint64_t>(last.value - replica.matched.value));
    row.set_ailment(std::string(log::NameOf(replica.ailment)));
    if (replica.vitals.replica != 0) row.set_write_micros(static_cast<uint64_t>(absl::ToInt64Microseconds(replica.vitals.write_time)));
    if (replica.disk.replica == 0) continue;  // It has not reported its disk yet.
    row.set_free_disk_bytes(replica.disk.free_bytes);
    row.set_disk_full(replica.disk.full);
  }
  return proto;
}

absl::StatusOr<log::MemberChange> ChangeFrom(const admin::v1::ReplicaChange& proto) {
  log::MemberChange change{.id = proto.id(), .retires = proto.retires()};
  if (change.id == 0) return absl::InvalidArgumentError("a replica's id is above 0");
  switch (proto.kind()) {
    case admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER: change.kind = log::MemberChange::Kind::kAddLearner; return change;
    case admin::v1::REPLICA_CHANGE_KIND_ADD_VOTER: change.kind = log::MemberChange::Kind::kAddVoter; return change;
    case admin::v1::REPLICA_CHANGE_KIND_REMOVE: change.kind = log::MemberChange::Kind::kRemove; return change;
    default: return absl::InvalidArgumentError(absl::StrCat("replica ", change.id, ": the kind of change is missing"));
  }
}

}  // namespace

absl::Status ReplicaAdmin::CheckShard(const std::string& shard) const {
  if (shard == shard_) return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat("shard '", shard, "' is not here, '", shard_, "' is; a registry knows all"));
}

void ReplicaAdmin::List(const admin::v1::ListReplicasRequest& request, index::Done<admin::v1::ListReplicasResponse> done) {
  if (!request.shard().empty()) {
    if (absl::Status here = CheckShard(request.shard()); !here.ok()) return std::move(done)(std::move(here));
  }
  control_.Replicas([this, done = std::move(done)](absl::StatusOr<log::ReplicaGroup> group) mutable {
    if (!group.ok()) return std::move(done)(group.status());
    admin::v1::ListReplicasResponse response;
    *response.add_shards() = ToProto(shard_, endpoint_, *group);
    std::move(done)(std::move(response));
  });
}

void ReplicaAdmin::Change(const admin::v1::ChangeReplicasRequest& request, index::DoneStatus done) {
  if (absl::Status here = CheckShard(request.shard()); !here.ok()) return std::move(done)(std::move(here));
  std::vector<log::MemberChange> changes;
  for (const admin::v1::ReplicaChange& proto : request.changes()) {
    absl::StatusOr<log::MemberChange> change = ChangeFrom(proto);
    if (!change.ok()) return std::move(done)(change.status());
    changes.push_back(*change);
  }
  if (changes.empty()) return std::move(done)(absl::InvalidArgumentError("the request names no change of replicas"));
  control_.ChangeMembers(std::move(changes), std::move(done));
}

void ReplicaAdmin::Transfer(const admin::v1::TransferLeaderRequest& request, index::DoneStatus done) {
  if (absl::Status here = CheckShard(request.shard()); !here.ok()) return std::move(done)(std::move(here));
  if (request.to() != 0) return control_.TransferLeader(request.to(), std::move(done));
  control_.Replicas([this, done = std::move(done)](absl::StatusOr<log::ReplicaGroup> group) mutable {
    if (!group.ok()) return std::move(done)(group.status());
    if (group->successor == 0) return std::move(done)(absl::NotFoundError(absl::StrCat("shard '", shard_, "': no other replica could lead now")));
    control_.TransferLeader(group->successor, std::move(done));
  });
}

}  // namespace fulmar::admin
