#ifndef FULMAR_ADMIN_SURVEY_MERGE_H_
#define FULMAR_ADMIN_SURVEY_MERGE_H_

#include <vector>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/admin.pb.h"

namespace fulmar::admin {

// What one process answered, or why it did not.
struct SurveyAnswer {
  admin::v1::ServiceStatus asked;  // as others named it: role, endpoint, what it keeps, and its certificate
  absl::StatusOr<admin::v1::GetClusterStatusResponse> said;
};

// The status of a whole cluster from the answers of its processes, and of those that were asked in vain.
// A process may be there under several addresses: it counts once. A replica that is no member of its log any more
// counts only if it answers.
admin::v1::GetClusterStatusResponse MergeSurvey(const std::vector<SurveyAnswer>& answers);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_SURVEY_MERGE_H_
