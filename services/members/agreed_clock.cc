#include "services/members/agreed_clock.h"

#include <algorithm>
#include <vector>

namespace fulmar::members {

absl::Time AgreedClock::Corrected(absl::Time own) const {
  const int64_t latest_ms = latest_ms_.load(std::memory_order_relaxed);
  if (latest_ms == kNoLatest) return own;
  const absl::Duration steady = machine_.Steady();
  if (const absl::Time latest = absl::FromUnixMillis(latest_ms) + steady; own > latest + kTolerance) return latest;
  const int64_t earliest_ms = earliest_ms_.load(std::memory_order_relaxed);
  if (earliest_ms == kNoEarliest) return own;
  const absl::Time earliest = absl::FromUnixMillis(earliest_ms) + steady;
  // If this thread stood still between its two readings, the first one only seems to be behind.
  return own >= earliest - kTolerance || machine_.Now() >= earliest - kTolerance ? own : earliest;
}

absl::Duration AgreedClock::Error() const {
  const absl::Time own = machine_.Now();
  return own - Corrected(own);
}

void AgreedClock::Hear(uint64_t replica, absl::Time time) {
  absl::MutexLock lock(&mutex_);
  zeros_[replica] = time - machine_.Steady();
  FindBounds();
}

bool AgreedClock::Knows(uint64_t replica) const {
  absl::MutexLock lock(&mutex_);
  return zeros_.contains(replica);
}

void AgreedClock::KeepOnly(const std::set<uint64_t>& replicas) {
  absl::MutexLock lock(&mutex_);
  std::erase_if(zeros_, [&replicas](const auto& zero) { return !replicas.contains(zero.first); });
  FindBounds();
}

void AgreedClock::FindBounds() {
  std::vector<int64_t> sorted;
  sorted.reserve(zeros_.size());
  for (const auto& [replica, zero] : zeros_) sorted.push_back(absl::ToUnixMillis(zero));
  std::ranges::sort(sorted);
  const size_t middle = sorted.size() / 2;
  earliest_ms_ = middle == 0 ? kNoEarliest : sorted[middle - 1];
  latest_ms_ = sorted.empty() ? kNoLatest : sorted[middle];
}

}  // namespace fulmar::members
