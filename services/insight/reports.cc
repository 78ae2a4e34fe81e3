#include "services/insight/reports.h"

#include <utility>

namespace fulmar::insight {

void ReportCollector::Take(const std::string& shard, absl::StatusOr<v1::ShardReport> answer) {
  const absl::Status& status = answer.status();
  if (status.ok()) return reports_.answers.push_back(*std::move(answer));
  if (absl::IsNotFound(status)) return not_found_.Update(status);
  if (absl::IsInvalidArgument(status) || absl::IsFailedPrecondition(status) || absl::IsResourceExhausted(status))
    return error_.Update(status);
  v1::MissingShard& missing = *reports_.missing.Add();
  missing.set_shard(shard);
  missing.set_why(std::string(status.message()));
}

absl::StatusOr<Reports> ReportCollector::Finish() && {
  if (!error_.ok()) return error_;
  if (!not_found_.ok() && reports_.answers.empty() && reports_.missing.empty()) return not_found_;
  return std::move(reports_);
}

}  // namespace fulmar::insight
