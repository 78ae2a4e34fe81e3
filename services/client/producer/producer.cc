#include "fulmar/client/producer.h"

#include <atomic>
#include <utility>

#include "services/client/producer/open_sends.h"
#include "services/client/producer/packer.h"

namespace fulmar::client {

using namespace internal;

namespace {

constexpr size_t kMaxWaitingChecks = 1024;  // the server asks again about those that are dropped
constexpr int kBadRequest = 40000;

Status CheckProducer(const ProducerOptions& options) {
  const BatchOptions& batch = options.batch;
  const RetryOptions& retry = options.retry;
  if (options.timeout <= Duration(0)) return Invalid("timeout must be above 0");
  if (batch.max_messages < 1 || batch.max_messages > kMaxBatch) return Invalid("batch.max_messages must be 1 to 1024");
  if (batch.max_bytes > kMaxBodyBytes) return Invalid("batch.max_bytes must be at most 4 MiB");
  if (options.buffer.max_messages == 0 || options.buffer.max_bytes == 0)
    return Invalid("buffer.max_messages and buffer.max_bytes must be above 0");
  if (retry.max_attempts < 0) return Invalid("retry.max_attempts must not be negative");
  if (retry.first_backoff <= Duration(0) || retry.max_backoff < retry.first_backoff)
    return Invalid("retry.first_backoff must be above 0, and at most retry.max_backoff");
  if (options.compression && (options.compression->level < 1 || options.compression->level > 9))
    return Invalid("compression.level must be 1 to 9");
  return {};
}

}  // namespace

class Producer::Impl {
 public:
  Impl(std::unique_ptr<Session> session, ProducerOptions options)
      : session_(std::move(session)), options_(std::move(options)) {
    if (options_.checker) session_->presence().on_check = std::bind_front(&Impl::OnCheck, this);
  }

  ~Impl() {
    Close(kForever);
    checks_.Stop();
    callbacks_.Stop();
    session_->Stop();
  }

  Session& session() { return *session_; }
  bool IsOwnThread() { return callbacks_.IsCurrent() || checks_.IsCurrent() || session_->loop().IsCurrent(); }

  Result<SendReceipt> SendAndWait(const Message& message, SendKind kind, const SendOptions& options) {
    Result<SendPtr> send = packer_.Pack(message, kind, options.timeout.value_or(options_.timeout));
    if (!send.ok()) return send.status();
    SendReceipt receipt;
    const Status status = session_->loop().Wait([&](const DoneStatus& done) {
      (*send)->done = Into(receipt, done);
      const Result<Intake::Wake> added = Admit(*send);
      added.ok() ? open_.TakeIn() : Discard (**send)(added.status());
    });
    // Not after a refusal: servers end the telemetry stream of a client that names a topic which it may not use.
    if (kind == SendKind::kPrepare && options_.checker && (status.ok() || IsTransient(status)))
      session_->loop().Post([this, topic = message.topic] { session_->Declare(topic); });
    return ResultOf(status, std::move(receipt));
  }

  void SendAsync(const Message& message, SendCallback&& done, const SendOptions& options) {
    Result<SendPtr> send = packer_.Pack(message, SendKind::kAsync, options.timeout.value_or(options_.timeout));
    if (!send.ok()) return Refuse(message, done, send.status());
    (*send)->done = std::move(done);
    const Result<Intake::Wake> wake = Admit(*send);
    if (!wake.ok()) return Refuse(message, Discard(**send), wake.status());
    if (*wake == Intake::Wake::kNow) session_->loop().Post([this] { open_.TakeIn(); });
    if (*wake == Intake::Wake::kAfterLinger) session_->loop().Post([this] { open_.TakeInAfterLinger(); });
  }

  void Resume(const GroupName& group) { intake_.Resume(group); }

  void Flush() {
    if (!MayWait()) return session_->loop().Post([this] { open_.TakeIn(); });
    Event flushed;
    session_->loop().Post([&] { open_.Flush([&] { callbacks_.Post([&] { flushed.Set(); }); }); });
    flushed.Wait();
  }

  Status End(const SendReceipt& half, Resolution resolution) {
    if (half.transaction_id.empty()) return Invalid("the receipt is not from Prepare()");
    return session_->CallAndWait({half.topic, half.shard}, [&](const Place& at, DoneStatus done) {
      session_->control().EndTransaction(at, half, resolution, Decider::kApplication, std::move(done));
    });
  }

  void Close(Duration grace) {
    closing_ = true;
    intake_.Close();
    session_->loop().Post([this, grace] {
      open_.Flush([this] { session_->Close([this] { callbacks_.Post([this] { AfterLastCallback(); }); }); });
      session_->loop().At(After(grace), [this] { open_.FailAll(Closed()); });
    });
    if (!IsOwnThread()) closed_.Wait();
  }

 private:
  // These two threads would wait for themselves.
  bool MayWait() { return !callbacks_.IsCurrent() && !session_->loop().IsCurrent(); }

  void Refuse(const Message& message, const SendCallback& done, const Status& why) {
    if (!MessageGroupOf(message).empty() && why.code() != Code::kGroupStopped)
      intake_.Stop({message.topic, MessageGroupOf(message)});
    RunCallback(done, why, session_->logger());
  }

  Result<Intake::Wake> Admit(SendPtr& send) {
    return intake_.Add(send, MayWait() ? options_.buffer.when_full : WhenFull::kRefuse);
  }

  void AfterLastCallback() {
    options_.checker ? checks_.Post([this] { closed_.Set(); }) : closed_.Set();
  }

  void OnCheck(const std::string& address, ReceivedMessage half, std::string transaction_id) {
    if (waiting_checks_ >= kMaxWaitingChecks) return;
    ++waiting_checks_;
    checks_.Post([this, address, half = std::move(half), id = std::move(transaction_id)] {
      --waiting_checks_;
      if (!closing_) Check({.topic = half.topic, .address = address}, half, id);
    });
  }

  void Check(const Place& at, const ReceivedMessage& half, const std::string& transaction_id) {
    Resolution resolution = Resolution::kUnknown;
    Status status = Guarded("the checker", [&] { resolution = options_.checker(half); });
    if (resolution != Resolution::kUnknown) {
      status = session_->loop().Wait([&](DoneStatus done) {
        session_->control().EndTransaction(at, {.message_id = half.id, .transaction_id = transaction_id}, resolution,
                                           Decider::kChecker, std::move(done));
      });
    }
    session_->logger().Report("the check of a transaction has failed", status);
  }

  const std::unique_ptr<Session> session_;
  const ProducerOptions options_;
  Packer packer_{options_};
  Intake intake_{options_};
  Workers callbacks_{1}, checks_{options_.checker ? 1U : 0U};
  OpenSends open_{*session_, options_, intake_, callbacks_};
  std::atomic<size_t> waiting_checks_ = 0;
  std::atomic<bool> closing_ = false;
  Event closed_;
};

void Producer::Deleter::operator()(Impl* impl) const { Destroy(impl); }

Result<Producer> Producer::Create(ConnectionOptions connection, ProducerOptions options) {
  if (Status checked = CheckProducer(options); !checked.ok()) return checked;
  Profile profile{.role = Role::kProducer, .is_present = options.checker != nullptr};
  for (const std::string& topic : options.topics) profile.subscriptions.push_back({topic});
  auto session = Session::Create(std::move(connection), std::move(profile));
  if (!session.ok()) return session.status();
  Producer producer(new Impl(*std::move(session), std::move(options)));
  if (Status started = producer.impl_->session().Start(); !started.ok()) return started;
  return producer;
}

Result<SendReceipt> Producer::Send(Message message, const SendOptions& options) {
  return impl_->SendAndWait(message, SendKind::kSync, options);
}

void Producer::SendAsync(Message message, SendCallback done, const SendOptions& options) {
  impl_->SendAsync(message, std::move(done), options);
}

std::future<Result<SendReceipt>> Producer::SendAsync(Message message, const SendOptions& options) {
  const auto promise = std::make_shared<std::promise<Result<SendReceipt>>>();
  std::future<Result<SendReceipt>> future = promise->get_future();
  const auto keep = [promise](Result<SendReceipt> result) { promise->set_value(std::move(result)); };
  SendAsync(std::move(message), keep, options);
  return future;
}

Result<SendReceipt> Producer::Prepare(Message message, const SendOptions& options) {
  return impl_->SendAndWait(message, SendKind::kPrepare, options);
}

// Only the shard that has made a handle can read it, and the others call it a bad request.
Result<std::string> Producer::Recall(const std::string& topic, const std::string& recall_handle) {
  Session& session = impl_->session();
  const Result<Route> route = session.WaitForRoute(topic);
  if (!route.ok()) return route.status();
  std::string id;
  Status status;
  for (const Shard& shard : *route) {
    status = session.CallAndWait({topic, shard.name}, [&](const Place& at, DoneStatus done) {
      session.control().Recall(at, recall_handle, Into(id, std::move(done)));
    });
    if (status.protocol_code() != kBadRequest) break;
  }
  return ResultOf(status, std::move(id));
}

void Producer::Resume(const std::string& topic, const std::string& message_group) {
  impl_->Resume({topic, message_group});
}

void Producer::Flush() { impl_->Flush(); }
Status Producer::Commit(const SendReceipt& prepared) { return impl_->End(prepared, Resolution::kCommit); }
Status Producer::Rollback(const SendReceipt& prepared) { return impl_->End(prepared, Resolution::kRollback); }
Statistics Producer::statistics() const { return impl_->session().ReadStatistics(); }
void Producer::Close(Duration grace) { impl_->Close(grace); }

}  // namespace fulmar::client
