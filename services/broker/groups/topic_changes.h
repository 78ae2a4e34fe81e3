#ifndef FULMAR_BROKER_GROUPS_TOPIC_CHANGES_H_
#define FULMAR_BROKER_GROUPS_TOPIC_CHANGES_H_

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "services/broker/base/lifetime.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

class Consumers;
class SubscribedQueue;
class Subscription;

// How soon changed progress must be written. kSoon: the next leader could not make the same change again.
enum class ProgressWrite : uint8_t { kSoon, kInBackground };

// Makes a change to all subscriptions of a topic in slices, yet nobody sees one without it: Consumers calls ApplyTo()
// before it gives a subscription to anybody. A topic with few of them is changed at once.
// Borrows: everything given. Threads: the shard's. Crash: as for any progress that is not written yet.
class TopicChanges {
 public:
  // Returns the queue whose progress it has changed, or null. It may run inside any look-up, so it must make none.
  using Change = absl::AnyInvocable<SubscribedQueue*(Subscription&)>;
  using Changed = absl::AnyInvocable<void(SubscribedQueue&, ProgressWrite)>;

  // Says which changes a subscription has had: all up to a number. A new one needs none of those so far.
  class Mark {
   public:
    explicit Mark(const TopicChanges& changes) : last_(changes.last_number_) {}

   private:
    friend class TopicChanges;
    uint64_t last_;
  };

  // `changed` is told of those queues, but never inside a look-up.
  TopicChanges(ShardContext& context, Consumers& consumers, Changed& changed)
      : context_(context), consumers_(consumers), changed_(changed) {}

  // For the subscriptions that the topic has now.
  void Add(uint32_t topic_id, ProgressWrite write, Change change);
  // Calls `then` when all changes that were added to the topic so far are made; at once if there are none.
  void WhenMade(uint32_t topic_id, absl::AnyInvocable<void() &&> then);
  // For progress that has changed inside a look-up in another way than by Add().
  void TellLater(const SubscribedQueue& queue, ProgressWrite write);
  bool IsUnderWay(uint32_t topic_id) const { return topics_.contains(topic_id); }
  bool empty() const { return topics_.empty(); }

  void ApplyTo(Subscription& subscription) {
    if (!topics_.empty()) ApplyMissing(subscription);
  }
  // Nothing more is changed or called.
  void Clear();

 private:
  struct Pending {
    uint64_t number;
    ProgressWrite write;
    Change change;
    std::vector<absl::AnyInvocable<void() &&>> waiting;
  };
  struct OfTopic {
    std::deque<Pending> pending;
    uint64_t walk_is_for = 0;  // the changes up to this number
    uint64_t walked_to = 0;    // Subscription::id
  };
  struct Untold {
    uint64_t subscription;
    int32_t queue;
    ProgressWrite write;
  };

  void ApplyMissing(Subscription& subscription);
  // One slice. True: the topic has no more changes.
  bool Walk(uint32_t topic_id);
  // False: the slice is over.
  bool TellChanged(const common::SliceBudget& budget);

  ShardContext& context_;
  Consumers& consumers_;
  Changed& changed_;
  std::map<uint32_t, OfTopic> topics_;  // its elements do not move when callbacks add others
  std::deque<Untold> untold_;
  bool will_tell_ = false;
  uint64_t last_number_ = 0;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_TOPIC_CHANGES_H_
