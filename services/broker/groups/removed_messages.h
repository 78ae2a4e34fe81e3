#ifndef FULMAR_BROKER_GROUPS_REMOVED_MESSAGES_H_
#define FULMAR_BROKER_GROUPS_REMOVED_MESSAGES_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/consumers.h"
#include "services/index/balance.h"

// The log says where a queue begins, but not why. So for a reader that is found below that place, for example because
// its progress is older than a crash, the topic's settings decide what has become of the messages between.
namespace fulmar::broker {

// A compacted topic has no limit of messages or bytes, and the server's retention leaves it alone.
inline bool OnlyCompactionRemovesFrom(const Topic& topic) {
  const index::Retention& retention = topic.definition.retention;
  return retention.latest_of_key && retention.time == absl::ZeroDuration();
}

// Moves the reader up to where its queue begins. Returns how many messages it has lost to retention.
inline uint64_t PassRemovedMessages(SubscribedQueue& reader) {
  const bool compacted = OnlyCompactionRemovesFrom(*reader.subscription.topic);
  const int64_t passed = reader.progress.MoveUp(reader.queue.counters.min,
                                                compacted ? index::Outcome::kCompacted : index::Outcome::kRemoved);
  return compacted ? 0 : static_cast<uint64_t>(passed);
}

// Tells health and the metrics of messages that the retention has removed unread. Most broadcast clients that are gone
// never come back, so their loss is told only when they or a successor do (BroadcastStarts).
inline void ReportRemoved(ShardContext& context, const Subscription& reader, uint64_t messages) {
  if (messages == 0) return;
  if (CountsInBacklog(reader)) {
    context.observer().OnLost(reader.topic_name(), reader.group_name(), messages);
  } else if (reader.in_use()) {
    reader.succession->NoteRemoved(messages);
  }
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_REMOVED_MESSAGES_H_
