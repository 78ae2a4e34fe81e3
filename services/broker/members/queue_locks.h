#ifndef FULMAR_BROKER_QUEUE_LOCKS_H_
#define FULMAR_BROKER_QUEUE_LOCKS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "services/index/rows/keys.h"

namespace fulmar::broker {

// Which member of a group may work on a queue alone. Classic consumers that keep an order ask for a lock before they
// take a queue, repeat that every 20 s, and stop work on their own 30 s after the last success. A lock must outlast
// that: so nobody else gets the queue while its owner may still work. MemberQueues tells the next leader who the owners
// are. Times are milliseconds of the steady clock.
class QueueLocks {
 public:
  // True: the queue belongs to `client` for times::kLockMs from now on. False: another one has it.
  bool Lock(std::string_view group, index::QueueId queue, std::string_view client, int64_t now_ms);
  // Ignored when somebody else has the lock.
  void Unlock(std::string_view group, index::QueueId queue, std::string_view client);
  // The client has left the group, and said so: it works on nothing any more.
  void UnlockAll(std::string_view group, std::string_view client);
  // Forgets the locks whose time is over.
  void Expire(int64_t now_ms);
  // When the lock of the queue ends; 0: it has none.
  int64_t UntilMs(std::string_view group, index::QueueId queue) const;
  // Empty: it has no lock. Good until the next change.
  std::string_view OwnerOf(std::string_view group, index::QueueId queue) const;
  void Clear() { groups_.clear(); }

 private:
  struct Lease {
    std::string client;
    int64_t until_ms = 0;
  };
  using OfGroup = absl::btree_map<index::QueueId, Lease>;
  absl::btree_map<std::string, OfGroup> groups_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_LOCKS_H_
