#ifndef FULMAR_INSIGHT_RANKING_H_
#define FULMAR_INSIGHT_RANKING_H_

#include "services/insight/summary.h"

// One page of a summary, filtered and sorted as the request says. Rows of equal rank are sorted by name.
namespace fulmar::insight {

v1::RankTopicsResponse TopicsPage(const Summary& summary, const v1::RankRequest& request);
v1::RankGroupsResponse GroupsPage(const Summary& summary, const v1::RankRequest& request);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_RANKING_H_
