#include "services/client/producer/open_sends.h"

#include <algorithm>
#include <functional>

#include "services/client/base/pages.h"
#include "services/client/base/status_fields.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kBetweenExpiries(20);  // each looks at all open sends

Result<SendReceipt> ResultFor(const PendingSend& send, const Verdict& verdict) {
  if (!verdict.ok()) return verdict.details->status;
  SendReceipt receipt{.message_id = std::string(send.id),
                      .topic = *send.topic,
                      .shard = send.lane_has_stored ? send.lane->name : std::string(),
                      .offset = verdict.offset,
                      .dropped = verdict.offset < 0 && verdict.details == nullptr};
  if (verdict.details != nullptr) {
    receipt.recall_handle = verdict.details->recall_handle;
    receipt.transaction_id = verdict.details->transaction_id;
  }
  return receipt;
}

// Not kGroupStopped, which says that a message is not stored.
Status StoppedUnderWay(const PendingSend& send) {
  return {Code::kUnavailable,
          GroupStopped(send).message() + ". This one was under way, and may be stored after that one"};
}

}  // namespace

void RunCallback(const SendCallback& done, Result<SendReceipt>&& result, Logger& logger) {
  if (!done) return logger.Report("a send without a callback has failed", result.status());
  logger.Report("the answer to a send is lost", Guarded("its callback", [&] { done(std::move(result)); }));
}

TopicSender& OpenSends::SenderOf(const PendingSend& send) {
  const auto finish = [this](const SendPtr& one, Verdict&& verdict) { Finish(one, std::move(verdict)); };
  return senders_.try_emplace(send.topic, *send.topic, session_, outlets_, options_, finish).first->second;
}

void OpenSends::TakeInAfterLinger() {
  session_.loop().Cancel(linger_);
  linger_ = session_.loop().At(After(options_.batch.linger), [this] { TakeIn(); });
}

void OpenSends::TakeIn() {
  session_.loop().Cancel(linger_);
  auto [sends, again_after_linger] = intake_.Take();
  if (again_after_linger) TakeInAfterLinger();
  const Instant now = Now();
  for (size_t i = 0; i < sends.size(); ++i) {
    if (i + kLookAhead < sends.size()) Prefetch(sends[i + kLookAhead].get(), sizeof(PendingSend));
    SendPtr& send = sends[i];
    Open(send, now);
    TopicSender& sender = SenderOf(*send);
    send->message_group.empty() ? sender.Add(std::move(send)) : sender.groups().Add(*send);
  }
}

void OpenSends::Open(const SendPtr& send, Instant now) {
  send->opened = now;
  send->number = ++last_number_;
  send->among_open = &open_.emplace_back(send);
  ++session_.statistics().pending;
  ExpireAt(send->deadline);
}

void OpenSends::Finish(const SendPtr& send, Verdict&& verdict) {
  if (send->is_answered) return;
  const Sends stopped = LeaveGroup(send, verdict);
  // A shard stores no send without those before it.
  const bool may_be_stored = send->open_attempts > 0;
  Answer(*send, std::move(verdict));
  for (const SendPtr& later : stopped) {
    const bool is_in_doubt = may_be_stored && later->open_attempts > 0;
    Answer(*later, Verdict::Of({is_in_doubt ? StoppedUnderWay(*later) : GroupStopped(*later)}));
  }
}

// Returns the sends that must not follow it. The caller of a synchronous send hears of a failure before they go on.
Sends OpenSends::LeaveGroup(const SendPtr& send, const Verdict& verdict) {
  if (send->message_group.empty()) return {};
  const bool stops = !verdict.ok() && send->is_async;
  Sends stopped = SenderOf(*send).groups().Remove(*send, /*and_later=*/stops);
  if (stops)
    for (const SendPtr& fresh : intake_.StopAndTake(GroupOf(*send))) Open(stopped.emplace_back(fresh), Now());
  return stopped;
}

void OpenSends::Answer(PendingSend& send, Verdict&& verdict) {
  Statistics& statistics = session_.statistics();
  ++(verdict.ok() ? statistics.sent : statistics.send_failures);
  --statistics.pending;
  send.is_answered = true;
  SendPtr owner = std::move(*send.among_open);
  ++gaps_;
  if (send.is_async) {
    if (answers_.empty()) answers_.reserve(std::min(open_.size(), options_.batch.max_messages));
    answers_.emplace_back(std::move(owner), std::move(verdict));
    answered_bytes_ += send.bytes;
  } else {
    Result<SendReceipt> result = ResultFor(send, verdict);
    Discard(send)(std::move(result));
  }
  CloseGaps();
  if (!std::exchange(will_post_, true)) session_.loop().At(Now(), [this] { PostAnswers(); });
}

void OpenSends::CloseGaps() {
  for (; !open_.empty() && open_.front() == nullptr; open_.pop_front()) --gaps_;
  if (gaps_ < kMaxBatch + open_.size() / 4 * 3) return;
  gaps_ -= std::erase(open_, nullptr);
  for (SendPtr& send : open_) send->among_open = &send;
}

// On the thread of the callbacks. The strings of a receipt are made and freed there.
void OpenSends::RunCallbacks(const std::vector<Answered>& answers) {
  for (size_t i = 0; i < answers.size(); ++i) {
    if (i + 2 * kLookAhead < answers.size()) Prefetch(answers[i + 2 * kLookAhead].first.get(), sizeof(PendingSend));
    if (i + kLookAhead < answers.size()) {
      const std::string_view id = answers[i + kLookAhead].first->id;
      Prefetch(id.data(), id.size());
    }
    const auto& [send, verdict] = answers[i];
    Result<SendReceipt> result = ResultFor(*send, verdict);
    RunCallback(Discard(*send), std::move(result), session_.logger());
  }
}

// The room is free only when the thread of the callbacks gets to them, so slow callbacks cannot pile up.
void OpenSends::PostAnswers() {
  will_post_ = false;
  if (!answers_.empty()) {
    callbacks_.Post([this, answers = std::exchange(answers_, {}), bytes = std::exchange(answered_bytes_, 0)] {
      intake_.Release(answers.size(), bytes);
      RunCallbacks(answers);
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
  while (!open_.empty()) {
    PendingSend& send = *open_.front();
    if (send.line != nullptr) SenderOf(send).groups().Remove(send, /*and_later=*/false);
    Answer(send, Verdict::Of({why}));
  }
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
    if (send == nullptr || send->is_answered) continue;
    if (send->deadline > now) {
      ExpireAt(std::max(send->deadline, now + kBetweenExpiries));
      continue;
    }
    const Status cause = SenderOf(*send).Obstacle(*send);
    const std::string text = "the send to topic '" + *send->topic + "' has timed out: " + cause.message();
    Finish(send, Verdict::Of({Reworded(cause, Code::kTimeout, text)}));
  }
}

}  // namespace fulmar::client::internal
