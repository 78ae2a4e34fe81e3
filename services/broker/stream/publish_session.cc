// One Publish stream: each batch becomes one Shard::Send(), and the answers leave in the order of the batches.
#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/edge/fence_wire.h"
#include "services/broker/stream/stream_edge.h"
#include "services/broker/stream/stream_wire.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// Of one stream: enough for an entry of the log that is being synced, and for the next one.
constexpr size_t kMostUnansweredBytes = 8 << 20, kMostUnansweredBatches = 1024;

using SendResult = absl::StatusOr<std::vector<SendOutcome>>;

SendResult AllOrError(SendResult result) {
  if (!result.ok()) return result;
  const auto is_stored = [](const SendOutcome& outcome) { return outcome.status.ok(); };
  const auto failed = std::find_if_not(result->begin(), result->end(), is_stored);
  if (failed == result->end()) return result;
  // The outcomes differ, so a part may be stored. HaNotAvailable would invite the client to try another shard.
  if (absl::IsUnavailable(failed->status)) return errors::SlavePersistenceTimeout(failed->status.message());
  return failed->status;
}

class PublishSession final : public StreamSession {
 public:
  PublishSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call)
      : StreamSession(line, edge.loop), edge_(edge), call_(call), rpc_(edge.metrics.Of("Publish")) {}

  // What the shard has is answered first, so that the client need not repeat it.
  void Stop(const absl::Status& why) override {
    refusal_.Update(why);
    GoOn();
  }

 private:
  struct Pending {
    uint64_t sequence = 0;
    size_t bytes = 0;
    absl::Duration arrived;
    std::optional<absl::StatusOr<std::string>> response = std::nullopt;
  };

  bool HasRoomForRequest() const override {
    if (pending_.empty()) return true;
    // The first batch goes alone. It may wait for its topic to be created, and a later one would be refused for
    // overtaking it.
    return answered_ > 0 && pending_.size() < kMostUnansweredBatches && bytes_ < kMostUnansweredBytes &&
           edge_.counts->unanswered_bytes < edge_.max_unanswered_bytes;
  }

  void Take(std::string_view /*request*/) override {
    if (!refusal_.ok()) return;
    refusal_ = Send(OwnRequest());
    if (!refusal_.ok()) rpc_.Record(V2CodeOf(refusal_), absl::ZeroDuration());
  }

  absl::StatusOr<SendCommand> ToCommand(const PublishHead& head, const common::SharedBytes& request) {
    wire::SendRequest& send = edge_.send_request;
    if (!send.messages.empty() && send.messages.front().message_group.value_or("").empty()) {
      FULMAR_RETURN_IF_ERROR(edge_.CheckShard(head.shard));
    }
    for (wire::MessageFields& message : send.messages) {
      const wire::ResourceView& own = message.topic;
      if ((!own.name.empty() && own.name != topic_) || (!own.name_space.empty() && own.name_space != call_.name_space))
        return errors::BadRequest(
            absl::StrCat("a message names another topic than the stream's '", topic_, "'; leave its topic out"));
      message.topic.name = topic_;
    }
    return ToSendCommand(send, call_, edge_.limits, edge_.digester, edge_.clock.Now(), {.bytes = request});
  }

  absl::Status Send(const common::SharedBytes& request) {
    // Tiny messages take more memory than their bytes: a record's header and digest, and the structs around it.
    constexpr size_t kAroundMessageBytes = 512;
    FULMAR_ASSIGN_OR_RETURN(const PublishHead head, ReadPublishRequest(request.view(), topic_, edge_.send_request));
    absl::StatusOr<SendCommand> command = ToCommand(head, request);
    if (!command.ok()) return ErrorOfBatch(head.sequence, command.status());
    if (const absl::Status read = ReadFence(head.fence, *command); !read.ok()) return ErrorOfBatch(head.sequence, read);
    if (head.timeout_ms > 0) command->remaining = absl::Milliseconds(head.timeout_ms);
    if (head.first_sent_ms_ago > 0) command->first_passed_ago = absl::Milliseconds(head.first_sent_ms_ago);
    const uint64_t number = answered_ + pending_.size();
    const size_t bytes = request.size() + command->messages.size() * kAroundMessageBytes;
    pending_.push_back({.sequence = head.sequence, .bytes = bytes, .arrived = edge_.clock.Steady()});
    bytes_ += bytes;
    edge_.counts->unanswered_bytes += bytes;
    command->chain = chain_;
    command->number_in_chain = number;
    auto tell = OnLoop([this, number](const SendResult& result) { OnSent(pending_[number - answered_], result); });
    edge_.shard.Send(*std::move(command), [chain = chain_, number, tell = std::move(tell)](SendResult result) mutable {
      SendResult whole = AllOrError(std::move(result));
      chain->Answered(number, whole.ok());
      tell(std::move(whole));
    });
    return absl::OkStatus();
  }

  void OnSent(Pending& batch, const SendResult& result) {
    bytes_ -= batch.bytes;
    edge_.counts->unanswered_bytes -= batch.bytes;
    if (result.ok()) {
      batch.response.emplace(EncodePublished(batch.sequence, edge_.shard_name, *result));
      return;
    }
    batch.response.emplace(ErrorOfBatch(batch.sequence, result.status()));
    refusal_.Update(result.status());
  }

  void Advance() override {
    for (; !pending_.empty() && pending_.front().response.has_value(); pending_.pop_front(), ++answered_) {
      absl::StatusOr<std::string>& response = *pending_.front().response;
      rpc_.Record(V2CodeOf(response.status()), edge_.clock.Steady() - pending_.front().arrived);
      if (!response.ok()) return End(response.status());
      Answer(*std::move(response));
    }
    if (pending_.empty() && (requests_ended() || !refusal_.ok())) End(refusal_);
  }

  void OnEnd(StreamEnd /*how*/) override { chain_->Cut(); }

  StreamEdge& edge_;
  const v2edge::CallInfo call_;
  v2edge::RpcMetrics::Rpc& rpc_;
  const std::shared_ptr<SendChain> chain_ = std::make_shared<SendChain>();
  std::string topic_;  // as the client names it
  std::deque<Pending> pending_;
  uint64_t answered_ = 0;  // batches before those
  size_t bytes_ = 0;       // that the shard has
  absl::Status refusal_;   // why no further batch is taken
};

}  // namespace

std::shared_ptr<StreamSession> MakePublishSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call) {
  return std::make_shared<PublishSession>(edge, line, call);
}

}  // namespace fulmar::broker
