#ifndef FULMAR_BROKER_RETENTION_AWAITED_MESSAGES_H_
#define FULMAR_BROKER_RETENTION_AWAITED_MESSAGES_H_

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/subscription.h"
#include "services/broker/members/group_members.h"

// A message is *awaited* while somebody waits for it, and the server's limits of time and size remove no such message.
// A queue loses messages only at its begin, so everything after its first awaited message stays too.
//
// Threads: the shard's. Leader only.
namespace fulmar::broker {

// Whether only `fulmarctl receive` has used the reader's subscription, and has acknowledged nothing.
bool IsLook(const ShardContext& context, const Subscription& reader);
// Whether the reader's unfinished messages are awaited. Those of a look or of an absent broadcast client are not.
bool Awaits(const ShardContext& context, const Subscription& reader);
// The lowest offset that such a reader may still get. Channels without a subscriber do not count, but what was skipped
// for a filter that has ended within the last day does.
int64_t FirstAwaitedBy(const ShardContext& context, const Subscription& reader, size_t queue);
// Whether its messages there wait for a filter or a subscriber that is gone. Setting the filters ends that wait.
bool AwaitsAbsentConsumer(const ShardContext& context, const Subscription& reader, size_t queue);

// The group whose dead letters or retries the topic has, or nothing. These are awaited before they have a reader.
std::string_view OwnerOf(const Topic& topic);
// Whether the reader's progress says which of them still wait.
bool ReadsForOwner(const Subscription& reader);

// For how long the topic's messages can be awaited. Without a setting of the user, it is infinite.
absl::Duration LongestWait(const ShardContext& context, const Topic& topic);

// Finds the first awaited message in the queues [from, to) of one topic.
class AwaitedMessages {
 public:
  AwaitedMessages(const Topic& topic, size_t from, size_t to);

  // Each reader of the topic must be added.
  void Add(const ShardContext& context, const Subscription& reader);
  // Connected consumers in the mode BROADCASTING have no subscription, but wait for what they have not pulled.
  void AddBroadcasters(const GroupMembers& members, const Topic& topic);
  // Whether a reader of this queue has gone back, or is new, since this object was made. Then all is awaited there.
  bool IsOutdated(const Topic& topic, size_t queue) const;

  // Returns the end of the queue if nothing is awaited there. It also stores the result in Queue::unawaited_below.
  // Errors: those of the index.
  absl::StatusOr<int64_t> FirstIn(ShardContext& context, const Topic& topic, size_t queue) const;

 private:
  size_t from_;
  std::vector<int64_t> cursors_;
  std::vector<uint64_t> rewinds_;
  bool has_owner_ = false;  // One of the readers stands for the topic's owner.
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_AWAITED_MESSAGES_H_
