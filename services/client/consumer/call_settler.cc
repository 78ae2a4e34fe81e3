#include "services/client/consumer/call_settler.h"

#include <algorithm>
#include <string>

namespace fulmar::client::internal {
namespace {

constexpr Duration kBetweenRefusals = std::chrono::seconds(1);
constexpr int kMostRefusals = 120;  // by then, a shard that refuses the heartbeats too has freed the messages

}  // namespace

Duration RetryDelay(const Settings& settings, int attempt) {
  const std::vector<Duration>& delays = settings.retry_delays;
  return delays.empty() ? std::chrono::seconds(1) : delays[std::min<size_t>(attempt, delays.size()) - 1];
}

void CallSettler::Settle(const DeliveryPtr& delivery, const Delivery::Finished& finished) {
  const auto settle = [&](const Ranges& ranges, std::optional<Outcome> outcome, Duration pause) {
    for (const IndexRange& range : ranges) {
      for (size_t i = range.first; i < range.first + range.count; ++i) {
        Entry entry{{delivery, &(*delivery)[i]}, finished.bytes / finished.messages};
        ++messages_;
        bytes_ += entry.bytes;
        outcome == Outcome::kAck ? acks_.push_back(std::move(entry)) : HandBack(entry, outcome, pause);
      }
    }
  };
  for (const auto& [outcome, ranges] : finished.outcomes) settle(ranges, outcome, Duration(0));
  for (const auto& [pause, ranges] : finished.handed_back) settle(ranges, std::nullopt, pause);
  if (!is_acking_) SendAcks();
}

void CallSettler::HandBack(const Entry& entry, std::optional<Outcome> outcome, Duration pause) {
  const auto hand_back = [this, message = entry.message, outcome, pause](const Place& at, const DoneStatus& done) {
    if (outcome == Outcome::kDeadLetter) return session_.control().DeadLetter(at, *message, done);
    if (pause > Duration(0)) return session_.control().PauseChannel(at, *message, pause, done);
    const Duration delay = RetryDelay(session_.presence().settings(), message->attempt);
    if (!outcome) return session_.control().ReturnUnseen(at, *message, delay, done);
    session_.control().ChangeInvisible(at, *message, delay,
                                       [done](const Result<std::string>& handle) { done(handle.status()); });
  };
  Insist(hand_back, [this, entry](const Status&) { Release({entry}); });
}

// One call at a time. What is finished meanwhile makes the next batch.
void CallSettler::SendAcks() {
  is_acking_ = !acks_.empty();
  if (!is_acking_) return;
  const auto end = acks_.begin() + static_cast<ptrdiff_t>(std::min(acks_.size(), kMaxBatch));
  const auto batch = std::make_shared<const std::vector<Entry>>(acks_.begin(), end);
  acks_.erase(acks_.begin(), end);
  const auto ack = [this, batch](const Place& at, const DoneStatus& done) {
    std::vector<const ReceivedMessage*> messages;
    for (const Entry& entry : *batch) messages.push_back(entry.message.get());
    session_.batches().Ack(at, messages, done);
  };
  Insist(ack, [this, batch](const Status& status) {
    if (status.ok()) session_.statistics().acknowledged += batch->size();
    if (!status.ok()) on_refused_(status);
    SendAcks();
    Release(*batch);
  });
}

// Without a time limit: the server would keep the message from everybody else for as long as this client lives.
void CallSettler::Insist(const Session::Attempt& attempt, const DoneStatus& done, int refusals) {
  const auto logged = [this, attempt](const Place& at, const DoneStatus& end) {
    attempt(at, [this, end](const Status& status) {
      session_.logger().Report("a message may come again", status);
      end(!status.ok() && giving_up_.is_set() ? Closed() : status);
    });
  };
  session_.Call(from_, Instant::max(), logged, [=, this](const Status& status) {
    if (status.code() != Code::kPermissionDenied || refusals == kMostRefusals) return done(status);
    // Credentials and rights change while it runs.
    session_.loop().At(After(kBetweenRefusals), [=, this] { Insist(attempt, done, refusals + 1); });
  });
}

void CallSettler::Release(const std::vector<Entry>& entries) {
  for (const Entry& entry : entries) bytes_ -= entry.bytes;
  messages_ -= entries.size();
  on_settled_();
}

}  // namespace fulmar::client::internal
