#ifndef FULMAR_BROKER_PARTS_REPORTS_H_
#define FULMAR_BROKER_PARTS_REPORTS_H_

#include <string>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/parts/rules.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/parts/waiting_calls.h"

namespace fulmar::broker {

// Answers what operators and metrics ask about topics, groups and the shard itself. Shard says what each call means.
// Owns: nothing; a long report carries its own state from slice to slice. Borrows: everything given.
// Threads: Status() is for the shard's, and any thread may call the others.
class Reports {
 public:
  Reports(ShardContext& context, const ShardPhase& phase, ShardRules& rules, WaitingCalls& calls)
      : context_(context), phase_(phase), rules_(rules), calls_(calls) {}

  void DescribeTopic(std::string name, Done<TopicState> done);
  void DescribeGroup(std::string name, Done<GroupState> done);
  void StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done);
  void CollectLag(Done<std::vector<GroupLag>> done);
  ShardStatus Status() const;

 private:
  void AnswerWithState(const Group& group, Done<GroupState> done);

  ShardContext& context_;
  const ShardPhase& phase_;
  ShardRules& rules_;
  WaitingCalls& calls_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_REPORTS_H_
