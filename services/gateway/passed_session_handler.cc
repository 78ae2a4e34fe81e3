#include "services/gateway/passed_session_handler.h"

#include <utility>
#include <vector>

#include "services/v2/call_info_convert.h"
#include "services/v2/client_traits.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kReconnect = absl::Seconds(1);
constexpr size_t kMaxWaiting = 64;   // commands for a client that does not read
constexpr int kMaxUnwritten = 64;    // what the client says, for a shard that does not
constexpr size_t kMaxUnwrittenBytes = 1 << 20;

}  // namespace

// The stream to one shard. It can outlive the client's.
class PassedSession::ToShard final : public common::ClientStream<Command, Command> {
 public:
  ToShard(const ShardsClient::Leader& leader, std::shared_ptr<PassedSession> client)
      : ClientStream(*leader.client, "Telemetry"), shard_(leader.shard), term_(leader.term), client_(std::move(client)) {
    context().set_wait_for_ready(true);  // of a broker that restarts
  }
  const std::string& shard() const { return shard_; }
  uint64_t term() const { return term_; }

 private:
  void OnMessage(Command& command) override {
    client_->all_.loop.Post([client = client_, command] { client->OnCommand(command); });
  }
  void OnEnd(const grpc::Status& status) override {
    client_->all_.loop.Post([self = std::static_pointer_cast<ToShard>(shared_from_this()), status] { self->client_->OnShardEnd(*self, status); });
  }

  const std::string shard_;
  const uint64_t term_;
  const std::shared_ptr<PassedSession> client_;
};

void PassedSessions::Stop() {
  for (PassedSession* session : std::vector<PassedSession*>(open.begin(), open.end())) session->End({grpc::StatusCode::UNAVAILABLE, "the gateway is stopping"});
}

void PassedSessions::OnNewLeader(const ShardsClient::Leader& leader) {
  for (PassedSession* session : open) session->Connect(leader);
}

PassedSession::PassedSession(common::ServerCall& call, common::RpcMetadata metadata, PassedSessions& all)
    : ServerStream(call),
      metadata_(std::move(metadata)),
      all_(all),
      gets_repeated_settings_(v2edge::TraitsOf(v2edge::CallInfoOf(call.context()).language).overlooks_early_settings) {}

void PassedSession::Begin(common::ServerCall& call, common::RpcMetadata metadata, PassedSessions& all) {
  const auto session = std::make_shared<PassedSession>(call, std::move(metadata), all);
  session->self_ = session;
  all.open.insert(session.get());
  session->StartSendInitialMetadata();  // at once: Rust waits for the headers before it does anything else
  session->StartRead(&session->heard_);
}

void PassedSession::OnReadDone(bool ok) {
  if (!ok) return End(grpc::Status::OK);  // the client is done or gone
  for (const auto& [name, shard] : shards_) {
    if (shard->unwritten() < kMaxUnwritten && shard->unwritten_bytes() < kMaxUnwrittenBytes) shard->Write(heard_);
    else shard->Cancel();  // OnShardEnd() opens it anew
  }
  if (heard_.has_settings()) {
    settings_ = heard_;
    settings_asked_ = true;
    ConnectAll();
  }
  // Who does not read is not heard either: the answers to its settings would pile up.
  wants_read_ = true;
  ReadNext();
}

void PassedSession::ReadNext() {
  if (writing_ || !waiting_.empty() || ending_ || !std::exchange(wants_read_, false)) return;
  StartRead(&heard_);
}

void PassedSession::Connect(const ShardsClient::Leader& leader) {
  if (ending_ || !settings_) return;
  std::shared_ptr<ToShard>& shard = shards_[leader.shard];
  if (shard != nullptr) {
    if (shard->term() >= leader.term) return;
    shard->Cancel();
  }
  shard = std::make_shared<ToShard>(leader, self_);
  for (const auto& [key, value] : metadata_) shard->context().AddMetadata(key, value);
  shard->Start();
  shard->Write(*settings_);
}

void PassedSession::ConnectAll() {
  for (const ShardsClient::Leader& leader : all_.shards.All()) Connect(leader);
}

void PassedSession::ConnectLater() {
  if (connect_timer_ != 0) return;
  connect_timer_ = all_.loop.After(kReconnect, [self = shared_from_this()] {
    self->connect_timer_ = 0;
    self->ConnectAll();
  });
}

void PassedSession::OnCommand(const Command& command) {
  // One with a status alone refuses the settings.
  const bool answers_settings = command.has_settings() || command.command_case() == Command::COMMAND_NOT_SET;
  if (ending_) return;
  if (answers_settings) {
    // All shards answer, and all of them tell of a new retry policy.
    std::string policy = command.settings().backoff_policy().SerializeAsString();
    const bool is_needed = command.has_settings() && (policy != policy_ || (gets_repeated_settings_ && waiting_.empty()));
    if (!std::exchange(settings_asked_, false) && !is_needed) return;
    policy_ = std::move(policy);
  }
  if (waiting_.size() >= kMaxWaiting) return End({grpc::StatusCode::RESOURCE_EXHAUSTED, "the client does not read its telemetry stream"});
  waiting_.push_back(command);
  WriteNext();
}

void PassedSession::OnShardEnd(const ToShard& ended, const grpc::Status& status) {
  const auto shard = shards_.find(ended.shard());
  if (shard == shards_.end() || shard->second.get() != &ended) return;  // another one leads
  shards_.erase(shard);
  if (ending_) return;
  // Its settings, or its credentials, are no good anywhere.
  if (status.error_code() == grpc::StatusCode::INVALID_ARGUMENT || status.error_code() == grpc::StatusCode::UNAUTHENTICATED) return End(status);
  ConnectLater();
}

void PassedSession::End(grpc::Status status) {
  if (!ending_) ending_ = std::move(status);
  WriteNext();
}

// Goes on with the one thing that may be under way: a write, or at last the end.
void PassedSession::WriteNext() {
  if (writing_) return;
  if (!waiting_.empty()) {
    writing_ = true;
    StartWrite(waiting_.front());
    waiting_.pop_front();
  } else if (ending_) {
    Finish(*ending_);
  }
}

void PassedSession::OnWriteDone(bool ok) {
  writing_ = false;
  if (!ok) waiting_.clear();
  WriteNext();
  ReadNext();
}

void PassedSession::OnCancel() {
  waiting_.clear();
  writing_ = false;
  End(grpc::Status::CANCELLED);
}

void PassedSession::OnDone() {
  if (connect_timer_ != 0) all_.loop.Cancel(std::exchange(connect_timer_, 0));
  for (const auto& [name, shard] : shards_) shard->Cancel();
  shards_.clear();
  all_.open.erase(this);
  self_.reset();
}

}  // namespace fulmar::gateway
