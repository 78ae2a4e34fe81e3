#include "services/insight/course_watch.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace fulmar::insight {
namespace {

std::string KeyOfTrack(const std::string& group, const Inspector::Reading& reading) {
  return absl::StrCat(group, "\n", reading.topic);
}

void AddPoint(absl::Duration ago, int64_t lag, int64_t finished, v1::Course& course) {
  course.add_seconds_ago(static_cast<float>(absl::ToDoubleSeconds(ago)));
  course.add_lag(lag);
  course.add_finished(finished);
}

}  // namespace

int64_t CourseWatch::FinishedSince(const Track& track, const Inspector::Reading& reading) {
  if (reading.of_all.done.empty()) return reading.done - track.done;
  const auto last = std::ranges::find(track.done_by_client, reading.client, &std::pair<uint64_t, int64_t>::first);
  return last == track.done_by_client.end() ? 0 : reading.done - last->second;
}

void CourseWatch::Take(const Snapshot& snapshot, absl::Time now, IsHeldUp is_held_up) {
  absl::flat_hash_map<std::string, Track> tracks;
  for (const Inspector::GroupRow& group : snapshot.groups) {
    for (const Inspector::Reading& reading : group.readings) {
      std::string key = KeyOfTrack(group.name, reading);
      const auto last = tracks_.find(key);
      if (last == tracks_.end() && reading.lag == 0) continue;
      const int64_t finished = last == tracks_.end() ? 0 : FinishedSince(last->second, reading);
      std::vector<Point> points =
          last == tracks_.end() ? std::vector<Point>(times_.size()) : std::move(last->second.points);
      if (finished < 0 || is_held_up(group, reading)) points.clear();
      points.insert(points.begin(), {.lag = reading.lag, .finished = finished});
      points.resize(std::min(points.size(), kMostPoints));
      if (points.size() == kMostPoints && std::ranges::all_of(points, [](Point one) { return one.lag == 0; })) continue;
      tracks[std::move(key)] = {std::move(points), reading.done, reading.of_all.done};
    }
  }
  tracks_ = std::move(tracks);
  times_.push_front(now);
  times_.resize(std::min(times_.size(), kMostPoints));
}

std::optional<v1::Course> CourseWatch::CourseOf(const std::string& group, const Inspector::Reading& reading,
                                                bool is_held_up, absl::Time now) const {
  const auto found = tracks_.find(KeyOfTrack(group, reading));
  if (found == tracks_.end() && times_.size() == kMostPoints) return std::nullopt;
  v1::Course course;
  AddPoint(absl::ZeroDuration(), reading.lag, 0, course);
  if (found == tracks_.end()) {
    for (const absl::Time time : times_) AddPoint(now - time, 0, 0, course);
    return course;
  }
  const Track& track = found->second;
  int64_t finished = FinishedSince(track, reading);
  if (finished < 0 || is_held_up) return course;
  for (size_t point = 0; point < track.points.size(); ++point) {
    AddPoint(now - times_[point], track.points[point].lag, finished, course);
    finished += track.points[point].finished;
  }
  return course;
}

}  // namespace fulmar::insight
