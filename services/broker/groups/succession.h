#ifndef FULMAR_BROKER_GROUPS_SUCCESSION_H_
#define FULMAR_BROKER_GROUPS_SUCCESSION_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace fulmar::broker {

// Whose place in a topic a client of a broadcast group has taken, and who has taken its own. Only BroadcastStarts
// changes it. Clients are named by the ids of their subscriptions.
//
// Clients that have ended together form a cohort, which has one place for each of them. A client counts as succeeded
// when all places of its cohort are taken. A client that is in doubt has taken no place yet, and gets no messages.
class Succession {
 public:
  // Whether a predecessor is silent, and may turn out to live.
  bool is_in_doubt() const { return is_in_doubt_; }
  bool is_succeeded() const { return cohort_ != 0 && places_left_ == 0; }
  // Whether its client is gone, nobody else reads the topic, and it was among the last who did.
  bool is_awaited() const { return was_among_last_ && !is_succeeded(); }

 private:
  friend class BroadcastStarts;

  void Begin(int64_t now_ms) { since_ms_ = now_ms; }
  // The client has asked again, so it was not gone after all.
  void LeaveCohort() { cohort_ = 0; }
  void Follow(std::vector<uint64_t> predecessors, bool is_in_doubt) {
    predecessors_ = std::move(predecessors);
    std::ranges::sort(predecessors_);
    is_in_doubt_ = is_in_doubt;
  }
  // Those of `gone` that are in no cohort form one. That cohort, or else that of the first, loses a place.
  static void TakePlace(const std::vector<Succession*>& gone, uint64_t successor) {
    const auto fresh = static_cast<size_t>(std::ranges::count(gone, uint64_t{0}, &Succession::cohort_));
    const uint64_t cohort = fresh > 0 ? 0 : gone.front()->cohort_;
    for (Succession* const one : gone) {
      if (one->cohort_ != cohort) continue;
      if (fresh > 0) {
        one->cohort_ = successor;
        one->places_left_ = fresh;
      }
      --one->places_left_;
    }
  }
  int64_t since_ms() const { return since_ms_; }
  const std::vector<uint64_t>& predecessors() const { return predecessors_; }

  int64_t since_ms_ = INT64_MIN;        // when the client began here
  std::vector<uint64_t> predecessors_;  // sorted
  bool is_in_doubt_ = false, was_among_last_ = false;
  uint64_t cohort_ = 0;  // named after its first successor
  size_t places_left_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUCCESSION_H_
