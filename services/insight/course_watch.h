#ifndef FULMAR_INSIGHT_COURSE_WATCH_H_
#define FULMAR_INSIGHT_COURSE_WATCH_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "services/insight/reports.h"
#include "services/insight/snapshot.h"

namespace fulmar::insight {

// Keeps the course (see insight.proto) of each group's lag in each topic of one shard. Whatever holds a group up ends
// its course, so the lag that this leaves behind is never held against the consumers.
// Memory: about 300 bytes for each pair of group and topic that has had a lag within the last minute.
class CourseWatch {
 public:
  using IsHeldUp = absl::FunctionRef<bool(const Inspector::GroupRow&, const Inspector::Reading&)>;

  void Take(const Snapshot& snapshot, absl::Time now, IsHeldUp is_held_up);
  // Nothing: the group has had no lag in that time.
  std::optional<v1::Course> CourseOf(const std::string& group, const Inspector::Reading& reading, bool is_held_up,
                                     absl::Time now) const;

 private:
  static constexpr size_t kMostPoints = 13;
  struct Point {
    int64_t lag = 0;
    int64_t finished = 0;  // since the snapshot before
  };
  struct Track {
    std::vector<Point> points;  // the newest first; each belongs to the entry of `times_` with its index
    int64_t done = 0;           // this and the next: as in the last snapshot
    std::vector<std::pair<uint64_t, int64_t>> done_by_client;
  };

  // Negative: the group's progress was moved back.
  static int64_t FinishedSince(const Track& track, const Inspector::Reading& reading);

  absl::flat_hash_map<std::string, Track> tracks_;  // by group and topic
  std::deque<absl::Time> times_;                    // of the snapshots, the newest first
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_COURSE_WATCH_H_
