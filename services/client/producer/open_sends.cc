#include "services/client/producer/open_sends.h"

#include <algorithm>
#include <functional>

namespace fulmar::client::internal {
namespace {

constexpr Duration kBetweenExpiries(20);  // each looks at all open sends

}  // namespace

void RunCallback(const SendCallback& done, Result<SendReceipt>&& result, Logger& logger) {
  if (!done) return logger.Report("a send without a callback has failed", result.status());
  logger.Report("the answer to a send is lost", Guarded("its callback", [&] { done(std::move(result)); }));
}

TopicSender& OpenSends::SenderOf(const std::string& topic) {
  const auto finish = [this](const SendPtr& send, Result<SendReceipt>&& result) { Finish(send, std::move(result)); };
  return senders_.try_emplace(topic, topic, session_, outlets_, options_, finish).first->second;
}

void OpenSends::TakeInAfterLinger() {
  session_.loop().Cancel(linger_);
  linger_ = session_.loop().At(After(options_.batch.linger), [this] { TakeIn(); });
}

void OpenSends::TakeIn() {
  session_.loop().Cancel(linger_);
  for (SendPtr& send : intake_.Take()) {
    Open(send);
    Message& message = send->message;
    if (message.id.empty()) message.id = NewMessageId();
    if (!message.message_group.empty()) {
      std::list<SendPtr>& line = groups_[GroupOf(message)];
      line.push_back(send);
      if (line.size() > 1) continue;
    }
    SenderOf(message.topic).Add(std::move(send));
  }
}

void OpenSends::Open(const SendPtr& send) {
  send->number = ++last_number_;
  send->among_open = open_.insert(open_.end(), send);
  ++session_.statistics().pending;
  ExpireAt(send->deadline);
}

void OpenSends::Finish(const SendPtr& send, Result<SendReceipt>&& result) {
  if (send->is_answered) return;
  const Sends stopped = LeaveGroup(send, result.status());
  Answer(*send, std::move(result));
  for (const SendPtr& later : stopped) Answer(*later, GroupStopped(later->message));
}

// Returns the sends that must not follow it. The caller of a synchronous send hears of a failure before they go on.
Sends OpenSends::LeaveGroup(const SendPtr& send, const Status& status) {
  if (send->message.message_group.empty()) return {};
  const auto group = groups_.find(GroupOf(send->message));
  std::list<SendPtr>& line = group->second;
  const bool was_first = line.front() == send;
  const auto next = line.erase(std::find(line.begin(), line.end(), send));
  Sends stopped;
  if (!status.ok() && send->is_async) {
    stopped.assign(next, line.end());
    line.erase(next, line.end());
    for (const SendPtr& fresh : intake_.StopAndTake(group->first)) Open(stopped.emplace_back(fresh));
  }
  if (was_first && !line.empty()) SenderOf(send->message.topic).Add(line.front());
  if (line.empty()) groups_.erase(group);
  return stopped;
}

void OpenSends::Answer(PendingSend& send, Result<SendReceipt>&& result) {
  Statistics& statistics = session_.statistics();
  ++(result.ok() ? statistics.sent : statistics.send_failures);
  --statistics.pending;
  send.is_answered = true;
  std::string().swap(send.message.body);  // a lane may hold the rest for a while
  if (send.is_async) {
    if (answers_.empty()) answers_.reserve(std::min(open_.size(), options_.batch.max_messages));
    answers_.emplace_back(std::exchange(send.done, nullptr), std::move(result));
    answered_bytes_ += send.bytes;
  } else {
    send.done(std::move(result));
  }
  open_.erase(send.among_open);
  if (!std::exchange(will_post_, true)) session_.loop().At(Now(), [this] { PostAnswers(); });
}

// The room is free only when the thread of the callbacks gets to them, so slow callbacks cannot pile up.
void OpenSends::PostAnswers() {
  will_post_ = false;
  if (!answers_.empty()) {
    callbacks_.Post([this, answers = std::exchange(answers_, {}), bytes = std::exchange(answered_bytes_, 0)]() mutable {
      intake_.Release(answers.size(), bytes);
      for (auto& [done, result] : answers) RunCallback(done, std::move(result), session_.logger());
    });
  }
  for (; !flushes_.empty() && (open_.empty() || open_.front()->number > flushes_.front().first); flushes_.pop_front())
    flushes_.front().second();
}

void OpenSends::Flush(Task done) {
  TakeIn();
  flushes_.emplace_back(last_number_, std::move(done));
  PostAnswers();
}

void OpenSends::FailAll(const Status& why) {
  groups_.clear();
  while (!open_.empty()) Answer(*open_.front(), why);
}

void OpenSends::ExpireAt(Instant time) {
  if (time >= expiry_.first) return;
  session_.loop().Cancel(expiry_);
  expiry_ = session_.loop().At(time, [this] { Expire(); });
}

void OpenSends::Expire() {
  expiry_.first = Instant::max();
  const Instant now = Now();
  for (const SendPtr& send : Sends(open_.begin(), open_.end())) {
    if (send->deadline > now) {
      ExpireAt(std::max(send->deadline, now + kBetweenExpiries));
      continue;
    }
    const std::string& topic = send->message.topic;
    const Status cause = SenderOf(topic).Obstacle(*send);
    Finish(send, Status(Code::kTimeout, "the send to topic '" + topic + "' has timed out: " + cause.message(),
                        cause.protocol_code()));
  }
}

}  // namespace fulmar::client::internal
