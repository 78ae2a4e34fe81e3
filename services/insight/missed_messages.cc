#include "services/insight/missed_messages.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

constexpr int kMostMissingSubscriptions = 10;

// It is only a note, because a filter that was widened on purpose may not want old messages.
constexpr Cause kFilterMissed{
    "filter_missed", v1::Finding::NOTE,
    "A filter of {group} takes messages of {topic} that were skipped too long before it came: {messages}.",
    "If the group needs them, run `fulmarctl group reset-offset {group} --topic {topic} --time {time}`. That also "
    "repeats what it has finished since then."};

// A reset to a time after the oldest waiting message would skip that.
absl::Time TimeOfResetFor(const v1::Reading& reading) {
  const absl::Time missed = v2edge::FromProto(reading.missed_since());
  return reading.backlog().has_oldest() ? std::min(missed, v2edge::FromProto(reading.backlog().oldest())) : missed;
}

}  // namespace

void AddMissedMessages(const Summary& summary, Findings& problems) {
  int left = kMostMissingSubscriptions;
  for (const v1::GroupFigures& group : summary.groups) {
    for (const v1::Reading& reading : group.readings()) {
      if (reading.missed() == 0) continue;
      v1::Finding finding = FindingOf(
          kFilterMissed, {{"group", group.name()},
                          {"topic", reading.topic()},
                          {"messages", absl::StrCat(reading.missed())},
                          {"time", absl::FormatTime("%FT%H:%M:%E3SZ", TimeOfResetFor(reading), absl::UTCTimeZone())}});
      finding.set_of_messages(true);
      problems.Add(std::move(finding));
      if (--left == 0) return;
    }
  }
}

}  // namespace fulmar::insight
