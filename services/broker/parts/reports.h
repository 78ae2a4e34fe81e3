#ifndef FULMAR_BROKER_PARTS_REPORTS_H_
#define FULMAR_BROKER_PARTS_REPORTS_H_

#include <string>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/base/store_times.h"
#include "services/broker/parts/rules.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/parts/waiting_calls.h"

namespace fulmar::broker {

// Answers what operators and metrics ask about topics, groups and the shard itself. Shard says what each call means.
// Owns: the times that the metrics have last asked for; a long report carries its own state from slice to slice.
// Borrows: everything given.
// Threads: Status() is for the shard's, and any thread may call the others.
class Reports {
 public:
  Reports(ShardContext& context, const ShardPhase& phase, ShardRules& rules, WaitingCalls& calls)
      : context_(context), phase_(phase), rules_(rules), calls_(calls) {}

  void DescribeTopic(std::string name, Done<TopicState> done);
  void DescribeGroup(std::string name, Done<GroupState> done);
  void StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done);
  void CollectLag(Done<std::vector<GroupLag>> done);
  void CollectBacklogs(Done<Backlogs> done);
  ShardStatus Status() const;

 private:
  void AnswerWithState(const Group& group, Done<GroupState> done);
  // These run on the shard's thread. Without `times`, the lags have no age.
  void FindLags(StoreTimes* times, Done<std::vector<GroupLag>> done);
  void AddWhatWaitsInTopics(Backlogs backlogs, Done<Backlogs> done);

  ShardContext& context_;
  const ShardPhase& phase_;
  ShardRules& rules_;
  WaitingCalls& calls_;
  StoreTimes times_of_backlogs_{context_.state};  // so that a group that stands still costs no read of the index
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_REPORTS_H_
