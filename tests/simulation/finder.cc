#include "tests/simulation/finder.h"

#include <utility>

#include "services/log/format/raft_state.h"
#include "tests/simulation/call.h"

namespace fulmar::simulation {
namespace {

using members::v1::Card;

constexpr absl::Duration kBetweenRounds = absl::Seconds(1), kTimeForCard = absl::Seconds(1);

std::string MembersPathOf(const Machine& machine) { return machine.log_dir() + "/members"; }

members::Directory::Options OptionsOf(const Machine& machine, uint64_t process, fulmar::History stored = {}) {
  members::Directory::Options options;
  options.self.set_address(machine.address);
  options.self.set_process(process);
  options.self.set_role(machine.log_name().empty()                  ? members::v1::ROLE_REGISTRY
                        : machine.log_name() == members::kOffsetLog ? members::v1::ROLE_OFFSET
                                                                    : members::v1::ROLE_BROKER);
  options.self.set_log(machine.log_name());
  if (!machine.log_name().empty()) options.self.set_replica(machine.id);
  options.replicas = machine.lists->replicas;
  options.offset_endpoints = machine.lists->offsets;
  options.registries = machine.lists->registries;
  options.history = stored;
  return options;
}

members::Directory::OwnLog OwnLogOf(uint64_t identity, const log::ReplicaGroup& group) {
  members::Directory::OwnLog own{.identity = identity,
                                 .term = static_cast<uint64_t>(group.term.value),
                                 .leader = group.leader,
                                 .history = group.history};
  for (const log::ReplicaState& replica : group.replicas) {
    if (group.has_log) own.members.insert(replica.id);
    if (group.has_log && replica.voter) own.voters.insert(replica.id);
  }
  return own;
}

std::set<std::string> PlacesOf(const members::Directory& directory, const std::vector<std::string>& listed) {
  std::set<std::string> places = directory.OffsetEndpoints();
  places.insert(listed.begin(), listed.end());
  return places;
}

}  // namespace

Finder::Finder(World& world, Machine& machine, common::Executor& executor)
    : world_(world),
      machine_(machine),
      executor_(executor),
      listed_offsets_(machine.lists->offsets),
      directory_(
          OptionsOf(machine, world.random.Next(),
                    log::ReadRaftState(machine.files, machine.log_dir()).value_or(log::RaftState()).roster.history),
          common::ReadWholeFile(machine.files, MembersPathOf(machine)).value_or("")) {
  Apply();
}

std::set<std::string> Finder::OffsetPlaces() const { return PlacesOf(directory_, listed_offsets_); }

std::set<std::string> Finder::OffsetPlacesAfterRestart(const Machine& machine) {
  return PlacesOf(members::Directory(OptionsOf(machine, 0), machine.durable_members), machine.lists->offsets);
}

Machine* Finder::ReplicaAt(uint64_t id) const {
  const auto known = replicas_.find(id);
  return known == replicas_.end() ? nullptr : world_.At(known->second);
}

std::vector<uint64_t> Finder::Offsets() const {
  std::vector<uint64_t> ids;
  for (const std::string& address : offsets_) {
    const Machine* const machine = world_.At(address);
    ids.push_back(machine != nullptr && machine->log_name() == members::kOffsetLog ? machine->id : 0);
  }
  return ids;
}

bool Finder::AnnouncesTo(uint64_t registry) const { return registries_.contains(world_.Find(registry)->address); }

void Finder::BeginRound() {
  machine_.AskLog(
      [this](uint64_t identity, const log::ReplicaGroup& group) { directory_.Know(OwnLogOf(identity, group)); });
  const std::set<std::string> addresses = directory_.ToAsk();
  if (addresses.empty()) return EndRound();
  for (const std::string& address : addresses) Ask(address, addresses.size());
}

void Finder::Ask(const std::string& address, size_t asked) {
  const Machine* const there = world_.At(address);
  Call<Card>(
      world_, executor_, alive_, machine_.id, there == nullptr ? 0 : there->id, kTimeForCard,
      [address, own = directory_.card()](Machine& machine, index::Done<Card> answer) {
        if (machine.address == address) machine.finder()->Answer(own, std::move(answer));
      },
      [this, address, asked](absl::StatusOr<Card> card) {
        answers_[address] = card.ok() ? members::Answer{.card = *std::move(card)} : members::Answer{.silence = "none"};
        if (answers_.size() == asked) EndRound();
      });
}

// A frozen process does not answer.
void Finder::Answer(const Card& caller, index::Done<Card> answer) {
  executor_.Post([this, caller, answer = std::move(answer)]() mutable {
    if (!world_.mistakes.callers_are_ignored) directory_.Hear(caller);
    std::move(answer)(directory_.card());
  });
}

void Finder::EndRound() {
  directory_.Take(std::exchange(answers_, {}), world_.random.Next());
  Store();
  if (directory_.ClusterToLog() != 0)
    static_cast<OffsetMachine&>(machine_).core().NameCluster(directory_.ClusterToLog());
  if (!world_.mistakes.lists_are_final) Apply();
  executor_.After(kBetweenRounds, [this] { BeginRound(); });
}

void Finder::Store() {
  std::string text = directory_.Text();
  if (machine_.log_name().empty() || text == stored_) return;
  if (!common::ReplaceFile(machine_.files, MembersPathOf(machine_), text).ok()) return;
  machine_.durable_members = stored_ = std::move(text);
}

void Finder::Apply() {
  replicas_ = directory_.replicas();
  offsets_ = directory_.OffsetEndpoints();
  registries_ = directory_.Registries();
}

}  // namespace fulmar::simulation
