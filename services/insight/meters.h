#ifndef FULMAR_INSIGHT_METERS_H_
#define FULMAR_INSIGHT_METERS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "services/insight/history.h"
#include "services/insight/snapshot.h"

namespace fulmar::insight {

// Turns snapshots into rates. They come from how far queues and progress have moved, so they hold for every protocol
// and cost nothing for each message.
class Meters {
 public:
  // `now` is on the steady clock. Returns the rates since the previous snapshot, if there was one.
  std::optional<History::Sample> Take(const Snapshot& snapshot, absl::Duration now);

  // The mean of the last kWindow samples. Nothing before the second snapshot.
  std::optional<double> InRate(const std::string& topic) const { return MeanOf(topic); }
  std::optional<double> DoneRate(const std::string& group, const std::string& topic) const {
    return MeanOf(KeyOf(group, topic));
  }
  // Whether the rate cannot show yet what the group does: it is new, or has finished messages since the last snapshot.
  bool HasJustBegun(const std::string& group, const Inspector::Reading& reading) const;

 private:
  static constexpr size_t kWindow = 4;
  struct Meter {
    int64_t count = 0;
    uint64_t snapshot = 0;  // the last one that had it
    uint64_t first = 1;     // the snapshot from which its rates are known
    std::array<float, kWindow> rates = {};
  };

  static std::string KeyOf(const std::string& group, const std::string& topic) { return group + '\n' + topic; }
  // Returns the rate. A new meter begins at `start`.
  float Advance(const std::string& key, int64_t start, int64_t count);
  float AdvanceDone(const std::string& group, const Inspector::Reading& reading);
  void AddGroup(const Inspector::GroupRow& group, History::Sample& sample);
  std::optional<double> MeanOf(const std::string& key) const;

  absl::flat_hash_map<std::string, Meter> meters_;
  uint64_t snapshots_ = 0;
  absl::Duration last_time_, elapsed_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_METERS_H_
