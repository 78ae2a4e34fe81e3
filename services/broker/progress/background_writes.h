#ifndef FULMAR_BROKER_GROUPS_BACKGROUND_WRITES_H_
#define FULMAR_BROKER_GROUPS_BACKGROUND_WRITES_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/api/shard.h"
#include "services/broker/groups/place_id.h"

namespace fulmar::broker {

// Progress that must be written although no client waits for it: after a reset, added queues, or a new leader of the
// offset service. That can be hundreds of thousands of queues, so each round of ProgressFlusher takes only a portion,
// oldest first, and acknowledgements never wait for more than that.
class BackgroundWrites {
 public:
  using QueueKey = std::pair<uint64_t, int32_t>;  // Subscription::id, queue
  // Two writes of ProgressFlusher, which take a few milliseconds each.
  static constexpr size_t kPortion = 512;

  void Add(QueueKey key, int64_t now_ms) { changes_.push_back({key, now_ms}); }
  void AddDeletions(std::vector<EndedPlace> places);
  // `done` is handed out by TakeWaiting() when all queues that were added until now have been taken.
  void AddWaiting(DoneStatus done) { waiting_.emplace_back(taken_ + changes_.size(), std::move(done)); }

  std::vector<QueueKey> TakeChanges();
  void TakeWaiting(std::vector<DoneStatus>& to);
  // Whole places, so perhaps somewhat more than a portion.
  std::vector<EndedPlace> TakeDeletions();
  // False: the place has none.
  bool TakeDeletionsOf(const PlaceId& place, std::vector<EndedPlace>& to);
  // Forgets everything, and returns all who wait.
  std::vector<DoneStatus> Clear(common::Executor& frees_memory);

  bool has_changes() const { return !changes_.empty() || !waiting_.empty(); }
  bool has_deletions() const { return !deletions_.empty(); }
  // When the oldest change came that has not been taken.
  int64_t since_ms() const { return changes_.empty() ? std::numeric_limits<int64_t>::max() : changes_.front().ms; }

 private:
  struct Change {
    QueueKey key;
    int64_t ms;
  };
  std::deque<Change> changes_;
  uint64_t taken_ = 0;
  std::deque<std::pair<uint64_t, DoneStatus>> waiting_;  // each until `taken_` has reached its number
  absl::btree_map<PlaceId, std::vector<EndedPlace::Queue>> deletions_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_BACKGROUND_WRITES_H_
