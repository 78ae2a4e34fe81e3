// The part of Cluster in which every disk is full, and every process ends and starts again on it.
#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "tests/simulation/cluster.h"
#include "tests/simulation/offset_link.h"

namespace fulmar::simulation {

// Definitions take what is kept for them, until the offset service refuses them. The groups are broadcast groups,
// because the drain at the end would rightly wait for others to consume.
void Cluster::UseUpReserves() {
  constexpr int kMost = 10'000;
  for (int number = 0; number < kMost; ++number) {
    const auto answer = std::make_shared<std::optional<absl::Status>>();
    operator_->EnsureGroup({.name = absl::StrCat("group-", number), .mode = index::ConsumeMode::kBroadcast},
                           [answer](const auto& group) { *answer = group.status(); });
    world_.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10));
    if (answer->has_value() && absl::IsResourceExhausted(**answer)) return;
  }
  world_.history.Problem("full disks take definitions without end");
}

// What is in a log can be read without any space, so a leader serves each time.
void Cluster::RestartOnFullDisks() {
  for (const auto& [id, machine] : world_.machines) machine->files.SetCapacity(machine->files.UsedBytes());
  UseUpReserves();
  for (int times = 0; times < 3; ++times) {
    for (const auto& [id, machine] : world_.machines) machine->Kill();
    for (const auto& [id, machine] : world_.machines) {
      const absl::Status started = machine->Start();
      if (!started.ok())
        world_.history.Problem(absl::StrCat("replica ", id, " does not start on a full disk: ", started.ToString()));
    }
    AwaitCalm("a leader serves although all disks are full", absl::Seconds(30), [this] { return Leader() != nullptr; });
  }
}

}  // namespace fulmar::simulation
