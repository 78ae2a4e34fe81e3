#ifndef FULMAR_BROKER_SETTLE_DEAD_LETTER_STORE_H_
#define FULMAR_BROKER_SETTLE_DEAD_LETTER_STORE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "services/broker/base/shard_context.h"
#include "services/broker/send/sender.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

struct DeadLetter {
  std::string group;
  std::string topic;  // in which the group has failed it
  std::string record;
  // Where it lay, if that is on this shard.
  std::optional<index::QueueId> queue;
  int64_t offset = 0;
};

// The refusal while ShardContext::MayCopy() is false.
inline absl::Status CopiesArePaused() { return errors::HaNotAvailable("the shard is stopping, or changes its leader"); }

// The one way into a group's dead-letter topic, `letters`. When the letter is durable, it is counted and traced, and
// `done` runs. The caller ends the original only then, so a crash can leave a second letter but never none.
inline void StoreDeadLetter(ShardContext& context, Topic& letters, DeadLetter letter, DoneStatus done) {
  std::string record = std::move(letter.record);
  auto stored = [&context, id = letters.definition.topic_id, letter = std::move(letter),
                 done = std::move(done)](const absl::StatusOr<Sender::Placed>& placed) mutable {
    if (!placed.ok()) return std::move(done)(placed.status());
    // Metrics keep each name until its topic or group is deleted, and a client can name any topic.
    if (context.state.FindGroup(letter.group) != nullptr)
      context.observer().OnDeadLettered(context.state.FindTopic(letter.topic) == nullptr ? "" : letter.topic,
                                        letter.group);
    context.trace.Add(TraceKind::kStored, {id, placed->queue}, placed->offset, 0, "", "");
    if (letter.queue) context.trace.Add(TraceKind::kDeadLettered, *letter.queue, letter.offset, 0, letter.group, "");
    std::move(done)(absl::OkStatus());
  };
  Sender::Append(context, letters, std::move(record), log::Durability::kSync, std::move(stored));
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_DEAD_LETTER_STORE_H_
