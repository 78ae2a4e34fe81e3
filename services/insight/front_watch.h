#ifndef FULMAR_INSIGHT_FRONT_WATCH_H_
#define FULMAR_INSIGHT_FRONT_WATCH_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "services/insight/snapshot.h"

namespace fulmar::insight {

// Compares the fronts (see insight.proto) of one snapshot with those of the last, and so learns how long each has not
// moved. Like the rates, this holds for every protocol and costs nothing for each message.
class FrontWatch {
 public:
  struct Stand {
    absl::Time since;  // never later than the truth, unless this leader has not seen it come
    bool was_seen_to_come = false;
  };

  void Take(const Snapshot& snapshot, absl::Time now);
  Stand StandOf(const std::string& group, const std::string& topic, const Inspector::Front& front,
                absl::Time now) const;

 private:
  struct Seen {
    int32_t queue = 0;
    int64_t offset = 0;
    std::optional<absl::Time> expires;
    Stand stand;
  };

  absl::flat_hash_map<std::string, Seen> seen_;  // by worker
  std::optional<absl::Time> taken_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_FRONT_WATCH_H_
