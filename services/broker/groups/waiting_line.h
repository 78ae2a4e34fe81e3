#ifndef FULMAR_BROKER_GROUPS_WAITING_LINE_H_
#define FULMAR_BROKER_GROUPS_WAITING_LINE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"

namespace fulmar::broker {

class Subscription;

// The parked receives of a group in one topic, in the order in which they are served. Only Delivery changes it.
//
// - A receive is in the line while it has taken no message, and at most once.
// - While its member holds all that it may, it waits *aside* instead, and no pass looks at it.
// - The subscription is in the shard's index of lines exactly while a receive is in the line or aside.
// - At most one pass over the line is posted, and at most one timer runs for it.
class WaitingLine {
 public:
  // The key is the topic's id and the subscription's, so that a send finds those that it must wake.
  using Index = absl::btree_map<std::pair<uint32_t, uint64_t>, Subscription*>;
  WaitingLine(Subscription& of, Index& index) : of_(of), index_(index) {}

  // Whether no receive waits, not even aside.
  bool empty() const { return receives_.empty() && !has_aside(); }
  bool has_aside() const { return !aside_.empty(); }
  // It does not count those that are aside.
  size_t size() const { return receives_.size(); }

 private:
  friend class Delivery;

  uint64_t operator[](size_t at) const { return receives_[at]; }
  void AddLast(uint64_t receive);
  // For a receive that comes back with nothing, and keeps its place.
  void AddFirst(uint64_t receive);
  // Does nothing if the receive is neither in the line nor aside.
  void Remove(uint64_t receive);
  void RemoveAt(size_t at);
  void SetAside(uint64_t receive, uint64_t client);
  bool IsAside(uint64_t receive) const { return aside_.contains(receive); }
  // These put receives that are aside at the end of the line.
  void BringBack(uint64_t client);
  void BringAllBack();

  // Returns whether the caller has to post a pass.
  bool AskForPass() { return !std::exchange(has_pass_, true); }
  void BeginPass() { has_pass_ = false; }
  // Returns whether the caller has to start a timer.
  bool AskForTimer() { return !std::exchange(has_timer_, true); }
  void EndTimer() { has_timer_ = false; }
  // Each receive begins with another queue, so that none is left behind.
  size_t NextFirstQueue(size_t queues) { return rotation_++ % queues; }

  void UpdateIndex();

  Subscription& of_;
  Index& index_;
  std::deque<uint64_t> receives_;
  absl::btree_map<uint64_t, uint64_t> aside_;                       // the client of each receive
  absl::btree_set<std::pair<uint64_t, uint64_t>> aside_by_client_;  // the same, the other way round
  size_t rotation_ = 0;
  bool has_pass_ = false, has_timer_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_WAITING_LINE_H_
