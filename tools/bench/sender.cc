#include "tools/bench/sender.h"

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "tools/bench/process.h"

namespace fulmar::bench {
namespace {

constexpr absl::Duration kSendTimeout = absl::Seconds(20);
// Refusals come back quickly; without a pause they would take the whole machine.
constexpr absl::Duration kPauseAfterRefusal = absl::Milliseconds(1);

}  // namespace

class Sender::Slot final : public UnaryCall {
 public:
  Slot(Sender& sender, int connection) : sender_(sender), connection_(connection) {}

  void Send(Request request, absl::Duration since) {
    since_ = since;
    first_ = request.first;
    if (sender_.streams_.empty()) return Start(sender_.engine_, connection_, kSendMessage, std::move(request.bytes.head), kSendTimeout);
    sender_.engine_.Post([this, request = std::move(request.bytes.body)]() mutable {
      PublishStream& stream = *sender_.streams_[static_cast<size_t>(connection_) % sender_.streams_.size()];
      stream.Send(std::move(request), [this](const absl::Status& status) { Done(status, {}); });
    });
  }
  int64_t first() const { return first_; }

 private:
  void Done(const absl::Status& status, std::string_view answer) override { sender_.OnAnswer(this, since_, status, answer); }

  Sender& sender_;
  const int connection_;
  absl::Duration since_;
  int64_t first_ = 0;
};

Sender::Sender(Engine& engine, SendOptions options)
    : engine_(engine), options_(std::move(options)), template_(options_.streams > 0 ? "" : options_.topic, options_.batch, options_.body_bytes, options_.kind) {
  for (int i = 0; i < options_.streams; ++i) streams_.push_back(std::make_unique<PublishStream>(engine, i, options_.topic));
  for (int i = 0; i < options_.in_flight; ++i) slots_.push_back(std::make_unique<Slot>(*this, i));
}

Sender::~Sender() {
  Stop();
  for (const auto& stream : streams_) {
    absl::Notification closed;
    engine_.Post([&] { stream->Close([&closed](const absl::Status&) { closed.Notify(); }); });
    closed.WaitForNotification();
  }
}

bool Sender::TakeDue(Slot* slot, absl::Duration& due) {
  const bool too_far_ahead = options_.max_ahead > 0 && ahead_ >= options_.max_ahead;
  if (!stopping_ && !too_far_ahead && (options_.rate == 0 || !overdue_.empty())) {
    if (options_.rate > 0) {
      due = overdue_.front();
      overdue_.pop_front();
    }
    ahead_ += options_.batch;
    ++busy_;
    return true;
  }
  idle_.push_back(slot);
  return false;
}

std::string Sender::IdPrefix() {
  absl::MutexLock lock(&mutex_);
  return template_.id_prefix();
}

Sender::Request Sender::NextRequest(absl::Duration due) {
  if (options_.vary) options_.vary(template_, begun_);
  Request request{.bytes = {}, .first = begun_};
  begun_ += options_.batch;
  if (streams_.empty()) request.bytes.head = template_.Next(due);
  else request.bytes.body = template_.LendNext(due);
  return request;
}

void Sender::Begin() {
  for (const auto& slot : slots_) {
    Request request;
    absl::Duration due = Now();
    {
      absl::MutexLock lock(&mutex_);
      if (!TakeDue(slot.get(), due)) continue;
      request = NextRequest(due);
    }
    slot->Send(std::move(request), due);
  }
  if (options_.rate > 0) pacer_ = std::thread([this] { PaceLoop(); });
}

void Sender::PaceLoop() {
  const absl::Duration step = absl::Seconds(options_.batch / options_.rate);
  for (absl::Duration due = Now() + step; !stopping_; due += step) {
    SleepUntil(due);
    Slot* slot = nullptr;
    Request request;
    {
      absl::MutexLock lock(&mutex_);
      if (idle_.empty()) {
        overdue_.push_back(due);
        continue;
      }
      slot = idle_.back();
      idle_.pop_back();
      ++busy_;
      request = NextRequest(due);
    }
    slot->Send(std::move(request), due);
  }
}

void Sender::OnAnswer(Slot* slot, absl::Duration since, const absl::Status& status, std::string_view answer) {
  std::string refused;
  if (!status.ok()) {
    refused = absl::StrCat("gRPC ", status.raw_code(), " ", status.message());
  } else if (!Parse(answer, response_)) {
    refused = "an answer that cannot be read";
  } else if (streams_.empty() && response_.status().code() != v2::OK) {
    refused = v2::Code_Name(response_.status().code());
  }
  const absl::Duration now = Now();
  if (measuring_ && refused.empty()) {
    counts_.latency.Add(now - since);
    counts_.messages += static_cast<uint64_t>(options_.batch);
  } else if (measuring_) {
    counts_.refused[refused] += static_cast<uint64_t>(options_.batch);
  }
  if (refused.empty()) {
    failures_in_a_row_ = 0;
    if (options_.ledger != nullptr) options_.ledger->Sent(static_cast<uint64_t>(slot->first()), static_cast<uint64_t>(options_.batch));
  } else {
    ++failures_in_a_row_;
    SleepUntil(now + kPauseAfterRefusal);
  }

  Request request;
  absl::Duration due = now;
  {
    absl::MutexLock lock(&mutex_);
    --busy_;
    if (!refused.empty()) ahead_ -= options_.batch;
    if (!TakeDue(slot, due)) return;
    request = NextRequest(due);
  }
  slot->Send(std::move(request), due);
}

void Sender::Consumed(int64_t messages) {
  if (options_.max_ahead == 0) return;
  std::vector<std::pair<Slot*, Request>> ready;
  absl::Duration due = Now();
  {
    absl::MutexLock lock(&mutex_);
    ahead_ -= messages;
    while (!idle_.empty()) {
      Slot* slot = idle_.back();
      idle_.pop_back();
      if (!TakeDue(slot, due)) break;
      ready.emplace_back(slot, NextRequest(due));
    }
  }
  for (auto& [slot, request] : ready) slot->Send(std::move(request), due);
}

void Sender::BeginMeasuring() { measuring_ = true; }

void Sender::EndMeasuring() { measuring_ = false; }

void Sender::Stop() {
  stopping_ = true;
  if (pacer_.joinable()) pacer_.join();
  absl::MutexLock lock(&mutex_);
  mutex_.Await(absl::Condition(+[](size_t* busy) { return *busy == 0; }, &busy_));
}

}  // namespace fulmar::bench
