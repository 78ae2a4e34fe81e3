#include "services/client/consumer/listening.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <variant>

namespace fulmar::client::internal {
namespace {

// With so little work for each message, threads that share a delivery mostly wake and disturb each other.
constexpr std::chrono::microseconds kQuickListener(3);
constexpr Duration kBetweenTurnLooks(50);
// A pause that the server refuses would leave the message with this consumer.
constexpr Duration kShortestPause(50), kLongestPause = std::chrono::hours(12);

}  // namespace

// One worker's part of a delivery.
struct Listening::Job {
  Job(const Listening& by, Feed& from, const DeliveryPtr& of) : listening(by), feed(from), delivery(of) {
    current_job_ = this;
  }
  ~Job() { current_job_ = nullptr; }

  const Listening& listening;
  Feed& feed;
  const DeliveryPtr& delivery;
  // While the listener runs: what it has got, and where that is in the delivery.
  std::span<const ReceivedMessage> messages;
  const size_t* indexes = nullptr;
};

thread_local const Listening::Job* Listening::current_job_ = nullptr;

Listening::Listening(Session& session, const Channels& channels, const PushConsumerOptions& options, Event& giving_up,
                     Listeners listeners, std::function<Status()> pause)
    : session_(session),
      channels_(channels),
      options_(options),
      giving_up_(giving_up),
      listeners_(std::move(listeners)),
      pause_(std::move(pause)) {}

std::vector<Task> Listening::TasksFor(Feed& feed, const DeliveryPtr& delivery) {
  const Settings& settings = session_.presence().settings();
  ledger_scope_ = settings.is_broadcast ? LedgerGuard::Scope::kClient : LedgerGuard::Scope::kGroup;
  max_attempts_ = settings.max_attempts;
  std::vector<Task> tasks;
  if (settings.client_keeps_order && !delivery->is_encoded() && delivery->ClaimAll()) {
    std::map<std::string, std::vector<size_t>> groups;
    for (size_t i = 0; i < delivery->size(); ++i) groups[MessageGroupOf((*delivery)[i])].push_back(i);
    for (const auto& group : groups) {
      tasks.emplace_back([this, &feed, delivery, settings, line = group.second] {
        Job job(*this, feed, delivery);
        ProcessInOrder(job, line, settings);
      });
    }
    return tasks;
  }
  tasks.assign(std::min(options_.threads, delivery->size()), [this, &feed, delivery] {
    Job job(*this, feed, delivery);
    listeners_.batch && !options_.ledger ? ProcessBatches(job) : ProcessAll(job);
  });
  return tasks;
}

std::optional<size_t> Listening::IndexInRunningCall(const ReceivedMessage& message) {
  const Job* const job = current_job_;
  for (size_t i = 0; job != nullptr && i < job->messages.size(); ++i) {
    const ReceivedMessage& one = job->messages[i];
    if (one.offset == message.offset && one.queue == message.queue && one.id == message.id) return job->indexes[i];
  }
  return std::nullopt;
}

Status Listening::CheckHeld(const ReceivedMessage& message) {
  const std::optional<size_t> index = IndexInRunningCall(message);
  if (!index) return Invalid("CheckHeld() is for the thread of a running listener, and for a message of that call");
  const Job& job = *current_job_;
  if (job.listening.channels_.HasLeft(message, job.delivery->arrival().at)) {
    job.delivery->NotePause(*index, kShortestPause);  // Giving up must not cost the next reader an attempt.
    return {Code::kStale, "the consumer no longer has channel '" + message.channel + "'"};
  }
  return job.feed.AwaitSure(job.delivery, *index);
}

bool Listening::IsLastAttempt(const ReceivedMessage& message) {
  return current_job_ != nullptr && message.attempt >= current_job_->listening.max_attempts_;
}

void Listening::PauseChannel(const ReceivedMessage& message, Duration time) {
  if (const std::optional<size_t> index = IndexInRunningCall(message))
    current_job_->delivery->NotePause(*index, std::clamp(time, kShortestPause, kLongestPause));
}

Status Listening::PauseFromListener() {
  if (current_job_ == nullptr) return Invalid("PauseFromListener() is for the thread of a running listener");
  return current_job_->listening.pause_();
}

// Together with the other workers.
void Listening::ProcessAll(Job& job) {
  const Instant begun = Now();
  int count = 0;
  ReceivedMessage scratch;
  for (size_t index = 0; ReceivedMessage* const message = ClaimNext(job, scratch, index); ++count) {
    const std::optional<Outcome> outcome = Process(job, index, *message);
    outcome ? job.feed.Finish(*job.delivery, index, outcome) : Drop(job, index, *message);
  }
  if (count > 0)
    pace_ = Now() - begun < count * kQuickListener ? Workers::Pace::kOneThread : Workers::Pace::kAllThreads;
}

void Listening::ProcessBatches(Job& job) {
  std::vector<ReceivedMessage> messages(std::min(options_.max_batch_messages, job.delivery->size()));
  std::vector<size_t> indexes(messages.size());
  for (size_t count = messages.size(); count == messages.size();) {
    for (count = 0; count < messages.size(); ++count) {
      const ReceivedMessage* const message = ClaimNext(job, messages[count], indexes[count]);
      if (message == nullptr) break;
      if (message != &messages[count]) messages[count] = *message;
    }
    if (count == 0) return;
    const std::vector<Outcome> outcomes = ListenToBatch(job, indexes, std::span(messages).first(count));
    for (size_t i = 0; i < count; ++i) job.feed.Finish(*job.delivery, indexes[i], outcomes[i]);
  }
}

// A message that fails is repeated on the spot, because its successors are here already.
void Listening::ProcessInOrder(Job& job, const std::vector<size_t>& line, const Settings& settings) {
  bool has_dropped = false;
  for (const size_t index : line) {
    ReceivedMessage& message = (*job.delivery)[index];
    std::optional<Outcome> outcome;
    while (!has_dropped) {
      outcome = AwaitTurn(job, index, message) ? Process(job, index, message) : std::nullopt;
      has_dropped = !outcome;
      if (outcome != Outcome::kRetry || message.attempt >= settings.max_attempts) break;
      giving_up_.WaitFor(RetryDelay(settings, message.attempt++));
    }
    outcome ? job.feed.Finish(*job.delivery, index, outcome == Outcome::kRetry ? Outcome::kDeadLetter : *outcome)
            : Drop(job, index, message);
  }
}

// Null: no message is left, or the rest has to wait. The worker then goes on to other deliveries, since a shard that
// cannot be reached must hold up no other.
ReceivedMessage* Listening::ClaimNext(Job& job, ReceivedMessage& scratch, size_t& index) {
  Delivery& delivery = *job.delivery;
  while (job.feed.MayClaim(delivery)) {
    index = delivery.Claim();
    if (index >= delivery.size()) return nullptr;
    ReceivedMessage* const message = delivery.Read(index, scratch);
    if (message == nullptr) {
      session_.logger().Report("a message has failed", {Code::kInternal, "it cannot be read"});
      job.feed.Finish(delivery, index, Outcome::kRetry);
    } else if (MustDrop(job, index, *message) || IsUnwanted(job, *message)) {
      Drop(job, index, *message);
    } else {
      return message;
    }
  }
  job.feed.Park(delivery);
  return nullptr;
}

bool Listening::MustDrop(const Job& job, size_t index, const ReceivedMessage& message) const {
  if (job.feed.is_giving_up()) return true;
  if (!job.delivery->is_withdrawn() && !job.delivery->IsLost(index)) return false;
  // One of an official call is spared if RocketMQ would make it a dead letter, and it has no order to break.
  return job.delivery->is_encoded() || message.attempt < max_attempts_ || !MessageGroupOf(message).empty();
}

bool Listening::IsUnwanted(const Job& job, const ReceivedMessage& message) const {
  return HasExpired(message, job.feed.topic_ttl(), job.delivery->arrival(), job.feed.shard_clock()) ||
         channels_.HasLeft(message, job.delivery->arrival().at);
}

// The end of a stream or of the client frees a message. Without either, the server may still count it as ours. It does
// so even if it has refused to let us keep a message of a lost channel, since a listener could be at work. An expired
// one is not acknowledged, so that only the server can end a message.
void Listening::Drop(Job& job, size_t index, const ReceivedMessage& message) const {
  const bool may_be_of_lost_channel = job.delivery->IsLost(index) && !message.channel.empty();
  const bool is_freed_by_stream = job.delivery->is_encoded() && !may_be_of_lost_channel;
  const bool is_freed = MustDrop(job, index, message) && (is_freed_by_stream || job.feed.is_giving_up());
  is_freed ? job.feed.Finish(*job.delivery, index, std::nullopt) : job.feed.HandBack(*job.delivery, index);
}

// For a worker that has waited since it claimed the message. False: drop it.
bool Listening::AwaitTurn(Job& job, size_t index, const ReceivedMessage& message) {
  while (!MustDrop(job, index, message)) {
    if (job.feed.is_paused()) {
      giving_up_.WaitFor(kBetweenTurnLooks);
    } else if (job.feed.AwaitSure(job.delivery, index).code() != Code::kTimeout) {
      return !MustDrop(job, index, message);
    }
  }
  return false;
}

// No outcome: drop it.
std::optional<Outcome> Listening::Process(Job& job, size_t index, ReceivedMessage& message) {
  if (!options_.ledger) return Listen(job, index, message);
  bool is_dropped = false;
  const auto listen = [&](const ReceivedMessage& one) {
    is_dropped = !AwaitTurn(job, index, one) || IsUnwanted(job, one);  // the ledger may have taken long
    return is_dropped ? Outcome::kRetry : Listen(job, index, one);
  };
  const std::optional<Outcome> outcome =
      LedgerGuard(session_, *options_.ledger, giving_up_).Run(message, ledger_scope_, listen);
  return is_dropped ? std::nullopt : outcome;
}

Outcome Listening::Listen(Job& job, size_t index, const ReceivedMessage& message) {
  if (listeners_.batch) return ListenToBatch(job, {&index, 1}, {&message, 1})[0];
  job.messages = {&message, 1};
  job.indexes = &index;
  Outcome outcome = Outcome::kRetry;
  const Status called = Guarded("the listener", [&] { outcome = listeners_.single(message); });
  job.messages = {};
  if (!called.ok()) session_.logger().Report("a message has failed", called);
  return outcome;
}

std::vector<Outcome> Listening::ListenToBatch(Job& job, std::span<const size_t> indexes,
                                              std::span<const ReceivedMessage> messages) {
  job.messages = messages;
  job.indexes = indexes.data();
  BatchOutcome answer = Outcome::kRetry;
  session_.logger().Report("a batch has failed", Guarded("the listener", [&] { answer = listeners_.batch(messages); }));
  job.messages = {};
  if (const Outcome* const for_all = std::get_if<Outcome>(&answer)) return std::vector(messages.size(), *for_all);
  std::vector<Outcome> outcomes = std::get<std::vector<Outcome>>(std::move(answer));
  outcomes.resize(messages.size(), Outcome::kRetry);
  return outcomes;
}

}  // namespace fulmar::client::internal
