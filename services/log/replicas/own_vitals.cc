#include "services/log/replicas/own_vitals.h"

#include <algorithm>
#include <utility>

namespace fulmar::log {
namespace {

// A faster disk is never called slow, whatever the others can do.
constexpr absl::Duration kSlowWrite = absl::Milliseconds(100);
// After a stall that all disks had, a leader whose disk stays stalled must soon look worse than the others again.
constexpr absl::Duration kLongestRemembered = absl::Seconds(5);
// A tick without a write says little about the disk, but a minute of them lets slow writes be forgotten.
constexpr int64_t kTickWithWrite = 30, kIdleTick = 1;
// Replicas that have lost the same gateways must not look different while they find them again, seconds apart.
constexpr absl::Duration kLongestUnreached = absl::Seconds(8);

}  // namespace

void OwnVitals::OnWriteEnd() {
  last_took_ = timer_->took();
  // It rises at once and falls slowly, so a disk with random delays does not look fast after one lucky write.
  slowest_ = std::min(std::max(*last_took_, (3 * slowest_ + *last_took_) / 4), kLongestRemembered);
}

bool OwnVitals::HadSlowWrite() const { return slowest_ >= kSlowWrite; }

void OwnVitals::Set(Symptom symptom, bool is_present) {
  switch (symptom) {
    case Symptom::kUnreached:
      is_unreached_ = is_present;
      break;
    case Symptom::kWrongClock:
      vitals_.wrong_clock = is_present;
      break;
  }
}

void OwnVitals::Tick(absl::Duration slow_from) {
  const absl::Duration under_way = timer_->UnderWay();
  const std::optional<absl::Duration> ended = std::exchange(last_took_, std::nullopt);
  vitals_.write_time = std::max(slowest_, under_way);

  // Two election timeouts of slow writes make the disk slow, and as many of fast ones make it well again.
  const int64_t enough = 2 * kTickWithWrite * options_.election_ticks;
  const bool is_slow = std::max(under_way, ended.value_or(under_way)) >= std::max(slow_from, kSlowWrite);
  const int64_t change = is_slow ? kTickWithWrite : ended.has_value() ? -kTickWithWrite : -kIdleTick;
  slowness_ = std::clamp<int64_t>(slowness_ + change, 0, enough);
  if (slowness_ == 0 || slowness_ == enough) vitals_.writes_slowly = slowness_ > 0;

  const absl::Duration step = is_unreached_ ? options_.tick_interval : -options_.tick_interval;
  vitals_.unreached = std::clamp(vitals_.unreached + step, absl::ZeroDuration(), kLongestUnreached);
}

}  // namespace fulmar::log
