#ifndef FULMAR_BROKER_PARTS_LOG_CHANGES_H_
#define FULMAR_BROKER_PARTS_LOG_CHANGES_H_

#include <string>

#include "services/broker/base/shard_context.h"
#include "services/broker/parts/adoption.h"
#include "services/broker/parts/rules.h"
#include "services/broker/parts/shard_phase.h"

namespace fulmar::broker {

// Tells the rules what an entry of the log has changed: new messages, definitions, and deletions or their reversal.
// Owns: the changes of the entry that is being applied. Borrows: everything given. Threads: the shard's.
// Invariant: no changes are left between two entries, so none outlives the state that it points into.
class LogChanges {
 public:
  LogChanges(ShardContext& context, const ShardPhase& phase, ShardRules& rules, Adoption& adoption)
      : context_(context), phase_(phase), rules_(rules), adoption_(adoption) {}

  // Calls `apply(changes)`, and tells the rules of these changes if it returns true.
  template <class Apply>
  void Follow(Apply apply) {
    FULMAR_CHECK(!is_following_, "an entry is applied while the rules hear of the one before it");
    is_following_ = true;
    if (apply(changes_)) TellRules();
    changes_.Clear();
    is_following_ = false;
  }

 private:
  void TellRules();
  void EndDeletedTopics();
  void EndDeletedGroup(const std::string& name);
  void EndSubscription(const index::SubscriptionId& id);
  void ResumeUndeleted();

  ShardContext& context_;
  const ShardPhase& phase_;
  ShardRules& rules_;
  Adoption& adoption_;
  Changes changes_;
  bool is_following_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_LOG_CHANGES_H_
