#include "services/broker/settle/dead_letter_retries.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/settle/redriven_message.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"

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
  RetryLettersCommand& command = batch->command;
  const Topic* const topic = context_.state.FindTopic(command.letters.topic());
  if (topic != nullptr && command.letters.are_timers()) return SelectTimers(batch, *topic);
  for (std::optional<LetterPlace> at; topic != nullptr && (at = NextPlace(*batch, *topic));) {
    if (at->queue >= std::ssize(topic->queues)) break;
    if (batch->is_full()) {
      batch->answer.next = command.page;
      break;
    }
    ++batch->looked_at;
    command.page.from = {at->queue, at->offset + 1};
    const Queue& queue = *topic->queues[static_cast<size_t>(at->queue)];
    const SubscribedQueue* const marks = MarksOf(command.letters, at->queue);
    if (at->offset < queue.counters.min || (!command.only && marks != nullptr && marks->progress.Done(at->offset)))
      continue;
    if (IsConsumed(command.letters, *topic, *at)) continue;
    const auto entries = context_.state.index().Read(queue.id, at->offset, at->offset + 1, 1);
    if (!entries.ok()) return batch->End(entries.status());
    if (entries->empty()) continue;
    if (entries->front().store_time_ms <= command.page.until_ms) return Read(batch, queue.id, entries->front());
    command.page.from = {at->queue + 1, 0};
  }
  EndSelection(batch);
}

void DeadLetterRetries::Read(const Running& batch, index::QueueId queue, const index::QueueEntry& entry) {
  batch->bytes_read += SizeOfMessage(context_, entry);
  ReadMessage(context_, queue, entry, [this, batch, queue, entry](const absl::StatusOr<common::SharedBytes>& record) {
    const absl::StatusOr<MessageView> letter = record.ok() ? ParseMessageRecord(record->view()) : record.status();
    if (letter.ok() ? IsSelected(batch->command, *letter) : !absl::IsNotFound(letter.status())) {
      RetriedLetter& result = batch->answer.results.emplace_back();
      result.letter.topic = batch->command.letters.topic();
      result.letter.record = record.value_or(common::SharedBytes());
      result.letter.queue = queue.queue;
      result.letter.offset = entry.offset;
      result.letter.store_time_ms = entry.store_time_ms;
      if (!letter.ok())
        RefuseLetter(result, absl::StrCat("offset ", entry.offset, " cannot be read: ", letter.status().message()));
    }
    context_.Post([this, batch] { Select(batch); });
  });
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
  // Room for all or for none, so that a small one cannot overtake a large one.
  if (const absl::Status room = context_.log->CanAppend(batch->bytes_read, log::AppendClass::kUser); !room.ok())
    return batch->End(room);
  batch->unfinished = 1;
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
  if (--batch->unfinished == 0) EndWhenKept(batch);
}

void DeadLetterRetries::EndWhenKept(const Running& batch) {
  if (batch->life.is_over()) return batch->Interrupt();
  if (batch->command.is_preview) return batch->End(absl::OkStatus());
  progress_.WhenKept([batch](const absl::Status& kept) { batch->End(kept); });
}

void DeadLetterRetries::StoreCopy(const std::string& group, std::string copy, DoneStatus done) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(copy);
  if (!message.ok()) return std::move(done)(errors::MessageCorrupted(message.status().message()));
  MessageSource source = SourceOfCopy(*message, group);
  if (const Topic* const topic = context_.state.FindTopic(source.topic)) {
    if (absl::Status subscribed = CheckIsSubscribed(group, *topic); !subscribed.ok())
      return std::move(done)(std::move(subscribed));
  }
  source.topic_id = 0;  // only this shard can say which subscription it belongs to
  source.generation = 0;
  copy = EncodeRetry(context_, *message, source);
  definitions_.WithRetryTopic(
      group, [this, copy = std::move(copy), done = std::move(done)](absl::StatusOr<Topic*> retries) mutable {
        if (!retries.ok()) return std::move(done)(retries.status());
        Sender::Append(context_, **retries, *(*retries)->queues.front(), std::move(copy), log::Durability::kSync,
                       [done = std::move(done)](const absl::StatusOr<Sender::Placed>& placed) mutable {
                         std::move(done)(placed.status());
                       });
      });
}

void DeadLetterRetries::Mark(const LettersOf& letters, std::vector<LetterPlace> places, As as, DoneStatus done) {
  if (letters.are_timers()) return RecallTimer(letters, places.front().offset, std::move(done));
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
