#ifndef FULMAR_INSIGHT_SUMMARY_H_
#define FULMAR_INSIGHT_SUMMARY_H_

#include <vector>

#include "absl/time/time.h"
#include "services/admin/team.h"
#include "services/index/definitions.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// The figures of all shards, added up. Both lists are sorted by name.
struct Summary {
  google::protobuf::RepeatedPtrField<v1::TopicFigures> topics;
  google::protobuf::RepeatedPtrField<v1::GroupFigures> groups;
  std::vector<v1::OverdueTransaction> overdue;  // at most one of each shard
  v1::Totals totals;
  MissingShards missing;
};

// Takes the figures out of `reports`. While shards are missing, `definitions` say which topics they hold; without them,
// all topics count as incomplete.
Summary Summarize(Reports& reports, absl::Time now, const std::vector<index::TopicDefinition>* definitions = nullptr);
// The team's topics and groups, and their totals. Shards do not count delayed messages by topic, so these are left out.
Summary PartOf(const admin::Team& team, const Summary& whole);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_SUMMARY_H_
