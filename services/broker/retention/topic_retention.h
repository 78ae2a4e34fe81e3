#ifndef FULMAR_BROKER_TOPIC_RETENTION_H_
#define FULMAR_BROKER_TOPIC_RETENTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/progress/topic_readers.h"
#include "services/broker/retention/awaited_messages.h"
#include "services/broker/retention/removals.h"
#include "services/broker/retention/retention_pause.h"
#include "services/broker/state/queue_bytes.h"

namespace fulmar::broker {

// What each topic keeps by its own limits (index::Retention), beside those of the broker. Looks at the topics that have
// some every retention_check_interval; one after the other and some thousand messages at a time, so that the shard is
// not held for long. Leader only.
class TopicRetention {
 public:
  TopicRetention(ShardContext& context, Consumers& consumers, const GroupMembers& members, ProgressFlusher& progress,
                 const TopicReaders& readers, Removals& removals, RetentionPause& pause)
      : context_(context),
        consumers_(consumers),
        members_(members),
        progress_(progress),
        readers_(readers),
        removals_(removals),
        pause_(pause) {}

  void Start();
  const GroupMembers& members() const { return members_; }

  // Whether the topic has limits of its own, or copies from a time when one had. If none has, segments go as a whole.
  bool HasOwnRules(const Topic& topic) const;
  // These go through the readers of the queue's topic in slices; with few, they answer at once. The queue must exist,
  // but may be gone by then. `done` does not come if this object ends before.
  // Finds from where on --keep-unconsumed keeps the messages, also against the topic's own limits.
  void FindUnconsumed(index::QueueId queue, Done<int64_t> done);
  // Finds from where on they stay whatever the broker's limits say.
  void FindKept(index::QueueId queue, Done<int64_t> done);
  // Finds what is awaited in all its queues. The topic is null if it is gone by then.
  void FindAwaited(const Topic& topic, absl::AnyInvocable<void(const Topic*, const AwaitedMessages&) &&> then);
  // From here on they are younger than their topic's own time; the end of the queue if the topic has none.
  absl::StatusOr<int64_t> YoungFrom(index::QueueId queue) const;
  // The same, but only for a topic whose time is longer than the broker's.
  absl::StatusOr<int64_t> KeptLongerFrom(index::QueueId queue) const;
  // As of the last check.
  bool SomeKeepLonger() const { return some_keep_longer_; }

  // The broker's limit of size has removed so many messages before their topic's time.
  void OnRemovedEarly(uint32_t topic_id, int64_t messages);
  uint64_t RemovedEarly(const Topic& topic) const;
  // Adds the rest of what `state` says about retention.
  static void Describe(ShardContext& context, const Topic& topic, TopicState& state);

 private:
  // Where the readers stand in the queues [from, to).
  struct Cursors {
    size_t from = 0;
    // The lowest offset in each queue that any reader has not consumed; empty if there is no reader.
    std::vector<int64_t> lowest;
    AwaitedMessages awaited;
  };
  // Works in slices. The topic is null if it is gone by then.
  void FindCursors(const Topic& topic, size_t from, size_t to,
                   absl::AnyInvocable<void(const Topic*, const Cursors&) &&> then);
  absl::StatusOr<int64_t> UnconsumedFrom(const Topic& topic, size_t queue, const Cursors& cursors) const;
  // Also from where on the server's limits spare the messages.
  absl::StatusOr<int64_t> KeptFrom(const Topic& topic, size_t queue, const Cursors& cursors) const;
  using FirstOffset = absl::StatusOr<int64_t> (TopicRetention::*)(const Topic&, size_t, const Cursors&) const;
  void FindInQueue(index::QueueId queue, FirstOffset first, Done<int64_t> done);

  void Check();
  // Runs `then` once it is known whether the offset service answers.
  void AskService(const std::string& topic, absl::AnyInvocable<void() &&> then);
  void CheckNext();
  void CheckTopic(const Topic* topic, const Cursors& cursors);
  // What has to go, of some thousand messages. True: there may be more.
  absl::StatusOr<bool> Find(const Topic& topic, const Cursors& cursors, Removals::Cuts& cuts);
  // 0: any.
  absl::Duration MaxAge(const Topic& topic, const Queue& queue) const;

  ShardContext& context_;
  Consumers& consumers_;
  const GroupMembers& members_;
  ProgressFlusher& progress_;
  const TopicReaders& readers_;
  Removals& removals_;
  RetentionPause& pause_;
  Lifetime life_{context_.env.shard};
  bool listing_ = false;  // `left_` is being filled
  bool some_keep_longer_ = false;
  bool is_cut_off_ = false;              // from the offset service, at the last check
  int64_t doubts_until_ms_ = INT64_MIN;  // that the shard knows all subscriptions
  std::vector<uint32_t> left_;           // topics to look at
  absl::btree_map<index::QueueId, QueueBytes> bytes_;
  absl::btree_map<uint32_t, uint64_t> removed_early_;  // by topic id
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TOPIC_RETENTION_H_
