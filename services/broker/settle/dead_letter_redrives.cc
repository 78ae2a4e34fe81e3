// The part of DeadLetterRetries that sends dead letters to a topic, for all its groups. A topic may refuse any of them,
// and the next one must not overtake a letter that it will take later. So they go in runs: a run shares one sync, and
// ends with the first letter that does not enter the log at once. Alike neighbours share a send, until one is refused.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/redrive_group.h"
#include "services/broker/api/stream_calls.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/retention/capacity.h"
#include "services/broker/send/placement.h"
#include "services/broker/settle/dead_letter_retries.h"
#include "services/broker/settle/dead_letter_store.h"
#include "services/broker/settle/redriven_message.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

using LetterOutcome = RetriedLetter::Outcome;

// A lack of room passes, so the letters of a message group must not go on after it.
absl::Status WasStored(const std::string& topic, bool has_group, const absl::StatusOr<std::vector<SendOutcome>>& sent) {
  if (!sent.ok()) {
    const bool exceeds_capacity = V2CodeOf(sent.status()) == V2CodeOf(errors::PayloadTooLarge(""));
    return exceeds_capacity ? errors::TooManyRequests(sent.status().message()) : sent.status();
  }
  for (const SendOutcome& outcome : *sent) {
    if (!outcome.status.ok()) return outcome.status;
  }
  if (sent->front().offset >= 0) return absl::OkStatus();
  const std::string dropped = absl::StrCat("dropped, because topic '", topic, "' is full");
  return has_group ? absl::ResourceExhaustedError(dropped) : absl::FailedPreconditionError(dropped);
}

// Sends letters without waiting for the answers. None is stored after one that has failed.
class SendRun {
 public:
  explicit SendRun(Sender& sender) : sender_(sender) {}

  // Returns false if the send was refused or has to wait, which ends the run. `done` may run before this returns. It
  // gets the result, and whether the send had entered the log.
  template <class Answer>
  bool Add(SendCommand send, Answer done) {
    const uint64_t number = sent_++;
    send.chain = chain_;
    send.number_in_chain = number;
    auto answer = [chain = chain_, number, topic = send.topic, has_group = send.messages.front().group_hash != 0,
                   done = std::move(done)](const absl::StatusOr<std::vector<SendOutcome>>& sent) mutable {
      const absl::Status stored = WasStored(topic, has_group, sent);
      chain->Answered(number, stored.ok());
      done(stored, chain->HasEntered(number));
    };
    sender_.Send(std::move(send), std::move(answer));
    return chain_->HasEntered(number);
  }

 private:
  Sender& sender_;
  std::shared_ptr<SendChain> chain_ = std::make_shared<SendChain>();
  uint64_t sent_ = 0;
};

// Both are of RedriveOf(), for one topic.
bool AreAlike(const SendCommand& a, const SendCommand& b) {
  return a.type == b.type && a.queue == b.queue && a.is_classic == b.is_classic && a.are_copies == b.are_copies;
}

bool AllowsTopic(const RetryLettersCommand::Redrive& redrive, const std::string& topic) {
  return redrive.allows_any_topic || std::ranges::contains(redrive.allowed_topics, topic);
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
    } else if (!command.is_preview && !AllowsTopic(*command.redrive, result.topic)) {
      RefuseLetter(result, "it has become a dead letter just now; repeat the command");
    } else if (!command.is_preview && !command.letters.are_timers()) {
      batch->holds[i] = MarksOf(command.letters, result.letter.queue)->progress.Hold(result.letter.offset);
    }
  }
  LookUpTopics(batch, 0);
}

void DeadLetterRetries::LookUpTopics(const Running& batch, size_t from) {
  if (batch->life.is_over()) return batch->Interrupt();
  const std::vector<RetriedLetter>& results = batch->answer.results;
  for (size_t at = from; at < results.size(); ++at) {
    if (results[at].outcome != LetterOutcome::kRetried || !batch->looked_up.insert(results[at].topic).second) continue;
    return definitions_.WithCurrentTopic(results[at].topic, [this, batch, at](const absl::StatusOr<Topic*>& topic) {
      if (topic.ok() || absl::IsNotFound(topic.status())) return LookUpTopics(batch, at + 1);
      OnRedriven(batch, at, topic.status());
      batch->last.has_value() ? RedriveRun(batch) : LookUpTopics(batch, at + 1);
    });
  }
  RedriveRun(batch);
}

void DeadLetterRetries::RedriveRun(const Running& batch) {
  if (batch->life.is_over()) return batch->Interrupt();
  if (!batch->failure.ok()) return batch->End(batch->failure);
  const std::vector<RetriedLetter>& results = batch->answer.results;
  if (batch->last.has_value()) EndRunAt(*batch, *batch->last);
  if (batch->at >= results.size()) return EndWhenKept(batch);
  batch->unfinished = 1;
  context_.copies.Begin();
  SendRun run(sender_);
  const size_t end_of_run = batch->at + kLettersOfRun;
  const auto end = [&] { return std::min(end_of_run, batch->last.value_or(results.size())); };
  for (std::optional<SendCommand> ahead; batch->at < end();) {
    const size_t first = batch->at++;
    std::optional<SendCommand> send = ahead ? std::exchange(ahead, std::nullopt) : PrepareRedrive(batch, first);
    if (!send.has_value()) continue;
    ahead = JoinAlike(*batch, end(), *send);
    ++batch->unfinished;
    const auto answered = [this, batch, first, after = batch->at](const absl::Status& stored, bool has_entered) {
      if (has_entered || after == first + 1) {
        for (size_t at = first; at < after; ++at) OnRedriven(batch, at, stored);
      } else {  // The topic may take some of them. This was the run's last send, so none has overtaken them.
        batch->goes_singly = true;
        batch->at = first;
      }
      EndPartOfRun(batch);
    };
    if (!run.Add(*std::move(send), answered)) break;
  }
  if (batch->at == batch->last) ++batch->at;  // That letter has its answer, because its topic could not be looked up.
  EndPartOfRun(batch);
}

std::optional<SendCommand> DeadLetterRetries::JoinAlike(LetterBatch& batch, size_t end, SendCommand& send) {
  // A topic with a capacity would drop a whole send, or let it wait, although it has room for a part.
  if (batch.goes_singly || Capacity::IsLimited(*context_.state.FindTopic(send.topic))) return std::nullopt;
  for (; batch.at < end; ++batch.at) {
    const RetriedLetter& result = batch.answer.results[batch.at];
    if (result.outcome != LetterOutcome::kRetried || result.topic != send.topic) break;
    std::optional<SendCommand> next = RedriveHere(result.topic, *ParseMessageRecord(result.letter.record.view()));
    if (!next.has_value() || !AreAlike(send, *next)) return next;
    send.messages.push_back(std::move(next->messages.front()));
  }
  return std::nullopt;
}

std::optional<SendCommand> DeadLetterRetries::PrepareRedrive(const Running& batch, size_t at) {
  RetriedLetter& result = batch->answer.results[at];
  if (result.outcome != LetterOutcome::kRetried) return std::nullopt;
  std::optional<SendCommand> send = RedriveHere(result.topic, *ParseMessageRecord(result.letter.record.view()));
  if (!send.has_value()) {
    result.copy = result.letter.record.view();
    OnRedriven(batch, at, TopicIsNotHere());
  } else if (batch->command.is_preview) {
    OnRedriven(batch, at, CheckPlaces(*context_.state.FindTopic(result.topic), *send, context_.options));
  } else if (!context_.MayCopy()) {
    OnRedriven(batch, at, CopiesArePaused());
  } else {
    return send;
  }
  return std::nullopt;
}

std::optional<SendCommand> DeadLetterRetries::RedriveHere(const std::string& name, const MessageView& letter) {
  const Topic* const topic = context_.state.FindTopic(name);
  if (topic == nullptr || topic->deleting || topic->left) return std::nullopt;
  SendCommand send = RedriveOf(letter, topic->definition, context_.env.random.Next(), context_.env.clock.Now());
  if (!CheckTakes(*topic, context_.options.name, NeedsHomeShard(*topic, send)).ok()) return std::nullopt;
  return send;
}

void DeadLetterRetries::OnRedriven(const Running& batch, size_t at, const absl::Status& stored) {
  if (batch->life.is_over()) return;
  RetriedLetter& result = batch->answer.results[at];
  EndHold(*batch, result, batch->holds[at], stored.ok());
  if (!stored.ok()) {
    RefuseLetter(result, stored.message());
    if (!RefusesOnlyThisLetter(stored)) batch->last = std::min(at, batch->last.value_or(at));
  } else if (!batch->command.is_preview && batch->command.letters.are_timers()) {
    ++batch->unfinished;
    RecallTimer(batch->command.letters, result.letter.offset, [this, batch](const absl::Status& recalled) {
      batch->failure.Update(recalled);
      EndPartOfRun(batch);
    });
  }
}

void DeadLetterRetries::EndPartOfRun(const Running& batch) {
  if (--batch->unfinished > 0) return;
  context_.copies.End();
  context_.Post([this, batch] { RedriveRun(batch); });
}

void DeadLetterRetries::EndRunAt(LetterBatch& batch, size_t last) {
  std::vector<RetriedLetter>& results = batch.answer.results;
  for (size_t i = last + 1; i < results.size(); ++i) EndHold(batch, results[i], batch.holds[i], /*was_sent=*/false);
  results.resize(last + 1);
  batch.answer.next.reset();
  batch.answer.ends_run = true;
}

void DeadLetterRetries::StoreRedrives(const std::string& topic, std::vector<std::string> copies, Done<size_t> done) {
  definitions_.WithCurrentTopic(topic, [this, topic, copies = std::move(copies), life = life_.watch(),
                                        done = std::move(done)](const absl::StatusOr<Topic*>& found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    const auto stored = std::make_shared<StoredCopies>(std::move(done));
    SendRun run(sender_);
    for (const std::string& copy : copies) {
      const auto answered = stored->Expect();
      const absl::StatusOr<MessageView> view = ParseMessageRecord(copy);
      std::optional<SendCommand> send = life.is_over() || !view.ok() ? std::nullopt : RedriveHere(topic, *view);
      if (!send.has_value()) {
        answered(view.ok() ? errors::HaNotAvailable(absl::StrCat("topic '", topic, "' takes no messages here now"))
                           : errors::MessageCorrupted(view.status().message()));
      }
      const auto count = [answered](const absl::Status& status, bool /*has_entered*/) { answered(status); };
      if (!send.has_value() || !run.Add(*std::move(send), count)) break;
    }
    stored->EndOne();
  });
}

}  // namespace fulmar::broker
