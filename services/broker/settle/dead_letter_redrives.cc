// The part of DeadLetterRetries that sends dead letters to a topic, for all its groups. They go one after the other,
// because a topic may refuse any of them, and the next one must not overtake a letter that it will take later.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/send/placement.h"
#include "services/broker/settle/dead_letter_retries.h"
#include "services/broker/settle/redriven_message.h"

namespace fulmar::broker {
namespace {

using LetterOutcome = RetriedLetter::Outcome;

absl::Status WasStored(const std::string& topic, const absl::StatusOr<std::vector<SendOutcome>>& sent) {
  if (!sent.ok()) return sent.status();
  if (!sent->front().status.ok() || sent->front().offset >= 0) return sent->front().status;
  return absl::FailedPreconditionError(absl::StrCat("dropped, because topic '", topic, "' is full"));
}

absl::Status TopicIsNotHere() {
  return absl::NotFoundError(
      "its topic was deleted; create it again, name another one with --to, or use `dlq dismiss`. If it is on another "
      "shard, ask a registry");
}

}  // namespace

void DeadLetterRetries::BeginRedrive(const Running& batch) {
  const RetryLettersCommand& command = batch->command;
  std::vector<RetriedLetter>& results = batch->answer.results;
  batch->holds.resize(results.size());
  for (size_t i = 0; i < results.size(); ++i) {
    RetriedLetter& result = results[i];
    if (result.outcome == LetterOutcome::kRefused) continue;
    const MessageView letter = *ParseMessageRecord(result.letter.record.view());
    result.topic = command.redrive->to.empty() ? OriginOfLetter(letter) : command.redrive->to;
    if (!MaySend(command, result)) {
      if (result.error == kHeldByAnotherRun) EndRunAt(*batch, i);
    } else if (result.topic.empty()) {
      RefuseLetter(result, "it does not say where it came from; name a topic with --to");
    } else if (!command.is_preview && !std::ranges::count(command.redrive->allowed_topics, result.topic)) {
      RefuseLetter(result, "it has become a dead letter just now; repeat the command");
    } else if (!command.is_preview && !command.letters.are_timers()) {
      batch->holds[i] = MarksOf(command.letters, result.letter.queue)->progress.Hold(result.letter.offset);
    }
  }
  RedriveNext(batch);
}

void DeadLetterRetries::RedriveNext(const Running& batch) {
  if (batch->life.is_over()) return batch->Interrupt();
  std::vector<RetriedLetter>& results = batch->answer.results;
  while (batch->at < results.size() && results[batch->at].outcome != LetterOutcome::kRetried) ++batch->at;
  if (batch->at >= results.size()) return EndWhenKept(batch);
  RetriedLetter& result = results[batch->at];
  if (batch->looked_up.insert(result.topic).second) {  // it may have been made or deleted just now
    return definitions_.WithCurrentTopic(result.topic, [this, batch](const absl::StatusOr<Topic*>& topic) {
      topic.ok() || absl::IsNotFound(topic.status()) ? RedriveNext(batch) : OnRedriven(batch, topic.status());
    });
  }
  std::optional<SendCommand> send = RedriveHere(result.topic, *ParseMessageRecord(result.letter.record.view()));
  if (!send.has_value()) {
    result.copy = result.letter.record.view();
    return OnRedriven(batch, TopicIsNotHere());
  }
  if (batch->command.is_preview)
    return OnRedriven(batch, CheckPlaces(*context_.state.FindTopic(result.topic), *send, context_.options));
  sender_.Send(*std::move(send),
               [this, batch, topic = result.topic](const auto& sent) { OnRedriven(batch, WasStored(topic, sent)); });
}

std::optional<SendCommand> DeadLetterRetries::RedriveHere(const std::string& name, const MessageView& letter) {
  const Topic* const topic = context_.state.FindTopic(name);
  if (topic == nullptr || topic->deleting || topic->left) return std::nullopt;
  SendCommand send = RedriveOf(letter, topic->definition, context_.env.random.Next(), context_.env.clock.Now());
  if (!CheckTakes(*topic, context_.options.name, NeedsHomeShard(*topic, send)).ok()) return std::nullopt;
  return send;
}

void DeadLetterRetries::OnRedriven(const Running& batch, const absl::Status& stored) {
  if (batch->life.is_over()) return batch->Interrupt();
  const size_t at = batch->at++;
  RetriedLetter& result = batch->answer.results[at];
  EndHold(*batch, result, batch->holds[at], stored.ok());
  if (!stored.ok()) RefuseLetter(result, stored.message());
  if (!stored.ok() && !RefusesOnlyThisLetter(stored)) EndRunAt(*batch, at);
  if (stored.ok() && !batch->command.is_preview && batch->command.letters.are_timers()) {
    return RecallTimer(batch->command.letters, result.letter.offset, [this, batch](const absl::Status& recalled) {
      recalled.ok() ? context_.Post([this, batch] { RedriveNext(batch); }) : batch->End(recalled);
    });
  }
  context_.Post([this, batch] { RedriveNext(batch); });
}

void DeadLetterRetries::EndRunAt(LetterBatch& batch, size_t last) {
  std::vector<RetriedLetter>& results = batch.answer.results;
  for (size_t i = last + 1; i < results.size(); ++i) EndHold(batch, results[i], batch.holds[i], /*was_sent=*/false);
  results.resize(last + 1);
  batch.answer.next.reset();
  batch.answer.ends_run = true;
}

void DeadLetterRetries::StoreRedrive(const std::string& topic, std::string letter, DoneStatus done) {
  definitions_.WithCurrentTopic(topic, [this, topic, letter = std::move(letter), life = life_.watch(),
                                        done = std::move(done)](const absl::StatusOr<Topic*>& found) mutable {
    const absl::StatusOr<MessageView> view = ParseMessageRecord(letter);
    if (!view.ok()) return std::move(done)(errors::MessageCorrupted(view.status().message()));
    if (!found.ok()) return std::move(done)(found.status());
    std::optional<SendCommand> send = life.is_over() ? std::nullopt : RedriveHere(topic, *view);
    if (!send.has_value())
      return std::move(done)(errors::HaNotAvailable(absl::StrCat("topic '", topic, "' takes no messages here now")));
    sender_.Send(*std::move(send), [topic, done = std::move(done)](const auto& sent) mutable {
      std::move(done)(WasStored(topic, sent));
    });
  });
}

}  // namespace fulmar::broker
