// One Consume stream: it keeps receives at the shard while its window has room, and passes settlements on.
//
//   kNew ─ Subscribe ─► kSubscribing ─ a first receive, which does not wait ─► kOpen ─► the end
#include <algorithm>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/api/delivered_handle.h"
#include "services/broker/edge/packed_bodies.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/stream/consume_commands.h"
#include "services/broker/stream/stream_edge.h"
#include "services/broker/stream/stream_wire.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kStreamReceiveWait = absl::Seconds(20);
// While batches are full, several receives are under way, so that the shard works while the edge writes.
constexpr size_t kReceivesWhenBehind = 4, kFullBatchBytes = 128 << 10;
constexpr size_t kMostUnwrittenBytes = 1 << 20;  // above it, no further receive begins
constexpr size_t kMostOpenSettlements = 64;

using Received = absl::StatusOr<std::vector<Delivered>>;
using Refused = absl::StatusOr<std::vector<BatchRange>>;

std::string BatchHandleOf(const HandleSource& source, std::span<const Delivered> messages) {
  std::vector<HandleRun> runs;
  for (const Delivered& one : messages) {
    AppendHandleRun({.queue = one.queue, .offset = one.offset, .attempt = one.attempt, .serial = one.serial}, runs);
  }
  return EncodeBatchHandle(source, runs, StoreSpanOf(messages));
}

class ConsumeSession final : public StreamSession {
 public:
  ConsumeSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call)
      : StreamSession(line, edge.loop),
        edge_(edge),
        call_(call),
        consume_rpc_(edge.metrics.Of("Consume")),
        settle_rpc_(edge.metrics.Of("Settle")) {}

 private:
  enum class Step { kNew, kSubscribing, kOpen };

  // ---- requests

  bool HasRoomForRequest() const override { return settlements_ < kMostOpenSettlements; }

  void Take(std::string_view bytes) override {
    if (step_ != Step::kNew && bytes == kRegistryEndsStream) {
      is_ended_by_registry_ = true;
      return;
    }
    stream::v1::ConsumeRequest request;
    absl::Status status = ReadConsumeRequest(bytes, step_ == Step::kNew, request);
    if (status.ok()) status = request.has_subscribe() ? Subscribe(request.subscribe()) : Settle(request.settle());
    if (!status.ok()) Fail(status);
  }

  absl::Status Subscribe(const stream::v1::Subscribe& request) {
    FULMAR_ASSIGN_OR_RETURN(receive_, ToStreamReceive(request, call_, edge_.filters));
    FULMAR_RETURN_IF_ERROR(edge_.CheckShard(request.shard()));
    receive_.stream = ++edge_.counts->last_stream;
    window_size_ = WindowOf(request);
    step_ = Step::kSubscribing;
    edge_.shard.ClientStream(receive_.client, +1);
    if (window_size_ == 0) {
      Open();
      return absl::OkStatus();
    }
    edge_.shard.Subscribe(receive_.client, receive_.group, {receive_.topic}, OnLoop([this](const absl::Status& status) {
                            if (!status.ok()) Fail(status);
                            if (!has_ended()) Receive();
                          }));
    return absl::OkStatus();
  }

  void Open() {
    step_ = Step::kOpen;
    receive_.wait = kStreamReceiveWait;
    Answer(EncodeSubscribed());
  }

  absl::Status Settle(const stream::v1::Settle& request) {
    FULMAR_RETURN_IF_ERROR(CheckRights());
    std::erase(window_, request.handle());
    ++settlements_;
    auto done = OnLoop([this, sequence = request.sequence(), began = edge_.clock.Steady()](const Refused& refused) {
      OnSettled(sequence, refused, edge_.clock.Steady() - began);
    });
    if (absl::StatusOr<SettleCommand> command = ToSettleCommand(request, receive_); command.ok()) {
      edge_.shard.Settle(*std::move(command), std::move(done));
    } else {
      done(command.status());
    }
    return absl::OkStatus();
  }

  void OnSettled(uint64_t sequence, const Refused& refused, absl::Duration took) {
    --settlements_;
    settle_rpc_.Record(
        refused.ok() && !refused->empty() ? apache::rocketmq::v2::INVALID_RECEIPT_HANDLE : V2CodeOf(refused.status()),
        took);
    if (has_ended()) return Release();
    if (absl::IsUnavailable(refused.status())) return End(refused.status());
    Answer(EncodeSettled(sequence, refused) + EncodeTime(edge_.clock.Now()));
  }

  absl::Status CheckRights() const { return call_.caller.CheckConsume(receive_.group, receive_.topic); }

  // ---- batches

  void Advance() override {
    if (unwritten_bytes() == 0) last_written_.clear();
    if (step_ == Step::kSubscribing) return;
    if (is_ended_by_registry_) {
      if (settlements_ == 0) End(errors::HaNotAvailable("the registry has ended the stream"));
      return;
    }
    if (requests_ended()) {
      if (settlements_ == 0) End(absl::OkStatus());
      return;
    }
    while (receives_.size() < (is_behind_ ? kReceivesWhenBehind : 1) &&
           window_.size() + receives_.size() < window_size_ && unwritten_bytes() < kMostUnwrittenBytes) {
      Receive();
    }
  }

  void Receive() {
    const uint64_t number = ++last_receive_;
    receive_.client.quota = call_.caller.quota();  // the file of users may have changed
    receives_[number] =
        edge_.shard.Receive(receive_, OnLoop([this, number, began = edge_.clock.Steady()](Received received) {
                              receives_.erase(number);
                              OnReceived(std::move(received), edge_.clock.Steady() - began);
                            }));
  }

  void OnReceived(Received received, absl::Duration took) {
    is_behind_ = false;
    // Rights may have gone while the receive waited.
    const absl::Status status = received.ok() && !has_ended() ? CheckRights() : received.status();
    if (!status.ok() && V2CodeOf(status) != apache::rocketmq::v2::MESSAGE_NOT_FOUND) Fail(status);
    if (step_ == Step::kSubscribing) Open();
    // A receive that has waited for definitions may have begun after the end.
    if (!received.ok()) return has_ended() && !absl::IsCancelled(status) ? Release() : void();
    const HandleSource& source = *received->front().source;
    const size_t fitting = has_ended() ? 0 : MakeFit(*received);
    const std::span<const Delivered> messages(*received);
    if (fitting < messages.size()) Return(BatchHandleOf(source, messages.subspan(fitting)));
    if (has_ended()) return Release();
    WriteBatch(source, messages.first(fitting));
    consume_rpc_.Record(kV2Ok, took);
  }

  // Unpacks compressed bodies, and returns how many messages fit into a response then: at least one.
  size_t MakeFit(std::vector<Delivered>& messages) {
    const uint64_t most = std::min<uint64_t>(receive_.max_bytes, 2 * edge_.limits.max_body_bytes + kMostUnwrittenBytes);
    const size_t ready = UnpackBodies({.unpacks = v2edge::Unpacks::kNothing}, most, edge_.digester, messages);
    size_t fitting = 1, bytes = messages.front().record.size();
    while (fitting < ready && (bytes += messages[fitting].record.size() + kHandleRunBytes) <= most) ++fitting;
    return fitting;
  }

  void WriteBatch(const HandleSource& source, std::span<const Delivered> messages) {
    const std::string& handle = window_.emplace_back(BatchHandleOf(source, messages));
    common::OutBytes batch = EncodeBatch(
        {.handle = handle, .shard = source.shard, .name_space = call_.name_space, .now = edge_.clock.Now()}, messages);
    is_behind_ = batch.size() >= kFullBatchBytes || std::ssize(messages) == receive_.max_messages;
    Write(std::move(batch));
    last_written_ = handle;
  }

  void Return(std::string handle) {
    edge_.shard.Settle(
        {.stream = StreamOf(receive_), .action = SettleCommand::Action::kReturn, .handle = std::move(handle)},
        [](const Refused&) {});
  }

  // ---- life and end

  // The client lives as long as its stream, also while a full window keeps it from calling.
  void OnTick() override {
    if (step_ == Step::kOpen) edge_.shard.TouchClient(receive_.client, window_size_ > 0 ? receive_.group : "");
  }

  void Fail(const absl::Status& why) {
    if (!has_ended()) consume_rpc_.Record(V2CodeOf(why), absl::ZeroDuration());
    End(why);
  }

  void OnEnd(StreamEnd how) override {
    if (step_ == Step::kNew) return;
    how_ended_ = is_ended_by_registry_ ? StreamEnd::kEndedByRegistry : how;
    for (const auto& [number, id] : receives_) edge_.shard.CancelReceive(id);
    // No attempt counts for what a client has left untouched, or cannot have got.
    for (std::string& handle : window_) {
      if ((how == StreamEnd::kClosed && receive_.auto_renew) || (how == StreamEnd::kBroken && handle == last_written_))
        Return(std::move(handle));
    }
    // The shard knows what this stream held, so it need not doubt what the client has got in other ways.
    receive_.client.still_connected = true;
    edge_.shard.ClientStream(receive_.client, -1);
    Release();
  }

  // Again after each command that has waited at the shard, and may have given messages to the stream since its end.
  void Release() {
    if (settlements_ == 0) edge_.shard.EndStream(StreamOf(receive_), how_ended_);
  }

  StreamEdge& edge_;
  const v2edge::CallInfo call_;
  v2edge::RpcMetrics::Rpc &consume_rpc_, &settle_rpc_;
  Step step_ = Step::kNew;
  ReceiveCommand receive_;
  size_t window_size_ = 0;
  std::deque<std::string> window_;                 // handles that no Settle has named yet
  std::string last_written_;                       // the handle of the last batch, until that has left
  absl::btree_map<uint64_t, ReceiveId> receives_;  // at the shard
  uint64_t last_receive_ = 0;
  size_t settlements_ = 0;  // at the shard
  bool is_behind_ = false, is_ended_by_registry_ = false;
  StreamEnd how_ended_ = StreamEnd::kClosed;
};

}  // namespace

std::shared_ptr<StreamSession> MakeConsumeSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call) {
  return std::make_shared<ConsumeSession>(edge, line, call);
}

}  // namespace fulmar::broker
