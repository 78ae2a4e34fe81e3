#ifndef FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_
#define FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "services/broker/api/dead_letter_calls.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/groups/progress_flusher.h"

namespace fulmar::broker {

// Copies dead letters into the retry topic of their group, with new attempts and a new time to live (DeadLetterCalls).
// A batch reads its letters one after the other, and then stores all copies at once, in their order. First a copy
// becomes durable, then its letter is marked as sent, so a crash can send one twice but never skips one. Leader only.
class DeadLetterRetries {
 public:
  DeadLetterRetries(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ProgressFlusher& progress,
                    QueueChanges& changes)
      : context_(context), consumers_(consumers), definitions_(definitions), progress_(progress), changes_(changes) {}

  void Retry(RetryLettersCommand command, Done<RetriedLetters> done);
  void StoreCopy(const std::string& group, std::string copy, DoneStatus done);
  void Mark(const LettersOf& letters, LetterPlace place, DoneStatus done);
  // The shard serves no more. Batches fail at their next step.
  void Stop() { ++life_; }

 private:
  struct Batch;
  using Running = std::shared_ptr<Batch>;

  // The progress that says which letters were sent; null: there is none.
  SubscribedQueue* MarksOf(const LettersOf& letters, int32_t queue);
  void WithMarks(const LettersOf& letters, DoneStatus then);
  // The first place to look at, from the batch's page on.
  std::optional<LetterPlace> NextPlace(const Batch& batch, const Topic& topic);
  void Select(const Running& batch);
  void Read(const Running& batch, index::QueueId queue, const index::QueueEntry& entry);
  void Judge(const RetryLettersCommand& command, RetriedLetter& result);
  void EndSelection(const Running& batch);
  void StoreAll(const Running& batch, Topic& retries);
  void Store(const Running& batch, Topic& retries, RetriedLetter& result);
  void EndOne(const Running& batch);

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  ProgressFlusher& progress_;
  QueueChanges& changes_;
  uint64_t life_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_
