#ifndef FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_
#define FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_

#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "services/insight/findings.h"
#include "services/insight/summary.h"

// What keeps a cluster with healthy servers from being well: messages are refused, are lost, or wait for a person.
namespace fulmar::insight {

// Nothing if it is over: after ten minutes.
std::optional<v1::Finding> FindingOfLoss(const v1::Loss& loss, absl::Time now);

void AddParkedTransactions(const v1::GetClusterStatusResponse& status, Findings& problems);
// The groups that keep most beyond the retention, summed over the shards.
void AddOverdueBacklogs(const v1::GetClusterStatusResponse& status, Findings& problems);
// One finding for each kind of lasting refusal, however many processes have it.
std::vector<v1::Finding> FindingsOfRefusals(const v1::GetClusterStatusResponse& status, absl::Time now);
// The first few of these.
void AddRefusals(const v1::GetClusterStatusResponse& status, absl::Time now, Findings& problems);
// Full topics, overdue transactions, waiting dead letters, and one problem for each kind of loss in each topic.
void AddMessageProblems(const Summary& summary, absl::Time now, Findings& problems);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_MESSAGE_PROBLEMS_H_
