#include "services/broker/retention/queue_walk.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "services/broker/base/message_bodies.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

absl::StatusOr<QueueWalk::Step> QueueWalk::Next(ShardState& state) {
  return Take(state, 1024, UINT64_MAX, {INT64_MAX});
}

absl::StatusOr<QueueWalk::Step> QueueWalk::NextToRead(ShardState& state, LogPosition end, int64_t bytes) {
  return Take(state, 256, static_cast<uint64_t>(std::min<int64_t>(bytes, 4 << 20)), end);
}

absl::StatusOr<QueueWalk::Step> QueueWalk::Take(ShardState& state, size_t messages, uint64_t bytes, LogPosition end) {
  QueueSpan& span = spans_[at_];
  Step step{.queue = span.queue};
  std::vector<index::QueueEntry> entries;
  if (const Queue* const queue = state.FindQueue(span.queue); queue != nullptr) {
    const int64_t from = queue->oldest_records.NextBelow(std::max(span.from, queue->counters.min), end);
    FULMAR_ASSIGN_OR_RETURN(entries, state.index().Read(span.queue, std::min(from, span.to), span.to, messages));
  }
  for (const index::QueueEntry& entry : entries) {
    span.from = entry.offset + 1;
    if (entry.record() >= end) continue;
    step.entries.push_back(entry);
    if (entry.length >= bytes) break;
    bytes -= entry.length;
  }
  if (entries.empty() || span.from >= span.to) ++at_;
  return step;
}

void ReadMessages(ShardContext& context, const QueueWalk::Step& step,
                  absl::AnyInvocable<void(std::vector<WalkedMessage>) &&> done) {
  struct Reads {
    std::vector<WalkedMessage> messages;
    size_t open = 1;
    absl::AnyInvocable<void(std::vector<WalkedMessage>) &&> done;
    void OneIsDone() {
      if (--open == 0) std::move(done)(std::move(messages));
    }
  };
  const auto reads = std::make_shared<Reads>();
  reads->messages.resize(step.entries.size());
  reads->open += step.entries.size();
  reads->done = std::move(done);
  for (size_t i = 0; i < step.entries.size(); ++i) {
    reads->messages[i].entry = step.entries[i];
    ReadMessage(context, step.queue, step.entries[i], [reads, i](absl::StatusOr<common::SharedBytes> record) {
      reads->messages[i].record = std::move(record);
      reads->OneIsDone();
    });
  }
  context.Post([reads] { reads->OneIsDone(); });
}

}  // namespace fulmar::broker
