#ifndef FULMAR_OFFSET_DEFINITIONS_SUBSCRIPTIONS_H_
#define FULMAR_OFFSET_DEFINITIONS_SUBSCRIPTIONS_H_

#include <optional>
#include <vector>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/definitions/rounds.h"
#include "services/offset/shards/claimants.h"

namespace fulmar::offset {

// Stores and lists subscriptions. DefinitionStore describes the calls.
//
// Owns:    nothing, because each change is a plan for Rounds.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
class Subscriptions {
 public:
  using Definition = index::SubscriptionDefinition;
  Subscriptions(const Context& context, const Claimants& claimants, Rounds& rounds)
      : context_(context), claimants_(claimants), rounds_(rounds) {}

  void Put(Definition wanted, index::Done<Definition> done);
  // Leaves out those of deleted topics and groups.
  void List(index::SubscriptionPage page, index::Done<std::vector<Definition>> done) const;

 private:
  PlanResult PlanPut(Definition wanted, DefinitionCounters& counters) const;
  // Returns what is kept of a subscription that is being deleted, if anything.
  std::optional<index::SubscriptionRemains> RemainsOf(const Definition& subscription,
                                                      const index::GroupDefinition& group,
                                                      const index::TopicDefinition& topic) const;

  const Context& context_;
  const Claimants& claimants_;
  Rounds& rounds_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_SUBSCRIPTIONS_H_
