// The part of Cluster in which processes get no file descriptors, or no memory for them.
#include <array>
#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

constexpr std::array kShortages = {EMFILE, ENFILE, ENOMEM};

}  // namespace

// A crowd of clients befalls several machines at once, perhaps all.
void Cluster::RunShort() {
  for (const auto& [id, machine] : world_.machines) {
    if (!machine->running() || Below(2) == 0) continue;
    machine->files.SetShortage(kShortages[Below(kShortages.size())]);
    Later(absl::Seconds(8), [this, id = id] {
      if (Machine* const still = world_.Find(id)) still->files.SetShortage(0);
    });
  }
}

// The operator of a storm restarts a replica that has a fault, which would hide this one.
void Cluster::CheckIsNoShortage(uint64_t id, const absl::Status& fault) {
  for (const int error : kShortages) {
    if (absl::StrContains(fault.ToString(), std::strerror(error)))
      world_.history.Problem(absl::StrCat("replica ", id, " takes a shortage for a fault: ", fault.ToString()));
  }
}

}  // namespace fulmar::simulation
