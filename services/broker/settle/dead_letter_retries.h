#ifndef FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_
#define FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/api/dead_letter_calls.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/send/sender.h"
#include "services/broker/settle/letter_batch.h"

namespace fulmar::broker {

// Copies dead letters into the retry topic of their group, with new attempts and a new time to live (DeadLetterCalls).
// A batch reads its letters in runs, and then stores all copies at once, in their order. A redrive sends them to a
// topic instead (dead_letter_redrives.cc). First a copy becomes durable, then its letter is marked as sent, so a crash
// can send some twice but never skips one. A clean stop waits for the marks (CopiesUnderWay). Leader only.
class DeadLetterRetries {
 public:
  DeadLetterRetries(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ProgressFlusher& progress,
                    QueueChanges& changes, Sender& sender, HeldEnds& held)
      : context_(context),
        consumers_(consumers),
        definitions_(definitions),
        progress_(progress),
        changes_(changes),
        sender_(sender),
        held_(held) {}

  void Retry(RetryLettersCommand command, Done<RetriedLetters> done);
  // There is at least one copy or place.
  void StoreRetries(const std::string& group, const std::vector<std::string>& copies, Done<size_t> done);
  void StoreRedrives(const std::string& topic, std::vector<std::string> copies, Done<size_t> done);
  enum class As : uint8_t { kSent, kDismissed };
  void Mark(const LettersOf& letters, std::vector<LetterPlace> places, As as, DoneStatus done);
  // The shard serves no more. Batches fail at their next step.
  void Stop() { life_.Renew(); }

 private:
  using Running = std::shared_ptr<LetterBatch>;
  static constexpr std::string_view kHeldByAnotherRun = "another run of `dlq retry` or `dlq redrive` holds it";

  // The progress that says which letters were sent; null: there is none.
  SubscribedQueue* MarksOf(const LettersOf& letters, int32_t queue);
  void WithMarks(const LettersOf& letters, DoneStatus then);
  // The first place to look at, from the batch's page on.
  std::optional<LetterPlace> NextPlace(const LetterBatch& batch, const Topic& topic);
  void Select(const Running& batch);
  // The next letters that may belong to the batch; none at its end. Moves its page past them.
  absl::StatusOr<std::vector<MessageToRead>> NextCandidates(LetterBatch& batch, const Topic& topic);
  // The record of a retry whose letter lies on another shard.
  absl::StatusOr<std::string> RetryFromOtherShard(const std::string& group, std::string_view copy);
  // False: `result` says why not.
  bool MaySend(const RetryLettersCommand& command, RetriedLetter& result);
  // Errors: FailedPrecondition, with the remedy.
  absl::Status CheckIsSubscribed(const std::string& group, const Topic& topic);
  void Judge(const RetryLettersCommand& command, RetriedLetter& result);
  void EndSelection(const Running& batch);
  void StoreAll(const Running& batch, Topic& retries);
  void Store(const Running& batch, Topic& retries, RetriedLetter& result);
  void EndHold(const LetterBatch& batch, const RetriedLetter& result, uint32_t hold, bool was_sent);
  void EndOne(const Running& batch);
  void EndWhenKept(const Running& batch);

  void BeginRedrive(const Running& batch);
  // Those of the results from `from` on, which may have been made or deleted just now.
  void LookUpTopics(const Running& batch, size_t from);
  void RedriveRun(const Running& batch);
  // Nothing: the letter has its answer already.
  std::optional<SendCommand> PrepareRedrive(const Running& batch, size_t at);
  // Nothing: this shard does not take the letter for that topic.
  std::optional<SendCommand> RedriveHere(const std::string& name, const MessageView& letter);
  // Adds the letters before `end` that follow and can share its send. Returns the send of the next one, if it has made
  // it.
  std::optional<SendCommand> JoinAlike(LetterBatch& batch, size_t end, SendCommand& send);
  void OnRedriven(const Running& batch, size_t at, const absl::Status& stored);
  void EndPartOfRun(const Running& batch);
  // The results after `last` are left for another run.
  void EndRunAt(LetterBatch& batch, size_t last);

  // For LettersOf::Source (waiting_messages.cc).
  bool IsConsumed(const LettersOf& letters, const Topic& topic, LetterPlace place);
  // The page's offset is a position in the log.
  void SelectTimers(const Running& batch, const Topic& topic);
  void ReadTimer(const Running& batch, int64_t id, const HeldState& timer);
  void EndTimerRead(const Running& batch);
  void RecallTimer(const LettersOf& letters, int64_t id, DoneStatus done);
  void RecallTimers(const LettersOf& letters, const std::vector<LetterPlace>& places, DoneStatus done);

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  ProgressFlusher& progress_;
  QueueChanges& changes_;
  Sender& sender_;
  HeldEnds& held_;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_DEAD_LETTER_RETRIES_H_
