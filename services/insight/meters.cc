#include "services/insight/meters.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"

namespace fulmar::insight {

std::optional<History::Sample> Meters::Take(const Snapshot& snapshot, absl::Duration now) {
  const bool is_first = ++snapshots_ == 1;
  elapsed_ = std::max(now - std::exchange(last_time_, now), absl::Milliseconds(1));
  History::Sample sample;
  for (const Inspector::TopicRow& topic : snapshot.topics) {
    if (topic.end == 0) continue;
    const float rate = Advance(topic.name, is_first ? topic.end : 0, topic.end);
    if (rate == 0) continue;
    sample.active[{History::Kind::kTopic, topic.name}].in_rate = rate;
    sample.total.in_rate += rate;
  }
  for (const Inspector::GroupRow& group : snapshot.groups) {
    if (!broker::IsRedriveGroup(group.name)) AddGroup(group, sample);
  }
  absl::erase_if(meters_, [this](const auto& entry) { return entry.second.snapshot != snapshots_; });
  if (is_first) return std::nullopt;
  return sample;
}

void Meters::AddGroup(const Inspector::GroupRow& group, History::Sample& sample) {
  for (const Inspector::Reading& reading : group.readings) {
    const auto topic = meters_.find(reading.topic);
    const float in_rate = topic == meters_.end() ? 0 : topic->second.rates[snapshots_ % kWindow];
    const float done_rate = AdvanceDone(group.name, reading);
    const auto lag = static_cast<float>(reading.lag);
    if (in_rate == 0 && done_rate == 0 && lag == 0) continue;
    sample.active[{History::Kind::kGroup, group.name}].Add({in_rate, done_rate, lag});
    sample.active[{History::Kind::kTopic, reading.topic}].Add({0, done_rate, lag});
    sample.total.Add({0, done_rate, lag});
  }
}

// The client of a broadcast group that is furthest behind may be another one each time, usually one that has just
// paused. So each client has a meter, and the group takes over the whole of one.
float Meters::AdvanceDone(const std::string& group, const Inspector::Reading& reading) {
  const std::string key = KeyOf(group, reading.topic);
  if (reading.of_all.done.empty()) {
    meters_.try_emplace(key, Meter{.count = reading.done, .first = snapshots_});
    return Advance(key, reading.done, reading.done);
  }
  for (const auto& [client, done] : reading.of_all.done) Advance(absl::StrCat(key, "\n", client), done, done);
  const Meter of_last = meters_[absl::StrCat(key, "\n", reading.client)];
  meters_[key] = of_last;
  return static_cast<float>(MeanOf(key).value_or(0));
}

float Meters::Advance(const std::string& key, int64_t start, int64_t count) {
  Meter& meter = meters_.try_emplace(key, Meter{.count = start}).first->second;
  const int64_t moved = std::max<int64_t>(0, count - std::exchange(meter.count, count));  // a reset moves it back
  meter.snapshot = snapshots_;
  return meter.rates[snapshots_ % kWindow] =
             static_cast<float>(static_cast<double>(moved) / absl::ToDoubleSeconds(elapsed_));
}

std::optional<double> Meters::MeanOf(const std::string& key) const {
  if (snapshots_ < 2) return std::nullopt;
  const auto found = meters_.find(key);
  if (found == meters_.end()) return 0;
  const auto& rates = found->second.rates;
  return std::accumulate(rates.begin(), rates.end(), 0.0) /
         static_cast<double>(std::clamp<uint64_t>(snapshots_ - found->second.first, 1, kWindow));
}

bool Meters::HasJustBegun(const std::string& group, const Inspector::Reading& reading) const {
  const auto found = meters_.find(KeyOf(group, reading.topic));
  if (found == meters_.end() || found->second.first == snapshots_) return true;
  return reading.of_all.done.empty() && reading.done > found->second.count;
}

}  // namespace fulmar::insight
