#ifndef FULMAR_OFFSET_DEFINITIONS_TOPICS_H_
#define FULMAR_OFFSET_DEFINITIONS_TOPICS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/definitions/names.h"
#include "services/offset/definitions/refusals.h"
#include "services/offset/definitions/rounds.h"
#include "services/offset/shards/claimants.h"
#include "services/offset/shards/drain_keeper.h"
#include "services/offset/shards/placement.h"
#include "services/offset/shards/recovery.h"

namespace fulmar::offset {

// Creates, changes and reads topics, and moves them off a drained shard. DefinitionStore describes the calls.
//
// Owns:    nothing, because each change is a plan for Rounds.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
// Invariant: a change leaves a topic its id and its queues.
class Topics {
 public:
  using Definition = index::TopicDefinition;
  Topics(const Context& context, const Recovery& recovery, const Claimants& claimants, DrainKeeper& drains,
         Placement& placement, Rounds& rounds, const Names& names)
      : context_(context),
        recovery_(recovery),
        claimants_(claimants),
        drains_(drains),
        placement_(placement),
        rounds_(rounds),
        names_(names) {}

  void Ensure(Definition topic, Creation creation, index::Done<Definition> done);
  void Update(Definition topic, index::Done<Definition> done);
  void ReportHolder(index::HolderReport report, index::Done<Definition> done);
  void Drain(const std::string& shard, bool drain, index::DoneStatus done);
  void Get(const std::string& name, index::Done<Definition> done) const;
  void List(index::Done<std::vector<Definition>> done) const;

 private:
  index::DoneStatus ThenGet(std::string name, index::Done<Definition> done) const;
  PlanResult PlanNew(Definition topic, Creation creation, Round& round) const;
  PlanResult PlanUpdate(Definition topic, Round& round) const;
  PlanResult PlanReport(const index::HolderReport& report, Round& round);
  // Plans a record with a new version, unless `topic` is as it is `now`.
  PlanResult PlanChanged(const Definition& now, Definition topic, Round& round) const;
  uint32_t NewId(Round& round) const;
  // Lets these topics leave the drained shards, some at a time.
  void MoveOff(std::vector<std::string> names, index::DoneStatus done);

  const Context& context_;
  const Recovery& recovery_;
  const Claimants& claimants_;
  DrainKeeper& drains_;
  Placement& placement_;
  Rounds& rounds_;
  const Names& names_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_TOPICS_H_
