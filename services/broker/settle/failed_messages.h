#ifndef FULMAR_BROKER_FAILED_MESSAGES_H_
#define FULMAR_BROKER_FAILED_MESSAGES_H_

#include <string>

#include "absl/status/statusor.h"
#include "services/broker/api/group_calls.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/queue_locks.h"

namespace fulmar::broker {

// What members hand back because they could not consume it: a copy waits in the group's retry topic until its time has
// come, or lies in its dead-letter topic after the last attempt. The original counts as done when the member saves an
// offset behind it. So a crash between the two leaves a second copy, never none. Leader only.
class FailedMessages {
 public:
  FailedMessages(ShardContext& context, AutoCreate& definitions, const QueueLocks& locks)
      : context_(context), definitions_(definitions), locks_(locks) {}

  void SendBack(FailedMessage message, index::DoneStatus done);
  void SendBack(FailedCopy copy, index::DoneStatus done);

 private:
  struct Place {
    index::QueueId queue;
    index::QueueEntry entry;
    std::string topic;
  };
  // The message whose record lies there, in its topic or in the group's retry topic.
  absl::StatusOr<Place> Find(const FailedMessage& message);
  void Store(const Group& group, const FailedCopy& copy, index::DoneStatus done);

  ShardContext& context_;
  AutoCreate& definitions_;
  const QueueLocks& locks_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_FAILED_MESSAGES_H_
