#ifndef FULMAR_BROKER_QUEUE_WALK_H_
#define FULMAR_BROKER_QUEUE_WALK_H_

#include <cstdint>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/common/base/bytes.h"

namespace fulmar::broker {

// Offsets [from, to) of a queue.
struct QueueSpan {
  index::QueueId queue;
  int64_t from = 0, to = 0;
};

// Goes through the entries of some queues in steps, for work that must not hold the shard for long. Between two steps,
// messages and whole topics may go.
class QueueWalk {
 public:
  QueueWalk() = default;
  explicit QueueWalk(std::vector<QueueSpan> spans) : spans_(std::move(spans)) {}

  struct Step {
    index::QueueId queue;
    std::vector<index::QueueEntry> entries;  // may be none
  };
  bool done() const { return at_ == spans_.size(); }
  // Up to 1,024 entries of one queue.
  absl::StatusOr<Step> Next(ShardState& state);
  // No more than ReadMessages() should get: 256 messages or 4 MiB, of those whose record lies below `end`.
  // With `bytes`, it is less, but at least one message.
  absl::StatusOr<Step> NextToRead(ShardState& state, LogPosition end = {INT64_MAX}, int64_t bytes = INT64_MAX);

 private:
  absl::StatusOr<Step> Take(ShardState& state, size_t messages, uint64_t bytes, LogPosition end);

  std::vector<QueueSpan> spans_;
  size_t at_ = 0;
};

struct WalkedMessage {
  index::QueueEntry entry;
  absl::StatusOr<common::SharedBytes> record;  // errors: as ReadMessage()
};
// `done` runs in a later task of the shard, and gets them in the order of `step`.
void ReadMessages(ShardContext& context, const QueueWalk::Step& step,
                  absl::AnyInvocable<void(std::vector<WalkedMessage>) &&> done);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_WALK_H_
