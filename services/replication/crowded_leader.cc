#include "services/replication/crowded_leader.h"

#include "services/common/monitoring/log.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar {
namespace {

constexpr absl::Duration kLookAtDisksEvery = absl::Milliseconds(250);
// An attempt pauses the clients, also if it fails.
constexpr absl::Duration kBetweenHandovers = absl::Seconds(10);

bool HasRoom(const log::DiskReport& disk, uint64_t bytes) {
  return disk.replica != 0 && !disk.full && disk.free_bytes >= bytes;
}

}  // namespace

uint64_t RoomierLeader(const log::ReplicaGroup& group, uint64_t needed_bytes) {
  if (group.leader != group.own || group.changing) return 0;
  for (const log::ReplicaState& replica : group.replicas)
    needed_bytes += replica.disk.kept_bytes;  // only its own says it
  size_t voters = 0, roomy = 0;
  const log::ReplicaState* best = nullptr;
  for (const log::ReplicaState& replica : group.replicas) {
    if (!replica.voter) continue;
    ++voters;
    if (replica.id == group.own) {
      if (replica.disk.replica == 0 || HasRoom(replica.disk, needed_bytes)) return 0;
    } else if (replica.active && HasRoom(replica.disk, 2 * needed_bytes)) {
      ++roomy;
      if (best == nullptr || best->matched < replica.matched) best = &replica;
    }
  }
  return best != nullptr && 2 * roomy > voters ? best->id : 0;
}

uint64_t OtherLeader(const log::ReplicaGroup& group) {
  if (group.leader != group.own || group.changing) return 0;
  const log::ReplicaState* best = nullptr;
  for (const log::ReplicaState& replica : group.replicas) {
    if (replica.id == group.own || !replica.voter || !replica.active || replica.disk.full) continue;
    if (best == nullptr || best->matched < replica.matched) best = &replica;
  }
  return best == nullptr ? 0 : best->id;
}

void CrowdedLeader::Stop() {
  common::RunAndWait(control_, [this] { stopped_ = true; });
}

void CrowdedLeader::Look() {
  own_.Replicas([self = shared_from_this()](const absl::StatusOr<log::ReplicaGroup>& group) {
    self->control_.Post([self, group] {
      if (self->stopped_) return;
      if (!group.ok()) return self->LookAfter(kLookAtDisksEvery);
      self->Seen(*group);
    });
  });
}

void CrowdedLeader::Seen(const log::ReplicaGroup& group) {
  if (const uint64_t other = is_clock_wrong_() ? OtherLeader(group) : 0; other != 0) {
    own_.TransferLeader(other, [self = shared_from_this(), other](const absl::Status& status) {
      FULMAR_LOG(kWarn, "leader_has_wrong_clock",
                 {{"log", self->log_name_}, {"hands_over_to", other}, {"result", status}});
    });
    return LookAfter(kBetweenHandovers);
  }
  const uint64_t next = RoomierLeader(group, needed_bytes_);
  if (next == 0) return LookAfter(kLookAtDisksEvery);
  own_.TransferLeader(next, [self = shared_from_this(), next](const absl::Status& status) {
    FULMAR_LOG(kWarn, "leader_lacks_disk_space",
               {{"log", self->log_name_},
                {"hands_over_to", next},
                {"result", status},
                {"remedy", "free space on this replica's disk, or enlarge it"}});
  });
  LookAfter(kBetweenHandovers);
}

void CrowdedLeader::LookAfter(absl::Duration delay) {
  control_.After(delay, [self = shared_from_this()] {
    if (!self->stopped_) self->Look();
  });
}

}  // namespace fulmar
