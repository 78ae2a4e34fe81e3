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
#include "services/broker/retention/removals.h"
#include "services/broker/retention/retention_pause.h"
#include "services/broker/state/queue_bytes.h"

namespace fulmar::broker {

// What each topic keeps by its own limits (index::Retention), beside those of the broker. Looks at the topics that have
// some every retention_check_interval; one after the other and some thousand messages at a time, so that the shard is
// not held for long. Leader only.
class TopicRetention {
 public:
  TopicRetention(ShardContext& context, Consumers& consumers, ProgressFlusher& progress, const TopicReaders& readers,
                 Removals& removals, RetentionPause& pause)
      : context_(context),
        consumers_(consumers),
        progress_(progress),
        readers_(readers),
        removals_(removals),
        pause_(pause) {}

  void Start();

  // Whether the topic has limits of its own, or copies from a time when one had. If none has, segments go as a whole.
  bool HasOwnRules(const Topic& topic) const;
  // Both go through the readers of the queue's topic in slices; with few, they answer at once. The queue must exist,
  // but may be gone by then. `done` does not come if this object ends before.
  // Finds from where on a group has not consumed the messages, and they are young enough to wait for it.
  void FindAwaited(index::QueueId queue, Done<int64_t> done);
  // Finds from where on they stay whatever the broker's limits say.
  void FindKept(index::QueueId queue, Done<int64_t> done);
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
  // The lowest offset in each queue that a reader has not consumed; empty if there is no reader.
  using Cursors = std::vector<int64_t>;
  // Those of the queues [from, to), in slices. The topic is null if it is gone by then.
  void FindCursors(const Topic& topic, size_t from, size_t to,
                   absl::AnyInvocable<void(const Topic*, const Cursors&) &&> then);
  // `first`: the cursor of this queue.
  absl::StatusOr<int64_t> AwaitedFrom(const Topic& topic, size_t queue, std::optional<int64_t> first) const;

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
