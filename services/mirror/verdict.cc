#include "services/mirror/verdict.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::mirror {

absl::Status Verdict::Judge(const Report& report) {
  if (report.Complete() < asked_)
    return absl::DeadlineExceededError(
        absl::StrCat("the mirror has not caught up; it is ", report.Sum(&TopicProgress::behind), " messages behind"));
  if (!report.Health().ok()) return absl::DeadlineExceededError(report.Health().message());
  if (options_.final) FULMAR_RETURN_IF_ERROR(CheckQuiet(report));
  FULMAR_RETURN_IF_ERROR(CheckLoss(report));
  return options_.final ? absl::OkStatus() : CheckRepeats(report);
}

int64_t Verdict::SumOfGroups(const Report& report, int64_t GroupProgress::*count) const {
  int64_t sum = 0;
  for (const auto& [name, topic] : report.topics) {
    for (const auto& [group, progress] : topic.progress.groups)
      sum += options_.group.empty() || group == options_.group ? progress.*count : 0;
  }
  return sum;
}

absl::Status Verdict::CheckRepeats(const Report& report) const {
  const int64_t repeats = SumOfGroups(report, &GroupProgress::repeats);
  if (repeats <= options_.accepted_repeats) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("Fulmar would deliver ", repeats,
                   " messages again, and the status says why; to go on with that, add --accept-repeats ", repeats));
}

absl::Status Verdict::CheckLoss(const Report& report) const {
  int64_t lost = SumOfGroups(report, &GroupProgress::ahead);
  bool is_known = options_.group.empty();
  for (const auto& [name, topic] : report.topics) {
    const TopicProgress& progress = topic.progress;
    if (!options_.group.empty() && !progress.left_out.contains(options_.group) &&
        name != absl::StrCat(kRetryPrefix, options_.group))
      continue;
    is_known = true;
    lost += progress.missed + progress.unreadable;
    for (const auto& [group, messages] : progress.left_out)
      lost += options_.group.empty() || group == options_.group ? messages : 0;
  }
  if (!is_known)
    return absl::FailedPreconditionError(
        absl::StrCat("group '", options_.group, "' has no position in a topic that is copied"));
  for (const LeftoverKind& kind : kLeftoverKinds) lost += options_.final && kind.lasts ? report.CountOf(kind) : 0;
  if (lost <= options_.accepted_loss) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "Fulmar lacks ", lost, " messages, which the status names; to go on without them, add --accept-loss ", lost));
}

// One count is not enough: a message that has just become due is neither counted nor in its queue for a moment.
absl::Status Verdict::CheckQuiet(const Report& report) {
  if (!report.count_problem.ok()) return absl::DeadlineExceededError(report.count_problem.message());
  absl::Status counting = absl::DeadlineExceededError("the mirror is still counting what only RocketMQ has");
  if (report.counted < asked_) return counting;
  std::string busy;
  if (first_ && copied_ != report.Sum(&TopicProgress::copied)) busy = "new messages still arrive";
  for (const LeftoverKind& kind : kLeftoverKinds) {
    if (!kind.lasts && report.CountOf(kind) > 0)
      absl::StrAppend(&busy, busy.empty() ? "" : "; ", report.CountOf(kind), " ", kind.text);
  }
  if (!busy.empty()) {
    first_ = second_ = std::nullopt;
    return absl::FailedPreconditionError(absl::StrCat("RocketMQ must keep running: ", busy));
  }
  if (!first_) first_ = report.written;
  copied_ = report.Sum(&TopicProgress::copied);
  if (!second_ && report.counted > *first_) second_ = report.written;
  return second_ && report.Complete() >= *second_ ? absl::OkStatus() : counting;
}

}  // namespace fulmar::mirror
