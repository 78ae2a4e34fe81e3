#ifndef FULMAR_TESTS_SIMULATION_FINDER_H_
#define FULMAR_TESTS_SIMULATION_FINDER_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "services/members/directory.h"
#include "tests/simulation/machine.h"

namespace fulmar::simulation {

// How one process finds the others. It is the real members::Directory, whose cards travel on the simulated network, in
// the rounds that ClusterMembers makes. Whatever the process sends goes to the machine that has the address by then.
// Borrows: world, machine and executor.
class Finder {
 public:
  Finder(World& world, Machine& machine, common::Executor& executor);
  void Start() { BeginRound(); }

  // The machine at the address that this process has for the replica. Null: there is none.
  Machine* ReplicaAt(uint64_t id) const;
  // For each address at which it calls the offset service, the replica that is there, or 0.
  std::vector<uint64_t> Offsets() const;
  bool AnnouncesTo(uint64_t registry) const;

  // Where it looks for the offset service.
  std::set<std::string> OffsetPlaces() const;
  // The same for the next process on this machine.
  static std::set<std::string> OffsetPlacesAfterRestart(const Machine& machine);

 private:
  void BeginRound();
  void Ask(const std::string& address, size_t asked);
  void Answer(const members::v1::Card& caller, index::Done<members::v1::Card> answer);
  void EndRound();
  void Store();
  void Apply();

  World& world_;
  Machine& machine_;
  common::Executor& executor_;
  const std::vector<std::string> listed_offsets_;
  members::Directory directory_;
  members::Answers answers_;
  std::string stored_;
  members::Addresses replicas_;
  std::set<std::string> offsets_, registries_;
  const std::shared_ptr<const bool> alive_ = std::make_shared<const bool>(true);
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_FINDER_H_
