#ifndef FULMAR_LOG_REPLICAS_CATCH_UP_PACE_H_
#define FULMAR_LOG_REPLICAS_CATCH_UP_PACE_H_

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/time/time.h"

namespace fulmar::log {

// Paces what a leader reads from its files for followers that lag. It may read as much as it appends meanwhile, and
// `bytes_per_second` more. So the gap closes at that rate under any load, and no faster.
class CatchUpPace {
 public:
  explicit CatchUpPace(int64_t bytes_per_second) : bytes_per_second_(static_cast<double>(bytes_per_second)) {}

  // How long to wait after a read of `bytes`. `appended` counts all bytes that the log has ever taken.
  absl::Duration PauseAfter(int64_t bytes, uint64_t appended, absl::Duration now) {
    const double gained =
        static_cast<double>(bytes) - static_cast<double>(appended - std::exchange(appended_, appended));
    next_read_ = std::max(next_read_ + absl::Seconds(gained / bytes_per_second_), now - kMostSaved);
    return std::max(next_read_ - now, absl::ZeroDuration());
  }

 private:
  // Reads and appends come in bursts, so some time that was not used may be used later.
  static constexpr absl::Duration kMostSaved = absl::Seconds(1);

  const double bytes_per_second_;
  uint64_t appended_ = 0;
  absl::Duration next_read_ = -absl::InfiniteDuration();
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_CATCH_UP_PACE_H_
