#ifndef FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_
#define FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/index/definitions.h"
#include "services/insight/findings.h"
#include "services/insight/summary.h"

// What keeps a cluster with healthy servers from being well: messages are refused, are lost, or wait for a person.
namespace fulmar::insight {

// Nothing if it is over: a refusal after a minute, a loss after ten.
std::optional<v1::Finding> FindingOfLoss(const v1::Loss& loss, absl::Time now);

void AddParkedTransactions(const v1::GetClusterStatusResponse& status, Findings& problems);
// What counts toward a topic's capacity.
struct TopicFill {
  int64_t unconsumed = 0;  // on its fullest shard
  int64_t unarchived = 0;  // on all shards together
};
std::map<std::string, TopicFill> FillsOf(const Summary& summary);
// Topics that refuse sends because they hold as many messages as they may.
void AddFullTopics(const std::vector<index::TopicDefinition>& topics, const std::map<std::string, TopicFill>& fills,
                   Findings& problems);
// Refusals, waiting dead letters, and one problem for each kind of loss in each topic.
void AddMessageProblems(const Summary& summary, absl::Time now, Findings& problems);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_
