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
    // The snapshot before saw the same worker at another message. A change of reader or leader is no movement.
    bool has_moved = false;
    // A classic member was stuck, and has this front only because its message was skipped.
    bool follows_skip = false;
    // It has moved to a message that had waited for it, so it works through a backlog.
    bool has_queued = false;
  };

  void Take(const Snapshot& snapshot, absl::Time now);
  Stand StandOf(const std::string& group, const std::string& topic, const Inspector::Front& front,
                absl::Time now) const;
  // Whether a front has stood for long, and nothing shows that it merely waits for its turn at a member that is behind.
  bool HasStandingFront(const std::string& group, const Inspector::Reading& reading, absl::Time now) const;

 private:
  struct Seen {
    int32_t queue = 0;
    int64_t offset = 0;
    int64_t end = 0, end_before = 0;  // of a classic member's queue, about: in this snapshot and the one before
    int64_t fewest = 0;               // of the messages that its worker has had since this one became the front
    absl::Time joined;
    uint64_t first_receiver = 0;
    std::optional<absl::Time> expires;
    Stand stand;
    absl::Time time;            // of the snapshot
    int64_t put_aside = 0;      // grows with each message that leaves the group's lag unfinished
    bool may_be_stuck = false;  // a classic member is, or will be before the next snapshot
  };

  // Null: this worker is new, or only has the id of an earlier one.
  const Seen* LastOf(const std::string& group, const std::string& topic, const Inspector::Front& front) const;
  Seen See(const std::string& group, const std::string& topic, const Inspector::Front& front, int64_t put_aside,
           absl::Time now) const;

  absl::flat_hash_map<std::string, Seen> seen_;  // by worker
  std::optional<absl::Time> taken_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_FRONT_WATCH_H_
