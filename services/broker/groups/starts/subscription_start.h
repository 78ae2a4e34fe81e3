#ifndef FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_
#define FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/time/time.h"
#include "services/broker/groups/starts/group_start.h"

// What is known, and what is still open, about where a group starts in a topic. The rules are in group_start.h.
namespace fulmar::broker {

// The stored subscription for which a group's progress in one queue was made. StoredSubscriptions changes it, and
// Consumers when a member chooses the start.
//
// The queue has offered the group every message that was stored since the start of its basis. The generation never
// goes back. A client of a broadcast group has no basis, nor has progress of earlier versions until it has met its
// subscription.
class QueueBasis {
 public:
  QueueBasis() = default;
  explicit QueueBasis(std::optional<Basis> basis) : basis_(basis) {}

  const std::optional<Basis>& get() const { return basis_; }

 private:
  friend class Consumers;
  friend class StoredSubscriptions;

  struct Followed {
    absl::Time offered_since;  // to this subscription, before the call
    bool has_changed = false;
  };
  // Takes over the subscription that counts now. The caller goes back if that starts before `offered_since`.
  Followed Follow(const Basis& stored, const Basis& if_unknown) {
    const Basis before = basis_.value_or(if_unknown);
    const absl::Time offered_since = before.generation < stored.generation
                                         ? std::max(before.start, index::TimeOfVersion(stored.generation))
                                         : before.start;
    const Basis now{std::max(before.generation, stored.generation), std::min(offered_since, stored.start)};
    return {offered_since, std::exchange(basis_, now) != now};
  }
  // The messages before `start` were skipped without being offered.
  void SkipTo(absl::Time start) {
    if (basis_) basis_->start = start;
  }

  std::optional<Basis> basis_;
};

// Whether receives wait until the offset service has said where the group starts. Only StoredSubscriptions changes it.
//
// The wait begins when the group gets its place or never, so nothing was delivered before it.
class StartWait {
 public:
  bool is_waiting() const { return is_waiting_; }

 private:
  friend class StoredSubscriptions;

  void Begin() { is_waiting_ = true; }
  // Returns whether receives were waiting.
  bool End() { return std::exchange(is_waiting_, false); }

  bool is_waiting_ = false;
};

// Whether a classic member has yet to say where its group starts. Only Consumers changes it (chosen_starts.cc).
//
// The choice opens when the group gets its place or never, and is made once, for all queues. Until then, nothing is
// delivered, and the subscription is not reported to the offset service.
class StartChoice {
 public:
  bool is_open() const { return opened_.has_value(); }
  absl::Time opened() const { return opened_.value_or(absl::InfinitePast()); }
  // Whether such a member has made the place.
  bool is_of_classic_client() const { return is_of_classic_client_; }

 private:
  friend class Consumers;

  std::optional<absl::Time> opened_;
  bool is_of_classic_client_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_
