#include "services/broker/settle/dead_letter_retries.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/settle/dead_letter_store.h"
#include "services/broker/settle/redriven_message.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

using LetterOutcome = RetriedLetter::Outcome;

bool IsSelected(const RetryLettersCommand& command, const MessageView& letter) {
  const auto has = [&](const auto& wanted) { return FindUserProperty(letter.user, wanted.first) == wanted.second; };
  return (command.tags.takes_all() || command.tags.Matches(letter)) && absl::c_all_of(command.properties, has);
}

std::string RetryOf(ShardContext& context, MessageView letter, std::string_view group, std::string_view topic) {
  const std::string user = WithOneMoreRedrive(letter);
  letter.user = user;
  return EncodeRetry(context, letter, {.topic = topic, .queue = SourceOfCopy(letter, group).queue, .group = group});
}

bool IsBeingSent(const Flight* flight) {
  if (flight == nullptr) return false;
  return flight->state == Flight::State::kHeld ||
         (flight->state == Flight::State::kOut && !flight->nacked && !flight->ready);
}

// Reads the entries of queues in runs, for a caller who asks for rising places.
class EntriesAhead {
 public:
  EntriesAhead(const QueueEntries& index, size_t run) : index_(index), run_(static_cast<int64_t>(run)) {}

  // Null: the queue has no such entry.
  absl::StatusOr<const index::QueueEntry*> At(const Queue& queue, int64_t offset) {
    if (offset >= queue.counters.next) return nullptr;
    if (&queue != queue_ || offset >= end_) {
      queue_ = &queue;
      end_ = std::min(offset + run_, queue.counters.next);
      FULMAR_ASSIGN_OR_RETURN(entries_, index_.Read(queue.id, offset, end_, static_cast<size_t>(run_)));
    }
    const auto found = std::ranges::lower_bound(entries_, offset, {}, &index::QueueEntry::offset);
    return found == entries_.end() || found->offset != offset ? nullptr : &*found;
  }

 private:
  const QueueEntries& index_;
  int64_t run_;
  const Queue* queue_ = nullptr;
  int64_t end_ = 0;
  std::vector<index::QueueEntry> entries_;
};

// Letters for which the batch has no room are left to the next one.
void TakeSelected(LetterBatch& batch, std::vector<MessageToRead> read) {
  const std::string topic = batch.command.letters.topic();
  for (MessageToRead& one : read) {
    if (batch.answer.results.size() >= batch.command.max_messages) {
      batch.command.page.from = {one.queue.queue, one.entry.offset};
      return;
    }
    const absl::StatusOr<MessageView> letter = one.body.ok() ? ParseMessageRecord(one.body->view()) : one.body.status();
    if (letter.ok() ? !IsSelected(batch.command, *letter) : absl::IsNotFound(letter.status())) continue;
    RetriedLetter& result = batch.answer.results.emplace_back();
    result.letter.topic = topic;
    if (one.body.ok()) result.letter.record = *std::move(one.body);
    result.letter.queue = one.queue.queue;
    result.letter.offset = one.entry.offset;
    result.letter.store_time_ms = one.entry.store_time_ms;
    if (!letter.ok())
      RefuseLetter(result, absl::StrCat("offset ", one.entry.offset, " cannot be read: ", letter.status().message()));
  }
}

}  // namespace

SubscribedQueue* DeadLetterRetries::MarksOf(const LettersOf& letters, int32_t queue) {
  const Topic* const topic = context_.state.FindTopic(letters.topic());
  if (topic == nullptr || letters.are_timers()) return nullptr;
  Subscription* const marks = consumers_.Find(letters.progress_group, topic->definition.topic_id);
  return marks == nullptr || marks->ordered() ? nullptr : marks->queues().Find(queue);
}

void DeadLetterRetries::WithMarks(const LettersOf& letters, DoneStatus then) {
  definitions_.WithGroup(letters.progress_group, index::MayCreate::kYes,
                         [this, letters, then = std::move(then)](absl::StatusOr<Group*> group) mutable {
                           Topic* const topic = context_.state.FindTopic(letters.topic());
                           if (group.ok() && topic != nullptr) consumers_.Ensure(**group, *topic);
                           std::move(then)(group.status());
                         });
}

void DeadLetterRetries::Retry(RetryLettersCommand command, Done<RetriedLetters> done) {
  if (command.page.until_ms == 0) command.page.until_ms = command.letters.source ? INT64_MAX : context_.last_store_ms;
  const auto batch = std::make_shared<LetterBatch>();
  batch->command = std::move(command);
  batch->done = std::move(done);
  batch->life = life_.watch();
  const auto select = [this, batch](const absl::Status& made) { made.ok() ? Select(batch) : batch->End(made); };
  const auto begin = [this, batch, select] {
    batch->command.is_preview ? Select(batch) : WithMarks(batch->command.letters, select);
  };
  if (!batch->command.letters.source) return begin();
  // It has got its name just now, and must not pass for empty.
  definitions_.WithCurrentTopic(batch->command.letters.topic(), [batch, begin](const absl::StatusOr<Topic*>& topic) {
    topic.ok() || absl::IsNotFound(topic.status()) ? begin() : batch->End(topic.status());
  });
}

std::optional<LetterPlace> DeadLetterRetries::NextPlace(const LetterBatch& batch, const Topic& topic) {
  const RetryLettersCommand& command = batch.command;
  if (command.only) {
    const auto named = absl::c_lower_bound(*command.only, command.page.from);
    return named == command.only->end() ? std::nullopt : std::optional(*named);
  }
  for (LetterPlace at = command.page.from; at.queue < std::ssize(topic.queues); at = {at.queue + 1, 0}) {
    const index::QueueCounters& counters = topic.queues[static_cast<size_t>(at.queue)]->counters;
    const SubscribedQueue* const marks = MarksOf(command.letters, at.queue);
    at.offset = std::max({at.offset, counters.min, marks == nullptr ? 0 : marks->progress.cursor()});
    if (at.offset < counters.next) return at;
  }
  return std::nullopt;
}

void DeadLetterRetries::Select(const Running& batch) {
  if (batch->life.is_over()) return batch->Interrupt();
  const Topic* const topic = context_.state.FindTopic(batch->command.letters.topic());
  if (topic == nullptr) return EndSelection(batch);
  if (batch->command.letters.are_timers()) return SelectTimers(batch, *topic);
  absl::StatusOr<std::vector<MessageToRead>> candidates = NextCandidates(*batch, *topic);
  if (!candidates.ok()) return batch->End(candidates.status());
  if (candidates->empty()) return EndSelection(batch);
  ReadMessages(context_, *std::move(candidates), [this, batch](std::vector<MessageToRead> read) {
    TakeSelected(*batch, std::move(read));
    context_.Post([this, batch] { Select(batch); });
  });
}

absl::StatusOr<std::vector<MessageToRead>> DeadLetterRetries::NextCandidates(LetterBatch& batch, const Topic& topic) {
  RetryLettersCommand& command = batch.command;
  // The runs of a selection that takes few letters double, however little room the batch has.
  const size_t run = std::max(command.max_messages - batch.answer.results.size(), static_cast<size_t>(batch.looked_at));
  EntriesAhead entries(context_.state.index(), command.only ? 1 : run);
  std::vector<MessageToRead> candidates;
  for (std::optional<LetterPlace> at; (at = NextPlace(batch, topic)) && at->queue < std::ssize(topic.queues);) {
    if (batch.is_full() || candidates.size() == run) {
      if (candidates.empty()) batch.answer.next = command.page;
      break;
    }
    ++batch.looked_at;
    command.page.from = {at->queue, at->offset + 1};
    const Queue& queue = *topic.queues[static_cast<size_t>(at->queue)];
    const SubscribedQueue* const marks = MarksOf(command.letters, at->queue);
    if (at->offset < queue.counters.min || (!command.only && marks != nullptr && marks->progress.Done(at->offset)))
      continue;
    if (IsConsumed(command.letters, topic, *at)) continue;
    FULMAR_ASSIGN_OR_RETURN(const index::QueueEntry* const entry, entries.At(queue, at->offset));
    if (entry == nullptr) continue;
    if (entry->store_time_ms > command.page.until_ms) {
      command.page.from = {at->queue + 1, 0};
      continue;
    }
    batch.bytes_read += SizeOfMessage(context_, *entry);
    candidates.push_back({.queue = queue.id, .entry = *entry});
  }
  return candidates;
}

bool DeadLetterRetries::MaySend(const RetryLettersCommand& command, RetriedLetter& result) {
  const SubscribedQueue* const marks = MarksOf(command.letters, result.letter.queue);
  if (marks != nullptr && marks->progress.Done(result.letter.offset)) {
    result.outcome = LetterOutcome::kSentBefore;
  } else if (RedrivesOf(*ParseMessageRecord(result.letter.record.view())) >= command.max_redrives) {
    result.outcome = LetterOutcome::kHeldBack;
  } else if (marks == nullptr && !command.is_preview && !command.letters.are_timers()) {
    RefuseLetter(result, absl::StrCat("group '", command.letters.progress_group, "' must exist and be concurrent"));
  } else if (marks != nullptr && IsBeingSent(marks->progress.Find(result.letter.offset))) {
    RefuseLetter(result, kHeldByAnotherRun);
  }
  return result.outcome == LetterOutcome::kRetried;
}

// A group that has never had a subscription waits for its first consumer, which may read any topic.
absl::Status DeadLetterRetries::CheckIsSubscribed(const std::string& group, const Topic& topic) {
  const Group* const known = context_.state.FindGroup(group);
  const index::SubscriptionTable& stored = context_.state.subscriptions();
  const uint32_t topic_id = topic.definition.topic_id;
  if (known != nullptr && index::SelectsChannels(known->definition, topic.definition))
    return absl::FailedPreconditionError(absl::StrCat(
        "a retry would go to any member of group '", group,
        "', and not to the subscriber of its channel; use `dlq redrive`, which sends it to the end of its channel"));
  if (known == nullptr || consumers_.Find(group, topic_id) != nullptr ||
      stored.FindLive(known->definition, topic_id) != nullptr || stored.OfGroup(group).empty())
    return absl::OkStatus();
  const std::string& name = topic.definition.name;
  return absl::FailedPreconditionError(
      absl::StrCat("group '", group, "' does not subscribe to topic '", name,
                   "', so nobody would get it: start a consumer of that topic or run `subscription create ", group, " ",
                   name, "` first, or use `dlq redrive` or `dlq dismiss`"));
}

void DeadLetterRetries::Judge(const RetryLettersCommand& command, RetriedLetter& result) {
  if (result.outcome == LetterOutcome::kRefused) return;
  const MessageView letter = *ParseMessageRecord(result.letter.record.view());
  result.topic = SourceOfCopy(letter, command.letters.group).topic;
  const Topic* const topic = context_.state.FindTopic(result.topic);
  if (!MaySend(command, result)) return;
  if (result.topic.empty()) {
    RefuseLetter(result, "a client sent it to the dead letters; use `dlq redrive`");
  } else if (topic == nullptr || topic->left ||
             index::FindClosed(topic->definition, context_.options.name) != nullptr) {
    RefuseLetter(result,
                 absl::StrCat("topic '", result.topic, "' is not on shard '", context_.options.name,
                              "': ask a registry if it has moved, or use `dlq redrive --to` if it was deleted"));
    result.copy = RetryOf(context_, letter, command.letters.group, result.topic);
  } else if (const absl::Status subscribed = CheckIsSubscribed(command.letters.group, *topic); !subscribed.ok()) {
    RefuseLetter(result, subscribed.message());
  }
}

void DeadLetterRetries::EndSelection(const Running& batch) {
  if (batch->command.redrive.has_value()) return BeginRedrive(batch);
  if (batch->command.is_preview || batch->answer.results.empty()) {
    for (RetriedLetter& result : batch->answer.results) Judge(batch->command, result);
    return batch->End(absl::OkStatus());
  }
  definitions_.WithRetryTopic(batch->command.letters.group, [this, batch](absl::StatusOr<Topic*> retries) {
    retries.ok() ? StoreAll(batch, **retries) : batch->End(retries.status());
  });
}

void DeadLetterRetries::StoreAll(const Running& batch, Topic& retries) {
  if (!context_.MayCopy()) return batch->End(CopiesArePaused());
  // Room for all or for none, so that a small one cannot overtake a large one.
  if (const absl::Status room = context_.log->CanAppend(batch->bytes_read, log::AppendClass::kUser); !room.ok())
    return batch->End(room);
  batch->unfinished = 1;
  context_.copies.Begin();
  for (RetriedLetter& result : batch->answer.results) {
    Judge(batch->command, result);
    if (result.outcome == LetterOutcome::kRetried) Store(batch, retries, result);
  }
  EndOne(batch);
}

void DeadLetterRetries::Store(const Running& batch, Topic& retries, RetriedLetter& result) {
  ++batch->unfinished;
  const uint32_t hold = MarksOf(batch->command.letters, result.letter.queue)->progress.Hold(result.letter.offset);
  auto stored = [this, batch, &result, hold](const absl::StatusOr<Sender::Placed>& placed) {
    if (!placed.ok()) RefuseLetter(result, placed.status().message());
    EndHold(*batch, result, hold, placed.ok());
    EndOne(batch);
  };
  Sender::Append(
      context_, retries, *retries.queues.front(),
      RetryOf(context_, *ParseMessageRecord(result.letter.record.view()), batch->command.letters.group, result.topic),
      log::Durability::kSync, std::move(stored));
}

void DeadLetterRetries::EndHold(const LetterBatch& batch, const RetriedLetter& result, uint32_t hold, bool was_sent) {
  const int64_t offset = result.letter.offset;
  SubscribedQueue* const marks = batch.life.is_over() ? nullptr : MarksOf(batch.command.letters, result.letter.queue);
  if (marks == nullptr || !marks->progress.IsHeld(offset, hold)) return;
  if (was_sent) {
    marks->progress.MarkDone(offset);
  } else {
    marks->progress.Release(offset, context_.NowMs(), context_.NowMs());
  }
  changes_.Changed(*marks);
}

void DeadLetterRetries::EndOne(const Running& batch) {
  if (--batch->unfinished > 0) return;
  context_.copies.End();
  EndWhenKept(batch);
}

void DeadLetterRetries::EndWhenKept(const Running& batch) {
  if (batch->life.is_over()) return batch->Interrupt();
  if (batch->command.is_preview) return batch->End(absl::OkStatus());
  progress_.WhenKept([batch](const absl::Status& kept) { batch->End(kept); });
}

absl::StatusOr<std::string> DeadLetterRetries::RetryFromOtherShard(const std::string& group, std::string_view copy) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(copy);
  if (!message.ok()) return errors::MessageCorrupted(message.status().message());
  MessageSource source = SourceOfCopy(*message, group);
  if (const Topic* const topic = context_.state.FindTopic(source.topic))
    FULMAR_RETURN_IF_ERROR(CheckIsSubscribed(group, *topic));
  source.topic_id = 0;  // only this shard can say which subscription it belongs to
  source.generation = 0;
  return EncodeRetry(context_, *message, source);
}

void DeadLetterRetries::StoreRetries(const std::string& group, const std::vector<std::string>& copies,
                                     Done<size_t> done) {
  std::vector<std::string> records;
  for (const std::string& copy : copies) {
    absl::StatusOr<std::string> record = RetryFromOtherShard(group, copy);
    if (!record.ok() && records.empty()) return std::move(done)(record.status());
    if (!record.ok()) break;
    records.push_back(*std::move(record));
  }
  definitions_.WithRetryTopic(group, [this, records = std::move(records),
                                      done = std::move(done)](const absl::StatusOr<Topic*>& retries) mutable {
    if (!retries.ok()) return std::move(done)(retries.status());
    const auto stored = std::make_shared<StoredCopies>(std::move(done));
    for (std::string& record : records) {
      Sender::Append(context_, **retries, *(*retries)->queues.front(), std::move(record), log::Durability::kSync,
                     [answered = stored->Expect()](const auto& placed) { answered(placed.status()); });
      if (stored->has_refusal()) break;  // A small one must not overtake a large one.
    }
    stored->EndOne();
  });
}

void DeadLetterRetries::Mark(const LettersOf& letters, std::vector<LetterPlace> places, As as, DoneStatus done) {
  if (letters.are_timers()) return RecallTimers(letters, places, std::move(done));
  WithMarks(letters,
            [this, letters, places = std::move(places), as, done = std::move(done)](const absl::Status& made) mutable {
              if (!made.ok()) return std::move(done)(made);
              for (const LetterPlace& place : places) {
                SubscribedQueue* const marks = MarksOf(letters, place.queue);
                if (marks == nullptr || place.offset < 0 || place.offset >= marks->queue.counters.next) {
                  return std::move(done)(errors::MessageNotFound(
                      absl::StrCat("group '", letters.group, "' has no dead letter ", place.offset, " here")));
                }
                if (marks->progress.MarkDone(place.offset) && as == As::kDismissed) marks->dismissals.Add(place.offset);
                changes_.Changed(*marks);
              }
              progress_.WhenKept(std::move(done));
            });
}

}  // namespace fulmar::broker
