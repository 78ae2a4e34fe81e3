#include "services/gateway/passed_session_handler.h"

#include <utility>
#include <vector>

#include "services/v2/call_info_convert.h"
#include "services/v2/client_traits.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kReconnect = absl::Seconds(1);
constexpr size_t kMaxWaiting = 64;              // commands for a client that does not read; further ones stay with the shards
constexpr size_t kMaxUnwrittenBytes = 1 << 20;  // what the client says, for a shard that does not

}  // namespace

void PassedSessions::Stop() {
  for (PassedSession* session : std::vector<PassedSession*>(open.begin(), open.end())) session->End({grpc::StatusCode::UNAVAILABLE, "the gateway is stopping"});
}

void PassedSessions::OnNewLeader(const ShardsClient::Leader& leader) {
  for (PassedSession* session : open) session->Connect(leader);
}

void PassedSessions::OnTermination(const common::CallContext& call, std::string_view request) {
  if (v2edge::CallInfoOf(call).nonce != 0) return;  // our own client, which ends its streams, and may have others with this id
  apache::rocketmq::v2::NotifyClientTerminationRequest parsed;
  if (!parsed.ParseFromArray(request.data(), static_cast<int>(request.size()))) return;
  for (PassedSession* session : open) session->Forget(call, parsed.group().name());
}

void PassedSession::Forget(const common::CallContext& call, const std::string& group) {
  if (!settings_ || call.connection_id() != context().connection_id()) return;
  if (v2edge::CallInfoOf(call).client_id != v2edge::CallInfoOf(context()).client_id) return;
  if (settings_->settings().subscription().group().name() == group) settings_.reset();
}

PassedSession::PassedSession(common::ServerCall& call, PassedSessions& all)
    : ServerStream(call),
      all_(all),
      gets_repeated_settings_(v2edge::TraitsOf(v2edge::CallInfoOf(call.context()).language).overlooks_early_settings) {}

void PassedSession::Begin(common::ServerCall& call, PassedSessions& all) {
  const auto session = std::make_shared<PassedSession>(call, all);
  session->self_ = session;
  all.open.insert(session.get());
  session->StartSendInitialMetadata();  // at once: Rust waits for the headers before it does anything else
  session->StartRead(&session->heard_);
}

void PassedSession::OnReadDone(bool ok) {
  if (!ok) return End(grpc::Status::OK);  // the client is done or gone
  absl::erase_if(shards_, [this](const auto& shard) {
    if (shard.second.call->unsent_bytes() < kMaxUnwrittenBytes) return false;
    shard.second.call->Leave();
    ConnectLater();
    return true;
  });
  for (const auto& [name, shard] : shards_) shard.call->Write(common::ToOutBytes(heard_));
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
  ToShard& shard = shards_[leader.shard];
  if (shard.call != nullptr) {
    if (shard.term >= leader.term) return;
    shard.call->Leave();
  }
  shard.term = leader.term;
  shard.call = ShardCall::Start(*leader.link, {.service = v2edge::kMessagingService, .method = "Telemetry", .client = &context(), .tells_address = true}, [this](ShardCall&) { ReadShards(); });
  shard.call->Write(common::ToOutBytes(*settings_));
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

void PassedSession::ReadShards() {
  for (auto shard = shards_.begin(); shard != shards_.end();) {
    ShardCall& from = *shard->second.call;
    while (from.has_message() && waiting_.size() < kMaxWaiting) {
      const common::SharedBytes bytes = *from.Next();
      if (Command command; command.ParseFromArray(bytes.view().data(), static_cast<int>(bytes.size()))) OnCommand(command);
    }
    if (from.has_message() || !from.end().has_value()) {
      ++shard;
      continue;
    }
    from.Ignore();
    OnShardEnd(*from.end());
    shard = shards_.erase(shard);
  }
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
  waiting_.push_back(command);
  WriteNext();
}

void PassedSession::OnShardEnd(const absl::Status& status) {
  if (ending_) return;
  if (absl::IsAborted(status)) return call().Disconnect();  // by an operator
  // Its settings, or its credentials, are no good anywhere.
  if (absl::IsInvalidArgument(status) || absl::IsUnauthenticated(status)) return End({static_cast<grpc::StatusCode>(status.code()), std::string(status.message())});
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
  if (ok) ReadShards();
  ReadNext();
}

void PassedSession::OnCancel() {
  waiting_.clear();
  writing_ = false;
  End(grpc::Status::CANCELLED);
}

void PassedSession::OnDone() {
  if (connect_timer_ != 0) all_.loop.Cancel(std::exchange(connect_timer_, 0));
  for (const auto& [name, shard] : shards_) shard.call->Leave();
  shards_.clear();
  all_.open.erase(this);
  self_.reset();
}

}  // namespace fulmar::gateway
