#ifndef FULMAR_LOG_REPLICAS_PAST_BEGINS_H_
#define FULMAR_LOG_REPLICAS_PAST_BEGINS_H_

#include <algorithm>
#include <cstddef>
#include <deque>
#include <iterator>
#include <optional>

#include "services/common/base/ids.h"

namespace fulmar::log {

// The steps in which a leader has removed its oldest segments. A follower may remove them only when it has the copies
// of what was still needed there. One with a full disk cannot take all those copies at once, so it must take the same
// steps.
class PastBegins {
 public:
  struct Begin {
    LogPosition position;
    LogIndex since;  // the entries up to this one say again what was needed before `position`
  };

  void Add(Begin begin) {
    constexpr size_t kMostSteps = 4096;  // a terabyte in segments of the usual size
    if (steps_.size() == kMostSteps) steps_.pop_front();
    steps_.push_back(begin);
  }

  // The last step for which a follower with the entries up to `matched` has everything.
  std::optional<Begin> ReachedWith(LogIndex matched) const {
    const auto next = std::ranges::upper_bound(steps_, matched, {}, &Begin::since);
    return next == steps_.begin() ? std::nullopt : std::optional(*std::prev(next));
  }

 private:
  std::deque<Begin> steps_;  // oldest first
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_PAST_BEGINS_H_
