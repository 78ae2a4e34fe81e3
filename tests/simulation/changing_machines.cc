// The part of Cluster in which processes get other addresses, and replicas of the offset service are replaced. Only
// the process that starts is told where the others are, so all other lists grow stale.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/simulation/cluster.h"
#include "tests/simulation/finder.h"

namespace fulmar::simulation {

void Cluster::GiveLists(Machine& machine) {
  const auto addresses_of = [this](const std::vector<uint64_t>& ids) {
    std::vector<std::string> addresses;
    for (const uint64_t id : ids) addresses.push_back(world_.Find(id)->address);
    return addresses;
  };
  Machine::Lists& lists = machine.lists.emplace();
  if (!machine.log_name().empty()) lists.replicas[machine.id] = machine.address;
  for (const std::vector<uint64_t>* const log : {&brokers_, &offsets_}) {
    if (std::ranges::count(*log, machine.id) == 0) continue;
    for (const uint64_t id : *log) lists.replicas[id] = world_.Find(id)->address;
  }
  if (machine.log_name() == members::kOffsetLog) return;
  lists.offsets = addresses_of(offsets_);
  if (!machine.log_name().empty()) lists.registries = addresses_of(registries_);
}

// Nobody calls a broker or a registry, so each must have one address of the offset service that is still right.
void Cluster::CorrectUselessLists() {
  const auto reaches_offsets = [this](const std::set<std::string>& addresses) {
    return std::ranges::any_of(offsets_, [&](uint64_t id) {
      return id != new_offset_ && id != old_offset_ && addresses.contains(world_.Find(id)->address);
    });
  };
  for (const auto& [id, machine] : world_.machines) {
    if (machine->log_name() == members::kOffsetLog) continue;
    const bool is_lost = machine->running() && !reaches_offsets(machine->finder()->OffsetPlaces());
    if (!reaches_offsets(Finder::OffsetPlacesAfterRestart(*machine))) GiveLists(*machine);
    if (is_lost) KillForAWhile(*machine);
  }
}

void Cluster::KillForAWhile(Machine& machine) {
  machine.Kill();
  Later(absl::Seconds(2), [this, id = machine.id] {
    if (Machine* const still = world_.Find(id)) Restart(*still);
  });
}

// Sometimes to an address that another process had, and that stale lists still name.
void Cluster::MoveMachine() {
  Machine& machine = *std::next(world_.machines.begin(), static_cast<int64_t>(Below(world_.machines.size())))->second;
  KillForAWhile(machine);
  left_addresses_.push_back(std::exchange(machine.address, absl::StrCat("moved-", ++moves_, ":1")));
  if (Below(2) == 0) {
    const auto used = left_addresses_.begin() + static_cast<int64_t>(Below(left_addresses_.size()));
    machine.address = *used;
    left_addresses_.erase(used);
  }
  GiveLists(machine);
  CorrectUselessLists();
}

OffsetMachine* Cluster::OffsetLeader() {
  for (Machine* const machine : Offsets()) {
    if (machine->running() && !machine->frozen() && machine->Ask().serving) return static_cast<OffsetMachine*>(machine);
  }
  return nullptr;
}

// Nothing: it does not answer, or the members are changing.
std::optional<log::ReplicaGroup> Cluster::ReplicasAt(Machine& machine) {
  if (!machine.running() || machine.frozen()) return std::nullopt;
  const auto group = std::make_shared<std::optional<log::ReplicaGroup>>();
  machine.AskLog([group](uint64_t, const log::ReplicaGroup& answer) { *group = answer; });
  world_.scheduler.RunUntil([&] { return group->has_value(); }, absl::Seconds(1));
  return group->has_value() && !(*group)->changing && machine.running() ? *group : std::nullopt;
}

void Cluster::RemoveOffset(uint64_t id) {
  if (std::erase(offsets_, id) == 0) return;
  world_.LatestWall();
  left_addresses_.push_back(world_.Find(id)->address);
  world_.machines.erase(id);
}

// The old machine is lost at once, or runs until it is no member any more.
void Cluster::BeginToReplaceOffset(uint64_t id) {
  if (new_offset_ != 0) return;
  // The two that are left can elect a leader only if they have a log, and know that the last replacement is over.
  const auto is_settled = [this](Machine* machine) {
    const std::optional<log::ReplicaGroup> group = ReplicasAt(*machine);
    return group && group->has_log && std::ranges::equal(group->replicas, offsets_, {}, &log::ReplicaState::id) &&
           std::ranges::all_of(group->replicas, &log::ReplicaState::voter);
  };
  old_offset_ = id != 0 ? id : offsets_[Below(offsets_.size())];
  if (Below(2) == 0 && std::ranges::all_of(Offsets(), is_settled)) RemoveOffset(old_offset_);
  new_offset_ = offsets_.emplace_back(next_offset_++);
  world_.machines[new_offset_] = std::make_unique<OffsetMachine>(world_, new_offset_, std::vector<uint64_t>{});
  GiveLists(*world_.Find(new_offset_));
  Restart(*world_.Find(new_offset_));
  CorrectUselessLists();
}

// One step, chosen by what a leader says now. So it can be interrupted anywhere, as `fulmarctl node replace` can.
void Cluster::GoOnReplacingOffset() {
  using Change = log::MemberChange;
  OffsetMachine* const leader = new_offset_ == 0 ? nullptr : OffsetLeader();
  if (leader == nullptr) return;
  const std::optional<log::ReplicaGroup> group = ReplicasAt(*leader);
  if (!group) return;
  const auto is_member = [&](uint64_t id) {
    return std::ranges::count(group->replicas, id, &log::ReplicaState::id) > 0;
  };
  const auto ignore = [](const absl::Status&) {};
  if (!is_member(new_offset_)) return leader->core().ChangeMembers({{Change::Kind::kAddLearner, new_offset_}}, ignore);
  if (leader->id == old_offset_) return leader->core().TransferLeader(offsets_[Below(offsets_.size())], ignore);
  if (is_member(old_offset_)) {
    return leader->core().ChangeMembers({{Change::Kind::kAddVoter, new_offset_}, {Change::Kind::kRemove, old_offset_}},
                                        ignore);
  }
  leader->core().TransferLeader(std::exchange(new_offset_, 0), ignore);  // which no list of the others names
  RemoveOffset(std::exchange(old_offset_, 0));
  ++replaced_;
}

void Cluster::AwaitMachines() {
  AwaitCalm("a replica of the offset service is replaced", absl::Minutes(1), [this] {
    GoOnReplacingOffset();
    return new_offset_ == 0;
  });
  AwaitCalm("every registry knows the leader", absl::Minutes(1), [this] {
    const BrokerMachine* const leader = Leader();
    return leader != nullptr && std::ranges::all_of(registries_, [&](uint64_t id) {
             const auto& registry = static_cast<RegistryMachine&>(*world_.Find(id));
             return registry.running() && registry.LeaderOf(kFirstShard) == leader->id;
           });
  });
}

}  // namespace fulmar::simulation
