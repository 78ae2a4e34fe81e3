#ifndef FULMAR_BROKER_DEAD_LETTERS_H_
#define FULMAR_BROKER_DEAD_LETTERS_H_

#include <cstdint>
#include <deque>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Moves a message of which a group has no attempt left into the group's dead-letter topic, %DLQ%<group>: an ordinary topic of one queue,
// made when first needed. First the copy becomes durable, then the original counts as acknowledged; a crash between them leaves a
// second copy, never none. What has expired ends without a copy. The copy keeps id, tag, keys, properties and body, and says where it came from.
// In a broadcast group, each client that fails the message leaves a letter of its own.
class DeadLetters {
 public:
  DeadLetters(ShardContext& context, Consumers& consumers, AutoCreate& definitions, QueueChanges& changes)
      : context_(context), consumers_(consumers), definitions_(definitions), changes_(changes) {}

  enum class IfExpired { kEnd, kKeep };
  // The message, which must not be done, is out of everybody's reach from now on. `done` when it is moved; on an error it is tried
  // again later by itself. Asked twice, it is moved once and both are answered.
  void Move(SubscribedQueue& queue, int64_t offset, DoneStatus done, IfExpired if_expired = IfExpired::kEnd);
  bool Moving(const SubscribedQueue& queue, int64_t offset) const { return !moving_.empty() && moving_.contains(KeyOf(queue, offset)); }
  void Clear(const absl::Status& why);

 private:
  using Key = std::tuple<uint64_t, int32_t, int64_t>;  // subscription, queue, offset
  struct Moved {
    uint32_t hold = 0;
    int64_t visible_since_ms = 0;
    bool may_expire = true;
    std::vector<DoneStatus> waiting;
  };
  static Key KeyOf(const SubscribedQueue& queue, int64_t offset);
  SubscribedQueue* Find(const Key& key);
  void OnBody(const Key& key, absl::StatusOr<common::SharedBytes> body);
  // Hands the letter to Append() as soon as its group's topic of dead letters exists.
  void Store(const Key& key, const std::string& group, common::SharedBytes body);
  // One slice. True: none is left.
  bool StoreSomeWaiting();
  void Append(const Key& key, const common::SharedBytes& body, Topic& topic);
  enum class End { kMoved, kGone /* retention was faster */, kExpired, kFailed };
  void Finish(const Key& key, End end, const absl::Status& status);

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  QueueChanges& changes_;
  absl::btree_map<Key, Moved> moving_;
  // The letters that have waited for their topic to be made, and those that came after them. They go on in slices.
  struct Letter {
    Key key;
    common::SharedBytes body;
    uint32_t topic_id = 0;
  };
  std::deque<Letter> waiting_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DEAD_LETTERS_H_
