#ifndef FULMAR_INSIGHT_HISTORY_H_
#define FULMAR_INSIGHT_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

inline constexpr absl::Duration kSamplePeriod = absl::Seconds(5);

// Rates and lag of one shard over the last hour and day: in total, and for up to `max_series` topics and groups.
// Memory: (720 + 288) * 16 bytes = 16 KB for each series. An idle topic or group needs none.
class History {
 public:
  struct Point {
    float in_rate = 0, done_rate = 0, lag = 0;
    void Add(const Point& other);
  };
  // Groups sort first, so they get a series before topics do.
  enum class Kind : uint8_t { kGroup, kTopic };
  using Key = std::pair<Kind, std::string>;
  struct Sample {
    Point total;
    std::map<Key, Point> active;  // everything else is 0
  };

  explicit History(size_t max_series) : max_series_(max_series) {}

  void Add(absl::Time now, const Sample& sample);
  v1::History Read(absl::Time now, const v1::GetHistoryRequest& request) const;

 private:
  // The sums of the points in each step of time.
  class Ring {
   public:
    Ring(absl::Duration step, absl::Duration span) : step_(step), slots_(static_cast<size_t>(span / step)) {}
    void Add(absl::Time time, const Point& point);
    Point SumAt(absl::Time time) const;
    absl::Duration step() const { return step_; }
    size_t size() const { return slots_.size(); }

   private:
    struct Slot {
      uint32_t number = 0;  // of its step, since 1970
      Point sum;
    };
    uint32_t NumberOf(absl::Time time) const { return static_cast<uint32_t>((time - absl::UnixEpoch()) / step_); }
    absl::Duration step_;
    std::vector<Slot> slots_;
  };
  struct Series {
    Ring hour{kSamplePeriod, absl::Hours(1)}, day{absl::Minutes(5), absl::Hours(24)};
    absl::Time unknown_until = absl::InfinitePast();
    absl::Time last_active;
    void Add(absl::Time time, const Point& point);
  };

  const Series* Find(const v1::GetHistoryRequest& request) const;

  const size_t max_series_;
  Series samples_;  // in_rate counts the samples of each step
  Series total_;
  std::map<Key, Series> series_;
  absl::Time last_loss_ =
      absl::InfinitePast();  // of points, for want of room. Since then, having no series means being idle
};

// The sum over shards. A point is known only if every shard knows it.
v1::History SumOfHistories(const std::vector<v1::ShardReport>& reports);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_HISTORY_H_
