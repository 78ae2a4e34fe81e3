// The part of Cluster in which replicas start on folders that are not theirs, and the offset service is restored.
#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/backup/log_copy.h"
#include "services/log/format/segment_names.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

using ChangeOfMember = log::MemberChange::Kind;

log::RaftState StateOf(Machine& machine) {
  return log::ReadRaftState(machine.files, machine.log_dir()).value_or(log::RaftState());
}

}  // namespace

Cluster::Folder Cluster::SwapFolder(Machine& machine, Folder folder) {
  machine.Kill();
  Folder had{TakeSnapshot(machine.files, machine.log_dir()), std::move(machine.kv), machine.durable_members};
  ReturnTo(folder.volume, machine.files, machine.log_dir());
  machine.kv = folder.index != nullptr ? std::move(folder.index) : std::make_unique<SimIndex>(world_.mistakes);
  machine.durable_members = std::move(folder.members);
  return had;
}

// Only then can a replica tell a stranger from a member.
bool Cluster::KnowsItsMembers(const std::vector<uint64_t>& log) {
  return std::ranges::all_of(log, [&](uint64_t id) {
    const log::Roster roster = StateOf(*world_.Find(id)).roster;
    return roster.history.cluster != 0 && roster.folders.size() == log.size();
  });
}

// The other cluster has the same ids, addresses and first format version. Sometimes it was recovered, so that its terms
// are far ahead.
Volume Cluster::ForeignFolderOf(uint64_t id) {
  Cluster foreign(world_.random.Next(), /*pace=*/1, world_.first_format_version);
  foreign.Start();
  foreign.Run(absl::Seconds(5));
  Machine& machine = *foreign.world_.Find(id);
  machine.Kill();
  const uint64_t other = id % 1000 == 1 ? id + 1 : id - 1;
  if (Below(2) == 0 && StateOf(machine).roster.history.cluster != 0)
    FULMAR_CHECK(log::GoOnTogether(machine.files, machine.log_dir(), {std::min(id, other), std::max(id, other)}).ok());
  return TakeSnapshot(machine.files, machine.log_dir());
}

// Somebody attaches the wrong disk, and notices it after some seconds.
void Cluster::AttachForeignFolder() {
  const std::vector<uint64_t>& log = Below(2) == 0 ? brokers_ : offsets_;
  const uint64_t id = log[Below(log.size())];
  if (wrong_disk_at_ != 0 || id % 1000 > 3 || id == damaged_ || !KnowsItsMembers(log)) return;
  wrong_disk_at_ = id;
  ++other_folders_;
  right_disk_ = SwapFolder(*world_.Find(id), {ForeignFolderOf(id)});
  Restart(*world_.Find(id));
  Later(absl::Seconds(15), [this] { AttachOwnFolder(); });
}

void Cluster::AttachOwnFolder() {
  Machine* const machine = world_.Find(std::exchange(wrong_disk_at_, 0));
  if (machine == nullptr) return;
  SwapFolder(*machine, std::move(right_disk_));
  Restart(*machine);
}

// An empty folder takes over the id of a member. Then only it and the leader store the newest messages, and both fail
// while the old folder meets the third replica. Nothing else breaks meanwhile.
void Cluster::BringBackOldFolder() {
  CalmForAMoment();
  const std::optional<log::ReplicaGroup> group = Members();
  if (!group || brokers_.size() != 3 || damaged_ != 0 || !KnowsItsMembers(brokers_) ||
      !std::ranges::equal(group->replicas, brokers_, {}, &log::ReplicaState::id))
    return;
  std::vector<uint64_t> followers = brokers_;
  std::erase(followers, group->own);
  auto& machine = static_cast<BrokerMachine&>(*world_.Find(followers[0]));
  ++other_folders_;

  Folder old = SwapFolder(machine, {});
  machine.options.log.voters.clear();
  GiveLists(machine);
  Restart(machine);
  for (const ChangeOfMember kind : {ChangeOfMember::kRemove, ChangeOfMember::kAddLearner, ChangeOfMember::kAddVoter})
    AwaitCalm("an empty replica is filled", absl::Minutes(1), [&] { return ChangeMembers({{kind, machine.id}}); });
  Run(absl::Seconds(1));

  Machine &third = *world_.Find(followers[1]), &leader = *world_.Find(group->own);
  third.Kill();
  Run(absl::Seconds(1));
  leader.Kill();
  const uint64_t successors_id = StateOf(machine).folder;
  Folder successor = SwapFolder(machine, std::move(old));
  if (world_.mistakes.folders_share_an_id) {
    log::RaftState state = StateOf(machine);
    state.folder = successors_id;
    FULMAR_CHECK(
        log::RaftStateFile::Open(machine.files, log::RaftStatePath(machine.log_dir())).value()->Write(state).ok());
  }
  Restart(machine);
  Restart(third);
  RunWatched(absl::Seconds(5));
  SwapFolder(machine, std::move(successor));
  Restart(machine);
  Restart(leader);
}

// One replica gets the snapshot, and fills the others. Every restore is at the same time, so all have the same terms.
void Cluster::RestoreOffsets() {
  const uint64_t first = offsets_[Below(offsets_.size())];
  StopOffsets();
  for (Machine* const machine : Offsets()) {
    SwapFolder(*machine, {machine->id == first ? snapshots_[first] : Volume()});
    machine->files.Remove(members::StoredPath(machine->log_dir())).IgnoreError();
    static_cast<OffsetMachine*>(machine)->ForgetFounders();
    GiveLists(*machine);
  }
  Machine& restored = *world_.Find(first);
  const absl::Status begun =
      log::GoOnAlone(restored.files, restored.log_dir(), {absl::UnixEpoch(), world_.random.Next()});
  FULMAR_CHECK(begun.ok(), begun.ToString());
  world_.history.OffsetsAreSetBack();
  for (Machine* const machine : Offsets()) Restart(*machine);
  AwaitCalm("the restored offset service fills its replicas", absl::Minutes(1), [this] {
    OffsetMachine* const leader = OffsetLeader();
    const std::optional<log::ReplicaGroup> group = leader == nullptr ? std::nullopt : ReplicasAt(*leader);
    if (!group) return false;
    for (const uint64_t id : offsets_) {
      const auto member = std::ranges::find(group->replicas, id, &log::ReplicaState::id);
      if (member != group->replicas.end() && member->voter) continue;
      const ChangeOfMember kind =
          member == group->replicas.end() ? ChangeOfMember::kAddLearner : ChangeOfMember::kAddVoter;
      leader->core().ChangeMembers({{kind, id}}, [](const absl::Status&) {});
      return false;
    }
    return true;
  });
}

}  // namespace fulmar::simulation
