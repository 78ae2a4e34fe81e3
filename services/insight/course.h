#ifndef FULMAR_INSIGHT_COURSE_H_
#define FULMAR_INSIGHT_COURSE_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/insight/reports.h"

// Reads the pace of a group from the course of its lag (see insight.proto). Rates cannot tell it: they still show a
// hold-up that has just ended, and their difference is mostly noise.
namespace fulmar::insight {

// Adds the course on one more shard. The sum is as long as the shorter one.
void AddCourse(const v1::Course& one, v1::Course& sum);

struct Pace {
  // kUnknown: the group has not yet worked undisturbed for half a minute, or has not been behind for so long.
  // kStays: the lag has changed by less than it swings anyway, so it may be shrinking or growing slowly.
  enum class Trend : uint8_t { kUnknown, kShrinks, kStays, kGrows };

  // Messages have waited for longer than usual, now or lately. So a group at that limit does not cross it all the time.
  bool is_behind = false;
  bool grows = false;  // clearly, now and at the last sample
  Trend trend = Trend::kUnknown;
  // With a trend: the earlier point that shows it.
  int64_t lag_before = 0;
  double seconds = 0, done_rate = 0;
};

// `wait` is the age of the oldest message.
Pace PaceOf(const v1::Course& course, absl::Duration wait);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_COURSE_H_
