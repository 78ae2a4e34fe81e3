#include "services/insight/course.h"

#include <algorithm>

#include "services/insight/history.h"
#include "services/insight/stuck_causes.h"

namespace fulmar::insight {
namespace {

// Whatever stands still is named within this time.
constexpr absl::Duration kLongEnough = absl::Seconds(30);
constexpr int kStepsOfUsualWait = 3;  // of kSamplePeriod

int PointsIn(const v1::Course& course) {
  return std::min({course.seconds_ago_size(), course.lag_size(), course.finished_size()});
}

absl::Duration AgeOf(const v1::Course& course, int point) { return absl::Seconds(course.seconds_ago(point)); }

// The earliest point from which the group has finished messages without a long pause. A sum of shards shows that,
// where each of them may see pauses.
int StartOfWork(const v1::Course& course) {
  int start = 0;
  for (int point = 1; point < PointsIn(course) && point - start <= kStepsOfUsualWait + 1; ++point) {
    if (course.finished(point) > course.finished(point - 1)) start = point;
  }
  return start;
}

// The lag swings by what comes in some seconds, because consumers work in batches and report late.
double SwingSince(const v1::Course& course, int point) {
  const int64_t came = std::max<int64_t>(0, course.finished(point) + course.lag(0) - course.lag(point));
  return 1 + static_cast<double>(came) * absl::FDivDuration(kUsualWait / 2, AgeOf(course, point));
}

double GrowthSince(const v1::Course& course, int point) {
  return static_cast<double>(course.lag(0) - course.lag(point));
}

bool HasShrunkSince(const v1::Course& course, int point) {
  return AgeOf(course, point) >= 2 * kSamplePeriod && -GrowthSince(course, point) > SwingSince(course, point);
}

// What came before the lowest lag says nothing about a lag that has clearly grown since.
int StartOfTrend(const v1::Course& course) {
  const int start = StartOfWork(course);
  int lowest = 0;
  for (int point = 1; point <= start; ++point) {
    if (course.lag(point) < course.lag(lowest)) lowest = point;
  }
  return lowest > 0 && GrowthSince(course, lowest) > SwingSince(course, lowest) ? lowest : start;
}

// It takes longer to see that a lag does not change than that it grows.
Pace::Trend TrendOfLastingLag(const v1::Course& course, int point) {
  if (GrowthSince(course, point) > SwingSince(course, point)) return Pace::Trend::kGrows;
  return AgeOf(course, point) >= kLongEnough + kUsualWait ? Pace::Trend::kStays : Pace::Trend::kUnknown;
}

}  // namespace

void AddCourse(const v1::Course& one, v1::Course& sum) {
  if (PointsIn(sum) == 0) return sum.CopyFrom(one);
  const int points = std::min(PointsIn(one), PointsIn(sum));
  sum.mutable_seconds_ago()->Truncate(points);
  sum.mutable_lag()->Truncate(points);
  sum.mutable_finished()->Truncate(points);
  for (int point = 0; point < points; ++point) {
    sum.set_lag(point, sum.lag(point) + one.lag(point));
    sum.set_finished(point, sum.finished(point) + one.finished(point));
  }
}

Pace PaceOf(const v1::Course& course, absl::Duration wait) {
  Pace pace{.is_behind = wait > kUsualWait};
  const int start = StartOfTrend(course);
  if (start == 0) return pace;
  bool was_behind_throughout = true;
  for (int point = kStepsOfUsualWait + 1; point <= start && AgeOf(course, point - 1) < kLongEnough; ++point) {
    const bool was_behind = course.lag(point) > course.finished(point) - course.finished(point - kStepsOfUsualWait);
    pace.is_behind |= was_behind;
    was_behind_throughout &= was_behind;
  }
  // The counts miss one slow member among fast ones.
  const bool has_lasted = was_behind_throughout || wait > kLongEnough;
  int earlier = start;
  while (earlier > 0 && !HasShrunkSince(course, earlier)) --earlier;
  const int64_t least_growth = std::min(course.lag(0), course.lag(1)) - course.lag(start);
  pace.grows = earlier == 0 && start > 1 && static_cast<double>(least_growth) > SwingSince(course, start);
  if (AgeOf(course, start) < kLongEnough) return pace;
  if (earlier > 0) {
    pace.trend = Pace::Trend::kShrinks;
    pace.is_behind = wait > kUsualWait;  // Otherwise it has caught up, and its lag may be growing again.
  } else {
    if (has_lasted) pace.trend = TrendOfLastingLag(course, start);
    earlier = start;
  }
  pace.lag_before = course.lag(earlier);
  pace.seconds = course.seconds_ago(earlier);
  pace.done_rate = static_cast<double>(course.finished(earlier)) / pace.seconds;
  return pace;
}

}  // namespace fulmar::insight
