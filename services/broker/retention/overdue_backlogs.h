#ifndef FULMAR_BROKER_RETENTION_OVERDUE_BACKLOGS_H_
#define FULMAR_BROKER_RETENTION_OVERDUE_BACKLOGS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "services/broker/api/overdue_backlog.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/retention/awaited_messages.h"
#include "services/broker/retention/topic_retention.h"
#include "services/broker/state/queue_bytes.h"

namespace fulmar::broker {

// Finds the awaited messages that are *overdue*: beyond the server's limit of time or size. It tells the retention
// whether segments can go as they are, the status which groups keep such messages, and the sends which topics give way
// when the disk runs short (ShardContext::disk_claims).
//
// Cost: a look reads one index entry for each queue with a backlog. The entries of a queue with overdue messages are
// read once more, to learn their sizes. Threads: the shard's, in slices. Leader only.
class OverdueBacklogs {
 public:
  OverdueBacklogs(ShardContext& context, Consumers& consumers, TopicRetention& topics)
      : context_(context), consumers_(consumers), topics_(topics) {}
  ~OverdueBacklogs() { context_.disk_claims = {}; }
  OverdueBacklogs(const OverdueBacklogs&) = delete;
  OverdueBacklogs& operator=(const OverdueBacklogs&) = delete;

  // The ends of the segments that are beyond the server's limits.
  struct Limits {
    LogPosition too_old, too_much;
  };
  // Only one look runs at a time.
  void Look(Limits limits, absl::AnyInvocable<void() &&> done);

  // The rest says what the last look has found.
  bool awaits_doomed() const { return last_.awaits_doomed; }
  // Topics with --keep-unconsumed do not count, because their backlog ends by itself.
  uint64_t bytes() const { return last_.bytes; }
  // At most a hundred, the largest first.
  const std::vector<OverdueBacklog>& largest() const { return last_.largest; }

 private:
  // The overdue messages of one queue.
  struct Span {
    size_t queue = 0;
    int64_t from = 0, to = 0;
  };
  struct OfTopic {
    uint32_t id = 0;
    OverdueBacklog largest;
  };
  struct Found {
    bool awaits_doomed = false;
    uint64_t bytes = 0;
    std::vector<OverdueBacklog> largest;
    std::vector<OfTopic> topics;  // Topics of dead letters and retries take no sends, and are left out.
    std::string deleted;          // The name of the deleted topic with the most messages.
    int64_t deleted_messages = 0;
    absl::btree_map<index::QueueId, QueueBytes> sizes;
  };

  void LookAtNext();
  void GoOn(const absl::Status& last);
  void LookAtQueues(uint32_t topic_id, AwaitedMessages awaited);
  absl::Status LookAtQueue(const Topic& topic, size_t number, const AwaitedMessages& awaited);
  void CountSizes(uint32_t topic_id);
  void LookAtReaders(const Topic& topic);
  OverdueBacklog MeasureOf(const Subscription& reader);
  // Measures the topic's overdue messages from the `first` offset in each queue.
  OverdueBacklog Measure(const Topic& topic, std::string_view group, absl::FunctionRef<int64_t(const Span&)> first);
  void Note(OverdueBacklog backlog, OfTopic& of_topic);
  void End();
  DiskClaims Claims() const;

  ShardContext& context_;
  Consumers& consumers_;
  TopicRetention& topics_;
  LogPosition doomed_;
  // The limit of size has reached up to here. It still counts for the copies when their old segments have gone.
  LogPosition too_much_;
  std::string last_topic_;   // The look has come up to this name.
  std::vector<Span> spans_;  // These are of that topic.
  Found now_, last_;
  absl::AnyInvocable<void() &&> done_;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_OVERDUE_BACKLOGS_H_
