// The part of Cluster in which a machine answers, but has a slow disk, or a network that passes only small messages.
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

// Simulated clients stand for the gateways.
constexpr uint64_t kFirstGateway = 10'000, kLastGateway = 10'200;
// A real process needs up to this long to miss its echoes.
constexpr absl::Duration kUntilEchoesFail = absl::Milliseconds(2500);
constexpr absl::Duration kPromised = absl::Seconds(15);

void SetUnreached(Machine& machine, bool is_unreached) {
  if (auto* const broker = dynamic_cast<BrokerMachine*>(&machine); broker != nullptr && machine.running())
    broker->shard().SetSymptom(log::Symptom::kUnreached, is_unreached);
}

}  // namespace

void Cluster::Sicken(Machine& machine, log::Ailment ailment) {
  if (ailment == log::Ailment::kSlowDisk) {
    machine.write_time = [this, kind = Below(3)] {
      return absl::Milliseconds(kind == 0 ? 300 : kind == 1 ? 1500 : Below(3000));
    };
    return;
  }
  machine.loses_large_messages = true;
  for (uint64_t gateway = kFirstGateway; gateway <= kLastGateway; ++gateway) world_.network.Cut(machine.id, gateway);
  clients_executor_.After(kUntilEchoesFail, [this, id = machine.id] {
    if (Machine* const still = world_.Find(id)) SetUnreached(*still, still->loses_large_messages);
  });
}

void Cluster::Cure(Machine& machine) {
  machine.write_time = nullptr;
  if (!std::exchange(machine.loses_large_messages, false)) return;
  SetUnreached(machine, false);
  world_.network.Heal();
}

// In a storm, other faults come between, so only the promises about messages are checked.
void Cluster::SickenForAWhile() {
  const bool is_broker = Below(3) != 0;
  const std::vector<uint64_t>& replicas = is_broker ? brokers_ : offsets_;
  Machine* const machine = world_.Find(replicas[Below(replicas.size())]);
  if (machine == nullptr) return;
  Sicken(*machine, is_broker && Below(2) == 0 ? log::Ailment::kNetwork : log::Ailment::kSlowDisk);
  Later(absl::Seconds(12), [this, id = machine->id] {
    if (Machine* const still = world_.Find(id)) Cure(*still);
  });
}

void Cluster::OutlastSickLeader(bool of_offsets, log::Ailment ailment) {
  const auto leader = [&]() -> Machine* { return of_offsets ? static_cast<Machine*>(OffsetLeader()) : Leader(); };
  const auto sends_in_ten_seconds = [this] {
    const auto before = world_.history.stored();
    RunWatched(absl::Seconds(10));
    return world_.history.stored() - before;
  };
  const auto usual = sends_in_ten_seconds();
  Machine& sick = *leader();

  Sicken(sick, ailment);
  RunWatched(kPromised);

  if (const auto now = sends_in_ten_seconds(); 5 * now < 4 * usual)
    world_.history.Problem(absl::StrCat("with a sick machine, ", now, " sends pass instead of ", usual));
  Machine* const next = leader();
  if (next == nullptr || next == &sick) return world_.history.Problem("a sick leader has not handed over");
  for (const log::ReplicaState& replica : ReplicasAt(*next).value().replicas) {
    if (replica.ailment != (replica.id == sick.id ? ailment : log::Ailment::kNone))
      world_.history.Problem(absl::StrCat("replica ", replica.id, " is said to have '", NameOf(replica.ailment), "'"));
  }
}

}  // namespace fulmar::simulation
