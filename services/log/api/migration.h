#ifndef FULMAR_LOG_API_MIGRATION_H_
#define FULMAR_LOG_API_MIGRATION_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/format_version.h"
#include "services/common/base/status_fields.h"
#include "services/log/api/replicated_log.h"

// Nothing of an older log is rewritten, because replicas, buckets and backups share its bytes. Its leader appends the
// record of kOldestRunningFormat before it serves, and followers apply that record like any other.
namespace fulmar::log {

// Says whether a log that holds data of this format version may be led. Errors: FailedPrecondition, with the two ways.
inline absl::Status CheckMayRun(const LogOptions& options, uint32_t format_version) {
  if (format_version >= kOldestRunningFormat || options.may_migrate) return absl::OkStatus();
  const absl::Status refusal = absl::FailedPreconditionError(absl::StrCat(
      "the data has format version ", format_version, ", and this program runs only version ", kOldestRunningFormat,
      " and later. Either run version 0.4.0 on all servers and finalise with `fulmarctl cluster finalize`, which needs "
      "no pause, or stop all servers and start them with --migrate. If the other servers have gone one of these ways "
      "already, start only this one with --migrate"));
  return WithReason(refusal, Reason::kAwaitsMigration);
}

}  // namespace fulmar::log

#endif  // FULMAR_LOG_API_MIGRATION_H_
