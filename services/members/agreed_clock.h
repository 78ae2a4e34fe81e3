#ifndef FULMAR_MEMBERS_AGREED_CLOCK_H_
#define FULMAR_MEMBERS_AGREED_CLOCK_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <set>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/system/clock.h"

namespace fulmar::members {

// The time of a replica: that of its machine, unless most replicas of its log say otherwise. Then it is the median of
// their clocks. Of two that disagree, the earlier one counts, because being late deletes nothing.
//
// The other clocks are remembered by their distance from the steady one. So they go on when their replicas fall
// silent, and a jump of this machine's clock is outvoted before anybody has read it.
// Borrows: the machine's clock. Threads: any.
class AgreedClock final : public common::Clock {
 public:
  // Far more than the way of a card, and than machines with any kind of synchronisation differ.
  static constexpr absl::Duration kTolerance = absl::Seconds(5);

  explicit AgreedClock(const common::Clock& machine) : machine_(machine) {}

  absl::Time Now() const override { return Corrected(machine_.Now()); }
  absl::Duration Steady() const override { return machine_.Steady(); }
  // What others are told.
  absl::Time OfMachine() const { return machine_.Now(); }
  // How far the machine's clock is ahead of the agreed time, or behind it. Zero while it is within the tolerance.
  absl::Duration Error() const;

  // The machine of this replica has just shown this time.
  void Hear(uint64_t replica, absl::Time time);
  bool Knows(uint64_t replica) const;
  void KeepOnly(const std::set<uint64_t>& replicas);

 private:
  static constexpr int64_t kNoEarliest = INT64_MIN, kNoLatest = INT64_MAX;

  absl::Time Corrected(absl::Time own) const;
  void FindBounds() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const common::Clock& machine_;
  mutable absl::Mutex mutex_;
  // What the other clocks showed when the steady one was at zero.
  std::map<uint64_t, absl::Time> zeros_ ABSL_GUARDED_BY(mutex_);
  // Of these, in milliseconds. The machine's clock is the median while it lies between them.
  std::atomic<int64_t> earliest_ms_ = kNoEarliest, latest_ms_ = kNoLatest;
};

}  // namespace fulmar::members

#endif  // FULMAR_MEMBERS_AGREED_CLOCK_H_
