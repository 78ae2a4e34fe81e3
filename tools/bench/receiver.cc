#include "tools/bench/receiver.h"

#include "absl/strings/str_cat.h"
#include "tools/bench/process.h"
#include "tools/bench/streams.h"

namespace fulmar::bench {
namespace {

constexpr absl::Duration kAckTimeout = absl::Seconds(20);
constexpr absl::Duration kPauseAfterFailure = absl::Milliseconds(5);

std::string ReceiveBytes(const ReceiveOptions& options) {
  v2::ReceiveMessageRequest request = ReceiveRequest(options.topic, options.group, options.batch, options.wait, options.invisible);
  request.set_auto_renew(options.push);
  return request.SerializeAsString();
}

}  // namespace

// Deletes itself.
class Receiver::Ack final : public UnaryCall {
 public:
  Ack(Receiver& receiver, int connection, const v2::AckMessageRequest& request)
      : receiver_(receiver), messages_(static_cast<uint64_t>(request.entries_size())) {
    ActAs(receiver_.ClientOf(connection));
    Start(receiver_.engine_, connection, kAckMessage, request.SerializeAsString(), kAckTimeout);
  }

 private:
  void Done(const absl::Status& status, std::string_view answer) override {
    v2::AckMessageResponse response;
    if (!status.ok()) {
      ++receiver_.counts_.failures[absl::StrCat("AckMessage: gRPC ", status.raw_code(), " ", status.message())];
    } else if (!Parse(answer, response) || response.status().code() != v2::OK) {
      ++receiver_.counts_.failures[absl::StrCat("AckMessage: ", v2::Code_Name(response.status().code()))];
    } else if (receiver_.measuring_) {
      receiver_.counts_.acknowledged += messages_;
    }
    receiver_.Ended();
    delete this;
  }

  Receiver& receiver_;
  const uint64_t messages_;
};

class Receiver::Stream final : public StreamCall {
 public:
  Stream(Receiver& receiver, int connection) : receiver_(receiver), connection_(connection) { ActAs(receiver.ClientOf(connection)); }

  void Open() {
    ++receiver_.open_;
    is_open_ = true;
    Start(receiver_.engine_, connection_, kReceiveMessage, receiver_.request_);
  }
  void CancelIfOpen() {
    if (is_open_) Cancel();
  }

 private:
  void Answer(std::string_view answer) override {
    v2::ReceiveMessageResponse& response = receiver_.response_;
    if (!Parse(answer, response)) {
      ++receiver_.counts_.failures["ReceiveMessage: an answer that cannot be read"];
      return;
    }
    if (response.has_status()) {
      const v2::Code code = response.status().code();
      if (code != v2::OK && code != v2::MESSAGE_NOT_FOUND) Failed(v2::Code_Name(code));
      return;
    }
    if (!response.has_message()) return;
    const v2::SystemProperties& system = response.message().system_properties();
    receiver_.TellLedger(system.message_id());
    receiver_.Count(1, response.message().body(), system.delivery_attempt(), receiver_.options_.clock());
    ++received_;
    if (!receiver_.options_.acknowledge) return;
    v2::AckMessageEntry* entry = ack_.add_entries();
    entry->set_message_id(system.message_id());
    entry->set_receipt_handle(system.receipt_handle());
    if (receiver_.options_.push) Acknowledge();
  }

  void Acknowledge() {
    ack_.mutable_group()->set_name(receiver_.options_.group);
    ack_.mutable_topic()->set_name(receiver_.options_.topic);
    {
      absl::MutexLock lock(&receiver_.mutex_);
      ++receiver_.busy_;
    }
    new Ack(receiver_, connection_, ack_);
    ack_.clear_entries();
  }

  void Done(const absl::Status& status) override {
    is_open_ = false;
    --receiver_.open_;
    const bool stopping = receiver_.stopping_;
    if (!status.ok() && !stopping) Failed(absl::StrCat("gRPC ", status.raw_code(), " ", status.message()));
    if (ack_.entries_size() > 0) Acknowledge();
    const int64_t received = received_;
    received_ = 0;
    if (receiver_.options_.again && !stopping) {
      Open();
    } else {
      receiver_.Ended();
    }
    if (received > 0 && receiver_.listener_) receiver_.listener_(received);
  }

  void Failed(const std::string& reason) {
    ++receiver_.counts_.failures[absl::StrCat("ReceiveMessage: ", reason)];
    SleepUntil(Now() + kPauseAfterFailure);
  }

  Receiver& receiver_;
  const int connection_;
  bool is_open_ = false;
  int64_t received_ = 0;
  v2::AckMessageRequest ack_;
};

class Receiver::Consume final : public ConsumeStream {
 public:
  Consume(Receiver& receiver, int connection) : receiver_(receiver), connection_(connection) {}

  void Start() {
    const ReceiveOptions& options = receiver_.options_;
    Subscribe(receiver_.engine_, connection_, options.topic, options.group, options.batch, options.invisible);
  }

 private:
  void OnBatch(const std::vector<Message>& messages) override {
    const absl::Duration now = receiver_.options_.clock();
    for (const Message& message : messages) receiver_.TellLedger(message.id);
    // Those of one send have the same stamp.
    for (auto first = messages.begin(), end = first; first != messages.end(); first = end) {
      const std::string_view stamp = first->body.substr(0, kStampBytes);
      while (end != messages.end() && end->attempt == first->attempt && end->body.starts_with(stamp)) ++end;
      receiver_.Count(static_cast<uint64_t>(end - first), stamp, first->attempt, now);
    }
    if (receiver_.listener_) receiver_.listener_(std::ssize(messages));
  }
  void OnSettled(int code, uint64_t messages) override {
    if (code != v2::OK) ++receiver_.counts_.failures[absl::StrCat("Settle: ", v2::Code_Name(code))];
    else if (receiver_.measuring_) receiver_.counts_.acknowledged += messages;
  }
  void OnEnded(const absl::Status& status) override {
    if (receiver_.stopping_) return receiver_.Ended();
    ++receiver_.counts_.failures[absl::StrCat("Consume: gRPC ", status.raw_code(), " ", status.message())];
    SleepUntil(Now() + kPauseAfterFailure);
    Start();
  }

  Receiver& receiver_;
  const int connection_;
};

void Receiver::TellLedger(std::string_view id) {
  if (options_.ledger == nullptr) return;
  if (const std::optional<uint64_t> number = NumberOf(id, options_.id_prefix)) options_.ledger->Received(*number);
}

void Receiver::Count(uint64_t messages, std::string_view body, int attempt, absl::Duration now) {
  total_received_ += messages;
  if (!measuring_) return;
  counts_.received += messages;
  if (attempt > 1) counts_.redelivered += messages;
  if (const std::optional<absl::Duration> stamp = StampOf(body)) counts_.latency.Add(now - *stamp, messages);
}

Receiver::Receiver(Engine& engine, ReceiveOptions options)
    : engine_(engine),
      options_(std::move(options)),
      request_(ReceiveBytes(options_)) {
  for (int i = 0; i < options_.receives; ++i) {
    if (options_.stream) consumes_.push_back(std::make_unique<Consume>(*this, i));
    else streams_.push_back(std::make_unique<Stream>(*this, i));
  }
}

Receiver::~Receiver() { Stop(); }

void Receiver::Begin() {
  {
    absl::MutexLock lock(&mutex_);
    busy_ += options_.receives;
  }
  engine_.Post([this] {
    for (const auto& stream : streams_) stream->Open();
    for (const auto& consume : consumes_) consume->Start();
  });
}

void Receiver::BeginMeasuring() { measuring_ = true; }

void Receiver::EndMeasuring() { measuring_ = false; }

void Receiver::Ended() {
  absl::MutexLock lock(&mutex_);
  --busy_;
}

void Receiver::Stop() {
  if (!stopping_.exchange(true)) {
    engine_.Post([this] {
      for (const auto& stream : streams_) stream->CancelIfOpen();
      for (const auto& consume : consumes_) consume->Close();
    });
  }
  const absl::Condition is_idle(+[](int* busy) { return *busy == 0; }, &busy_);
  absl::MutexLock lock(&mutex_);
  if (mutex_.AwaitWithTimeout(is_idle, kAckTimeout)) return;
  for (const auto& consume : consumes_) consume->Cancel();
  mutex_.Await(is_idle);
}

}  // namespace fulmar::bench
