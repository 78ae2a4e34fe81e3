#ifndef FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_
#define FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/time/time.h"
#include "services/broker/groups/group_start.h"

// What is known, and what is still open, about where a group starts in a topic. The rules are in group_start.h.
namespace fulmar::broker {

// The stored subscription for which a group's progress in one queue was made. Only StoredSubscriptions changes it.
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

// The queues in which a member that reads by offset may still choose where its group starts. MemberQueues offers the
// choice and takes it; StoredSubscriptions offers it for a member that has begun on another shard.
// A member that pops chooses with its first receive, in Delivery.
//
// The time for all choices is limited once one is made. The first receive ends them all.
class StartChoice {
 public:
  bool IsOpen(int32_t queue, int64_t now_ms) const { return open_.contains(queue) && now_ms < until_ms_; }
  // Whether such a member has asked for the group's place here.
  bool was_asked_by_offset() const { return was_asked_by_offset_; }

  // Any rule may say that the group starts where it is.
  void CloseAll() { open_.clear(); }

 private:
  friend class Delivery;
  friend class MemberQueues;
  friend class StoredSubscriptions;

  void NoteAskedByOffset() { was_asked_by_offset_ = true; }
  void Offer(int32_t queue) { open_.insert(queue); }
  // Returns whether the choice had been offered.
  bool Close(int32_t queue) { return open_.erase(queue) > 0; }
  void CloseAllBy(int64_t until_ms) { until_ms_ = std::min(until_ms_, until_ms); }

  absl::btree_set<int32_t> open_;
  int64_t until_ms_ = INT64_MAX;
  bool was_asked_by_offset_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUBSCRIPTION_START_H_
