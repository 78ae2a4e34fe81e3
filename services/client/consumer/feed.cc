#include "services/client/consumer/feed.h"

#include <algorithm>

namespace fulmar::client::internal {

Duration RetryDelay(const Settings& settings, int attempt) {
  const std::vector<Duration>& delays = settings.retry_delays;
  return delays.empty() ? std::chrono::seconds(1) : delays[std::min<size_t>(attempt, delays.size()) - 1];
}

void Feed::MoveTo(const std::string& address) {
  if (std::exchange(from_.address, address) != address) env_.session.Cancel(call_);
  Receive();
}

void Feed::Receive() {
  if (is_idle()) env_.on_idle();
  const PrefetchOptions& limits = env_.options.prefetch;
  if (from_.address.empty() || call_ != 0 || is_resting_) return;
  if (held_ >= limits.max_messages || held_bytes_ >= limits.max_bytes) return;
  const size_t room = limits.max_messages - held_, batch = env_.session.presence().settings().receive_batch;
  // While all threads have work, it waits until a call is worth its cost.
  if (held_ >= env_.options.threads && room < std::min(batch, limits.max_messages / 2)) return;
  // A receive that was given up may still wait at the broker. What it takes comes only with the next call.
  const Duration wait = Now() < wary_until_ ? std::chrono::seconds(1) : kLongPoll;
  call_ = env_.session.batches().Receive({from_, filter_, std::min(room, batch), wait}, std::nullopt, attempt_id_,
                                         [this, from = from_](auto messages) {
                                           call_ = 0;
                                           OnReceived(from, std::move(messages));
                                           Receive();
                                         });
}

void Feed::OnReceived(const Place& from, Result<std::vector<ReceivedMessage>> messages) {
  Session& session = env_.session;
  if (!messages.ok()) {
    session.logger().Report("cannot receive", messages.status());
    session.routes().Suspect(from, messages.status());
    wary_until_ = After(kLongPoll);
    is_resting_ = true;
    session.loop().At(After(Backoff(++failures_)), [this] {
      is_resting_ = false;
      Receive();
    });
    return;
  }
  failures_ = 0;
  if (messages->empty()) return;
  attempt_id_ = NewMessageId();
  Deliveries deliveries;
  for (ReceivedMessage& message : *messages) {
    held_bytes_ += message.body.size();
    deliveries.push_back(std::make_shared<ReceivedMessage>(std::move(message)));
  }
  held_ += deliveries.size();
  session.statistics().received += deliveries.size();
  session.statistics().pending += deliveries.size();
  env_.deliver(*this, deliveries);
}

void Feed::Settle(const Delivery& message, std::optional<Outcome> outcome) {
  Session& session = env_.session;
  if (!outcome) return Release({message});
  if (outcome == Outcome::kAck) {
    acks_.push_back(message);
    if (!std::exchange(is_acking_, true)) session.loop().At(Now(), [this] { SendAcks(); });
    return;
  }
  ++session.statistics().listener_failures;
  const auto hand_back = [&session, message, outcome](const Place& at, const DoneStatus& done) {
    if (outcome == Outcome::kDeadLetter) return session.control().DeadLetter(at, *message, done);
    session.control().ChangeInvisible(at, *message, RetryDelay(session.presence().settings(), message->attempt),
                                      [done](const Result<std::string>& handle) { done(handle.status()); });
  };
  Insist(hand_back, [this, message](const Status&) { Release({message}); });
}

// One call at a time. What is finished meanwhile makes the next batch.
void Feed::SendAcks() {
  is_acking_ = !acks_.empty();
  if (!is_acking_) return;
  const auto end = acks_.begin() + static_cast<ptrdiff_t>(std::min(acks_.size(), kMaxBatch));
  const auto batch = std::make_shared<const Deliveries>(acks_.begin(), end);
  acks_.erase(acks_.begin(), end);
  const auto ack = [this, batch](const Place& at, const DoneStatus& done) {
    std::vector<const ReceivedMessage*> messages;
    for (const Delivery& message : *batch) messages.push_back(message.get());
    env_.session.batches().Ack(at, messages, done);
  };
  Insist(ack, [this, batch](const Status& status) {
    if (status.ok()) env_.session.statistics().acknowledged += batch->size();
    SendAcks();
    Release(*batch);
  });
}

// Without a time limit: the server would keep the message from everybody else for as long as this client lives.
void Feed::Insist(const Session::Attempt& attempt, const DoneStatus& done) {
  const auto logged = [this, attempt](const Place& at, const DoneStatus& end) {
    attempt(at, [this, end](const Status& status) {
      env_.session.logger().Report("a message may come again", status);
      end(!status.ok() && env_.giving_up.is_set() ? Closed() : status);
    });
  };
  env_.session.Call(from_, Instant::max(), logged, done);
}

void Feed::Release(const Deliveries& messages) {
  for (const Delivery& message : messages) held_bytes_ -= message->body.size();
  held_ -= messages.size();
  env_.session.statistics().pending -= messages.size();
  Receive();
}

}  // namespace fulmar::client::internal
