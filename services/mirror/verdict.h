#ifndef FULMAR_MIRROR_VERDICT_H_
#define FULMAR_MIRROR_VERDICT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/mirror/commands.h"
#include "services/mirror/report.h"

namespace fulmar::mirror {

// Decides from a mirror's reports whether clients may be switched, or with `final`, whether RocketMQ may be turned off.
class Verdict {
 public:
  Verdict(StatusOptions options, absl::Time asked) : options_(std::move(options)), asked_(asked) {}

  // Takes the next report. Errors: DeadlineExceeded (too early to say), FailedPrecondition (no).
  absl::Status Judge(const Report& report);

 private:
  absl::Status CheckLoss(const Report& report) const;
  absl::Status CheckRepeats(const Report& report) const;
  int64_t SumOfGroups(const Report& report, int64_t GroupProgress::*count) const;
  absl::Status CheckQuiet(const Report& report);

  const StatusOptions options_;
  const absl::Time asked_;
  // Two counts in a row that found nothing waiting, and what was copied at the first.
  std::optional<absl::Time> first_, second_;
  int64_t copied_ = 0;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_VERDICT_H_
