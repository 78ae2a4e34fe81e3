#ifndef FULMAR_BROKER_SETTLE_RETURNING_RETRIES_H_
#define FULMAR_BROKER_SETTLE_RETURNING_RETRIES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {

// Stores the retries of a deleted topic or subscription again when that comes back. They share their queue with the
// group's other retries, so they were skipped meanwhile. A note in the log says where that began (EarlyEnd::note).
// Crash: the note stays until all are stored, so the next leader repeats the work.
class ReturningRetries {
 public:
  ReturningRetries(ShardContext& context, Consumers& consumers, QueueChanges& changes)
      : context_(context), consumers_(consumers), changes_(changes) {}

  // Looks at all notes. Call it again whenever something has come back.
  void Start();
  // These subscriptions are new or have changed.
  void OnSubscriptions(const std::vector<index::SubscriptionId>& ids);

 private:
  struct Job {
    index::RetriesNote note;
    int64_t next = 0, end = 0;
  };
  void FindJob();
  // The group's progress in the queue of the note. Null: the group, its subscription or one of the topics is deleted.
  SubscribedQueue* QueueOf(const index::RetriesNote& note);
  void ReadNext();
  void Store(const index::QueueEntry& entry, std::string_view record);
  void GoOn(const absl::Status& last_step);

  ShardContext& context_;
  Consumers& consumers_;
  QueueChanges& changes_;
  std::string looked_to_;  // the last note; empty while nothing is under way
  std::optional<Job> job_;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_RETURNING_RETRIES_H_
