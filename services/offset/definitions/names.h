#ifndef FULMAR_OFFSET_NAMES_H_
#define FULMAR_OFFSET_NAMES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/definitions/planned.h"
#include "services/offset/shards/claimants.h"
#include "services/offset/shards/placement.h"
#include "services/offset/shards/recovery.h"

namespace fulmar::offset {

// Decides which topic or group has a name (index/deleted.h).
//
//   in use ── Delete() ──► unconfirmed ── Settle() ──► confirmed ── Settle(), after its time ──► purged
//      ▲                                                   │
//      └──────────────────── Undelete() ───────────────────┘
//
// A name changes hands only when every shard has confirmed the deletion, or was given up. So no shard takes a message
// or an acknowledgement of the new owner for one of the old.
// This class only plans records, and its callers append them.
//
// Owns:    which deletions each shard has confirmed to this leader.
// Borrows: everything given. Threads: the shard executor.
// Invariant: nothing comes back while a shard has still to confirm its deletion.
class Names {
 public:
  using Ref = index::DeletedRef;
  Names(const Context& context, const Recovery& recovery, const Claimants& claimants, const Placement& placement)
      : context_(context), recovery_(recovery), claimants_(claimants), placement_(placement) {}

  void BeginLeadership() { logged_.clear(); }
  // `versions` are those of the unconfirmed deletions that the shard's log has.
  void OnLogged(const std::string& shard, const std::vector<uint64_t>& versions);

  // Nothing if no deletion reserves the name. Errors: ResourceExhausted, if a shard is away.
  PlanResult AwaitFree(Ref::Kind kind, const std::string& name) const;
  // TopicNotFound if a topic of this name was deleted. A client that still runs must not replace it.
  absl::Status CheckNoTopicWasDeleted(const std::string& name) const;
  Planned Delete(const index::TopicDefinition& topic, DefinitionCounters& counters) const;
  // Its retry topic goes with it, and comes back with it.
  Planned Delete(const index::GroupDefinition& group, DefinitionCounters& counters) const;
  // These two note in their request how far they have come. Errors: as those of DefinitionStore.
  PlanResult Undelete(index::Undeletion& request, DefinitionCounters& counters) const;
  PlanResult Purge(Ref& request, DefinitionCounters& counters) const;

  // At most `most` deletions for which Settle() has a record.
  std::vector<Ref> Due(size_t most) const;
  PlanResult Settle(const Ref& ref, DefinitionCounters& counters) const;

  // For a definition that a shard gives back, of either kind.
  template <class Definition>
  bool Lacks(const Definition& given) const;
  template <class Definition>
  PlanResult TakeBack(const Definition& given, DefinitionCounters& counters) const;

  // What can be brought back.
  std::vector<index::DeletedRow> List() const;
  // At most `most` of each kind: deletions that wait for an operator, and those that wait for a shard that is away.
  std::vector<index::DeletedRow> Stuck(size_t most) const;

 private:
  // Calls `use` with the definition, which must exist.
  template <class Use>
  auto With(const Ref& ref, Use use) const;
  template <class Definition>
  Definition AsDeleted(const Definition& definition, DefinitionCounters& counters) const;
  template <class Definition>
  PlanResult BringBack(const Definition& hidden, index::Undeletion& request, DefinitionCounters& counters) const;
  // Makes the rest of a topic or group ready to come back. Nothing: it is ready.
  PlanResult Prepare(index::TopicDefinition& topic, const Ref& ref, DefinitionCounters& counters) const;
  PlanResult Prepare(index::GroupDefinition& group, const Ref& ref, DefinitionCounters& counters) const;
  // Fills in the id. Errors: NotFound, FailedPrecondition.
  absl::Status Resolve(Ref& ref) const;
  bool IsKept(const Ref& ref) const;
  std::optional<Ref> RetriesOf(const Ref& group) const;
  bool IsOver(const Ref& ref) const;
  // Those of `shards` that must confirm a deletion.
  std::vector<std::string> InUse(std::vector<std::string> shards) const;
  std::vector<std::string> Awaited(const Ref& ref) const;
  PlanResult AwaitConfirmed(const Ref& ref) const;
  index::DeletedRow RowOf(const Ref& ref) const;

  const Context& context_;
  const Recovery& recovery_;
  const Claimants& claimants_;
  const Placement& placement_;
  std::map<std::string, std::set<uint64_t>> logged_;  // by shard, as it has last said to this leader
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_NAMES_H_
