#include "services/insight/history.h"

#include <limits>

namespace fulmar::insight {
namespace {

constexpr float kUnknown = std::numeric_limits<float>::quiet_NaN();

void AddShifted(const google::protobuf::RepeatedField<float>& values, int64_t shift,
                google::protobuf::RepeatedField<float>& sums) {
  for (int i = 0; i < sums.size(); ++i) {
    const int64_t at = i + shift;
    sums[i] += at >= 0 && at < values.size() ? values[static_cast<int>(at)] : kUnknown;
  }
}

}  // namespace

void History::Point::Add(const Point& other) {
  in_rate += other.in_rate;
  done_rate += other.done_rate;
  lag += other.lag;
}

void History::Ring::Add(absl::Time time, const Point& point) {
  const uint32_t number = NumberOf(time);
  Slot& slot = slots_[number % slots_.size()];
  if (slot.number != number) slot = {number, {}};
  slot.sum.Add(point);
}

History::Point History::Ring::SumAt(absl::Time time) const {
  const uint32_t number = NumberOf(time);
  const Slot& slot = slots_[number % slots_.size()];
  return slot.number == number ? slot.sum : Point();
}

void History::Series::Add(absl::Time time, const Point& point) {
  hour.Add(time, point);
  day.Add(time, point);
  last_active = time;
}

void History::Add(absl::Time now, const Sample& sample) {
  samples_.Add(now, {.in_rate = 1});
  total_.Add(now, sample.total);
  const auto is_idle = [now](const auto& entry) { return now - entry.second.last_active > absl::Hours(1); };
  if (series_.size() >= max_series_ && std::erase_if(series_, is_idle) > 0) last_loss_ = now;
  for (const auto& [key, point] : sample.active) {
    if (series_.size() >= max_series_ && !series_.contains(key)) {
      last_loss_ = now;
      continue;
    }
    const auto [entry, is_new] = series_.try_emplace(key);
    if (is_new) entry->second.unknown_until = last_loss_;
    entry->second.Add(now, point);
  }
}

const History::Series* History::Find(const v1::GetHistoryRequest& request) const {
  if (!request.has_topic() && !request.has_group()) return &total_;
  const auto found =
      series_.find(request.has_topic() ? Key(Kind::kTopic, request.topic()) : Key(Kind::kGroup, request.group()));
  return found == series_.end() ? nullptr : &found->second;
}

v1::History History::Read(absl::Time now, const v1::GetHistoryRequest& request) const {
  const auto ring = request.day() ? &Series::day : &Series::hour;
  const Ring& samples = samples_.*ring;
  const Series* const series = Find(request);
  const absl::Time unknown_until = series == nullptr ? last_loss_ : series->unknown_until;
  absl::Time time =
      absl::UnixEpoch() + absl::Floor(now - absl::UnixEpoch(), samples.step()) - samples.step() * (samples.size() - 1);

  v1::History history;
  history.set_first_second(absl::ToUnixSeconds(time));
  history.set_step_seconds(static_cast<int32_t>(absl::ToInt64Seconds(samples.step())));
  for (; time <= now; time += samples.step()) {
    const float count = samples.SumAt(time).in_rate;
    const float weight = count > 0 && time > unknown_until ? 1 / count : kUnknown;
    const Point sum = series == nullptr ? Point() : (series->*ring).SumAt(time);
    history.add_in_rate(sum.in_rate * weight);
    history.add_done_rate(sum.done_rate * weight);
    history.add_lag(sum.lag * weight);
  }
  return history;
}

v1::History SumOfHistories(const std::vector<v1::ShardReport>& reports) {
  v1::History sum;
  for (const v1::ShardReport& report : reports) {
    const v1::History& one = report.history();
    if (sum.step_seconds() == 0) {
      sum = one;
      continue;
    }
    const int64_t shift = (sum.first_second() - one.first_second()) / sum.step_seconds();
    AddShifted(one.in_rate(), shift, *sum.mutable_in_rate());
    AddShifted(one.done_rate(), shift, *sum.mutable_done_rate());
    AddShifted(one.lag(), shift, *sum.mutable_lag());
  }
  return sum;
}

}  // namespace fulmar::insight
