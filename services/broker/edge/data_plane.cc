#include "services/broker/edge/data_plane.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/edge/fence_wire.h"
#include "services/broker/api/delivered_handle.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/edge/packed_bodies.h"
#include "services/broker/edge/passing_wire.h"
#include "services/broker/edge/wire_replies.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"
#include "services/common/base/short_text.h"
#include "services/common/base/status.h"
#include "services/v2/client_traits.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kAnswerMargin = absl::Milliseconds(500);    // kept for the way back
constexpr absl::Duration kUnaskedMargin = absl::Milliseconds(1500);  // the same, where the client named no time and measures by its deadline
constexpr absl::Duration kUnaskedWait = absl::Seconds(20);
constexpr absl::Duration kPushMinimum = absl::Seconds(1);
constexpr int32_t kSqlFilter = 2;  // v2 FilterType
// 2 Mbit/s: what a slow line is taken to carry, while others share it. A client gives up an answer that is not complete at its deadline, and would get the
// same again.
constexpr double kSlowLineBytesPerSecond = 256 * 1024;
constexpr absl::Duration kMoreTime = absl::Seconds(1);  // that a new call must have to be worth asking for
// Receives of a broken connection are lost within this time of its telemetry stream. Shorter than the second after which clients open the next one.
constexpr absl::Duration kStreamEndWatch = absl::Milliseconds(500);
constexpr uint64_t kAroundRecordBytes = 2048;  // more than the names, the handle and the numbers that stand around a record in an answer
constexpr int kMessageNotFound = 40401;

std::string WholeName(const wire::ResourceView& resource, const v2edge::CallInfo& call) {
  return v2edge::WholeName(v2edge::EffectiveNamespace(resource.name_space, call.name_space), resource.name);
}

absl::Status CheckClient(const v2edge::CallInfo& call) {
  return call.client_id.empty() ? errors::ClientIdRequired("the header x-mq-client-id is missing") : absl::OkStatus();
}

absl::StatusOr<ReceiveCommand> ToReceiveCommand(const wire::ReceiveRequest& request, const v2edge::CallInfo& call, const DataPlaneOptions& options,
                                                FilterCache& filters) {
  FULMAR_RETURN_IF_ERROR(CheckClient(call));
  ReceiveCommand command;
  command.client = ClientOf(call);
  command.topic = WholeName(request.topic, call);
  command.group = WholeName(request.group, call);
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(command.topic));
  FULMAR_RETURN_IF_ERROR(index::CheckGroupName(command.group));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(command.group, command.topic));
  FULMAR_ASSIGN_OR_RETURN(command.filter, filters.Get(request.filter_type == kSqlFilter ? FilterKind::kSql : FilterKind::kTag, request.filter));
  command.max_messages = std::max(1, request.batch_size);
  command.auto_renew = request.auto_renew;
  command.makes_handles = true;
  command.invisible_duration = ToDuration(request.invisible_duration.value_or(wire::TimeView{}));
  std::optional<absl::Duration> asked;
  if (request.long_polling_timeout.has_value()) asked = ToDuration(*request.long_polling_timeout);
  command.wait = PollTime(asked, call.remaining, request.auto_renew, options.max_wait);
  command.attempt_id = std::string(request.attempt_id.value_or(""));
  const v2edge::ClientTraits traits = v2edge::TraitsOf(call.language);
  command.renews_channels = traits.omits_renewal_of_channels && !command.attempt_id.empty();
  if (traits.max_message_bytes > 0) command.max_bytes = traits.max_message_bytes - kAroundRecordBytes;
  return command;
}

absl::StatusOr<AckCommand> ToAckCommand(const wire::AckRequest& request, const v2edge::CallInfo& call) {
  FULMAR_RETURN_IF_ERROR(CheckClient(call));
  AckCommand command;
  command.client = ClientOf(call);
  command.topic = WholeName(request.topic, call);
  command.group = WholeName(request.group, call);
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(command.topic));
  FULMAR_RETURN_IF_ERROR(index::CheckGroupName(command.group));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(command.group, command.topic));
  if (request.entries.empty()) return errors::BadRequest("there is nothing to acknowledge");
  if (request.entries.size() > wire::kMaxAckEntries)
    return errors::PayloadTooLarge(absl::StrCat("more than ", wire::kMaxAckEntries, " receipt handles in one request"));
  return command;
}

absl::Status Malformed(std::string_view message) { return absl::InvalidArgumentError(absl::StrCat("the bytes are no ", message)); }

void GiveTimeOfBirth(absl::Time born, wire::SendRequest& request) {
  const timespec parts = absl::ToTimespec(born);
  for (wire::MessageFields& message : request.messages) {
    if (!message.born.has_value()) message.born = wire::TimeView{parts.tv_sec, static_cast<int32_t>(parts.tv_nsec)};
  }
}

std::string_view FenceIn(std::string_view send_request) {
  for (::fulmar::wire::Reader in(send_request); in.Next();) {
    if (in.field() == kFenceOfOfficialSend && in.Is(::fulmar::wire::WireType::kBytes)) return in.bytes();
  }
  return {};
}

}  // namespace

absl::Duration PollTime(std::optional<absl::Duration> asked, absl::Duration remaining, bool push_consumer, absl::Duration max_wait) {
  absl::Duration wait;
  if (asked.has_value()) wait = *asked;
  else wait = remaining == absl::InfiniteDuration() ? kUnaskedWait : remaining - kUnaskedMargin;
  if (push_consumer) wait = std::max(wait, kPushMinimum);
  return std::max(absl::ZeroDuration(), std::min({wait, max_wait, remaining - kAnswerMargin}));
}

size_t FittingMessages(const std::vector<size_t>& bytes, absl::Duration waited, absl::Duration left) {
  double room = absl::ToDoubleSeconds(left) * kSlowLineBytesPerSecond;
  size_t fitting = 0;
  while (fitting < bytes.size() && (room -= static_cast<double>(bytes[fitting])) >= 0) ++fitting;
  return fitting == 0 && waited < kMoreTime ? 1 : fitting;
}

struct DataPlane::OpenReceive {
  explicit OpenReceive(std::atomic<size_t>& open) : all_open(open), others(open++) {}
  ~OpenReceive() { --all_open; }

  std::atomic<size_t>& all_open;
  const size_t others;                    // that were open when it came
  std::unique_ptr<ReceiveStream> stream;  // null: cancelled
  ReceiveId parked = 0;
  common::Executor::TimerId error_timer = 0;
  absl::Status error;                     // what the timer will answer
  uint64_t client = 0;                    // ClientHash()
  std::string group;
  v2edge::CallInfo call;                  // its views last as long as `stream`
  DeliveryTarget target;
  v2edge::ClientTraits traits;
  uint64_t max_bytes = 0;                 // as ReceiveCommand's
  absl::Duration started;                 // on the steady clock
  absl::Duration error_at;                // the same: no error is told before
  absl::Duration until;                   // the same: the client's deadline
};

DataPlane::DataPlane(DataPlaneOptions options, Shard& shard, common::Executor& loop, common::Clock& clock, v2edge::RpcMetrics& metrics,
                     std::shared_ptr<Shared> shared)
    : options_(std::move(options)),
      shard_(shard),
      loop_(loop),
      clock_(clock),
      metrics_(metrics),
      send_rpc_(metrics.Of("SendMessage")),
      ack_rpc_(metrics.Of("AckMessage")),
      receive_rpc_(metrics.Of("ReceiveMessage")),
      shared_(shared != nullptr ? std::move(shared) : std::make_shared<Shared>()) {}

DataPlane::~DataPlane() = default;

DataPlane::UnaryReply DataPlane::Measured(v2edge::RpcMetrics::Rpc& rpc, UnaryReply reply) {
  return [this, &rpc, started = clock_.Steady(), reply = std::move(reply)](absl::StatusOr<std::string> response) mutable {
    rpc.Record(response.ok() ? wire::CodeIn(*response) : 0, clock_.Steady() - started);
    std::move(reply)(std::move(response));
  };
}

DataPlane::UnaryReply DataPlane::MeasuredSend(const v2edge::CallInfo& call, const wire::ResourceView& topic, UnaryReply reply) {
  return [this, call, name_space = common::ShortText(topic.name_space), name = common::ShortText(topic.name), started = clock_.Steady(),
          reply = std::move(reply)](absl::StatusOr<std::string> response) mutable {
    const int code = response.ok() ? wire::CodeIn(*response) : 0;
    send_rpc_.Record(code, clock_.Steady() - started);
    if (code != kV2Ok) {
      const std::string whole = WholeName(wire::ResourceView{name_space, name}, call);
      if (response.ok()) metrics_.NoteAnswer(call, {v2edge::CallKind::kSend, whole}, code, wire::TextIn(*response), wire::ReasonIn(*response));
      else metrics_.NoteAnswer(call, {v2edge::CallKind::kSend, whole}, response.status());
    }
    std::move(reply)(std::move(response));
  };
}

void DataPlane::Send(const v2edge::CallInfo& call, common::SharedBytes request, UnaryReply reply) {
  send_request_.Clear();
  Passing passing;
  const bool is_parsed = wire::ParseMessagesOf(request.view(), send_request_, [&passing](::fulmar::wire::Reader other) {
    if (other.field() == kPassingOfOfficialSend && other.Is(::fulmar::wire::WireType::kBytes)) DecodePassing(other.bytes(), passing);
  });
  if (passing.born) GiveTimeOfBirth(*passing.born, send_request_);
  reply = MeasuredSend(call, send_request_.messages.empty() ? wire::ResourceView() : send_request_.messages.front().topic, std::move(reply));
  if (!is_parsed) return std::move(reply)(Malformed("SendMessageRequest"));
  if (const absl::Status client = CheckClient(call); !client.ok()) return std::move(reply)(wire::EncodeStatus(client));
  const SendSource source{.bytes = std::move(request), .digests_later = true};
  absl::StatusOr<SendCommand> command = ToSendCommand(send_request_, call, options_.limits, digester_, clock_.Now(), source);
  if (!command.ok()) return std::move(reply)(wire::EncodeStatus(command.status()));
  if (command->messages.front().group_hash != 0) {
    const absl::Status read = ReadFence(FenceIn(source.bytes.view()), *command);
    if (!read.ok()) return std::move(reply)(wire::EncodeStatus(read));
  }
  command->remaining = call.remaining;
  command->first_passed_ago = passing.first_passed_ago;
  sends_.Send(*std::move(command), [this, reply = std::move(reply)](absl::StatusOr<std::vector<SendOutcome>> outcome) mutable {
    loop_.Post([reply = std::move(reply), outcome = std::move(outcome)]() mutable { std::move(reply)(wire::EncodeSendResponse(outcome)); });
  });
}

void DataPlane::Ack(const v2edge::CallInfo& call, std::string_view request, UnaryReply reply) {
  reply = Measured(ack_rpc_, std::move(reply));
  wire::AckRequest& ack = ack_request_;
  ack.group = ack.topic = {};
  ack.entries.clear();
  if (!wire::ParseAckRequest(request, ack)) return std::move(reply)(Malformed("AckMessageRequest"));
  AckEntries entries(ack.entries);
  absl::StatusOr<AckCommand> command = ToAckCommand(ack, call);
  if (!command.ok()) return std::move(reply)(wire::EncodeAckResponse(entries, command.status()));
  command->entries = entries;
  shard_.Ack(*std::move(command), [this, entries = std::move(entries), reply = std::move(reply)](absl::StatusOr<std::vector<absl::Status>> outcome) mutable {
    loop_.Post([entries = std::move(entries), reply = std::move(reply), outcome = std::move(outcome)]() mutable {
      std::move(reply)(wire::EncodeAckResponse(entries, outcome));
    });
  });
}

DataPlane::ReceiveCall DataPlane::Receive(const v2edge::CallInfo& call, std::string_view request, std::unique_ptr<ReceiveStream> stream) {
  wire::ReceiveRequest receive;
  if (!wire::ParseReceiveRequest(request, receive)) {
    receive_rpc_.Record(0, absl::ZeroDuration());
    const absl::Status malformed = Malformed("ReceiveMessageRequest");
    metrics_.NoteAnswer(call, {v2edge::CallKind::kReceive}, malformed);
    stream->Fail(malformed);
    return 0;
  }
  auto open = std::make_unique<OpenReceive>(shared_->open_receives);
  open->stream = std::move(stream);
  open->started = clock_.Steady();
  open->error_at = open->started + std::min(options_.error_delay, call.remaining - kAnswerMargin);
  open->until = open->started + call.remaining;
  open->client = ClientHash(call.client_id, call.nonce);
  open->call = call;
  open->group = WholeName(receive.group, call);
  open->target = {.name_space = std::string(v2edge::EffectiveNamespace(receive.topic.name_space, call.name_space)),
                  .topic = std::string(receive.topic.name),
                  .store_host = options_.store_host};
  if (open->others >= options_.max_open_receives) {
    Finish(std::move(open), errors::TooManyRequests(absl::StrCat(options_.max_open_receives, " receives are open, which is the limit")));
    return 0;
  }

  const ReceiveCall id = ++last_receive_;
  OpenReceive& entry = *(receives_[id] = std::move(open));
  stream_ends_.ReceiveOpened(entry.client, call.connection, entry.started);
  absl::StatusOr<ReceiveCommand> command = ToReceiveCommand(receive, call, options_, filters());
  if (!command.ok()) {
    OnReceived(id, command.status());
    return receives_.contains(id) ? id : 0;
  }
  entry.traits = v2edge::TraitsOf(call.language);
  entry.max_bytes = command->max_bytes;
  entry.parked = shard_.Receive(*std::move(command), [this, id](absl::StatusOr<std::vector<Delivered>> messages) mutable {
    loop_.Post([this, id, messages = std::move(messages)]() mutable { OnReceived(id, std::move(messages)); });
  });
  return id;
}

void DataPlane::CancelReceive(ReceiveCall call) {
  const auto found = receives_.find(call);
  if (found == receives_.end() || found->second->stream == nullptr) return;
  OpenReceive& open = *found->second;
  open.stream.reset();
  stream_ends_.ReceiveClosed(open.client, /*lost=*/true);
  receive_rpc_.Record(0, clock_.Steady() - open.started);
  if (open.error_timer != 0) {  // only its error was still to be told
    loop_.Cancel(open.error_timer);
    receives_.erase(found);
    return;
  }
  shard_.CancelReceive(open.parked);  // its answer removes the entry
}

void DataPlane::OnReceived(ReceiveCall call, absl::StatusOr<std::vector<Delivered>> messages) {
  const auto found = receives_.find(call);
  FULMAR_CHECK(found != receives_.end(), "a receive was answered twice");
  OpenReceive& open = *found->second;
  if (open.stream == nullptr) {
    if (messages.ok()) Return(std::move(open.group), *messages, 0);
    receives_.erase(found);
    return;
  }
  if (open.call.caller.is_limited() && messages.ok() && !messages->empty()) {  // his rights may have gone while he waited
    const absl::Status allowed = open.call.caller.CheckConsume(open.group, v2edge::WholeName(open.target.name_space, open.target.topic));
    if (!allowed.ok()) {
      Return(open.group, *messages, 0);
      messages = allowed;
    }
  }
  const absl::Duration early = open.error_at - clock_.Steady();
  if (!messages.ok() && V2CodeOf(messages.status()) != kMessageNotFound && !stopping_ && early > absl::ZeroDuration()) {
    open.error = messages.status();
    open.error_timer = loop_.After(early, [this, call] {
      std::unique_ptr<OpenReceive> failed = TakeOut(call);
      absl::Status error = std::move(failed->error);
      Finish(std::move(failed), std::move(error));
    });
    return;
  }
  Finish(TakeOut(call), std::move(messages));
}

std::unique_ptr<DataPlane::OpenReceive> DataPlane::TakeOut(ReceiveCall call) {
  const auto found = receives_.find(call);
  std::unique_ptr<OpenReceive> receive = std::move(found->second);
  receives_.erase(found);
  stream_ends_.ReceiveClosed(receive->client, /*lost=*/false);
  return receive;
}

void DataPlane::OnStreamOpen(const v2edge::CallInfo& call) { stream_ends_.StreamOpened(ClientHash(call.client_id, call.nonce), call.connection, clock_.Steady()); }

void DataPlane::OnStreamEnd(const v2edge::CallInfo& call, absl::AnyInvocable<void(ClientRef) &&> tell) {
  ClientRef client = ClientOf(call);
  const StreamEnds::Begun begun = stream_ends_.Begin(ClientHash(call.client_id, call.nonce), call.connection);
  if (begun.left.has_value()) client.left_ago_ms = absl::ToInt64Milliseconds(clock_.Steady() - *begun.left);
  if (!begun.is_watched) return std::move(tell)(std::move(client));
  auto end = [this, client = std::move(client), tell = std::move(tell)]() mutable {
    client.still_connected = stream_ends_.End(ClientHash(client.client_id, client.nonce));
    std::move(tell)(std::move(client));
  };
  if (stopping_) end();
  else loop_.After(kStreamEndWatch, std::move(end));
}

// Hands back what is too much to unpack at once, or would not arrive before the client's deadline.
void DataPlane::KeepWhatFits(const OpenReceive& receive, std::vector<Delivered>& messages) {
  record_bytes_.clear();
  const size_t ready = UnpackBodies(receive.traits, receive.max_bytes, digester_, messages);
  for (size_t i = 0; i < ready; ++i) record_bytes_.push_back(messages[i].record.size());
  const absl::Duration now = clock_.Steady();
  const size_t fitting = FittingMessages(record_bytes_, now - receive.started, receive.until - now);
  if (fitting == messages.size()) return;
  Return(receive.group, messages, fitting);
  messages.erase(messages.begin() + static_cast<ptrdiff_t>(fitting), messages.end());
}

void DataPlane::Finish(std::unique_ptr<OpenReceive> receive, absl::StatusOr<std::vector<Delivered>> messages) {
  if (!messages.ok() && V2CodeOf(messages.status()) != kMessageNotFound) {
    const std::string topic = v2edge::WholeName(receive->target.name_space, receive->target.topic);
    metrics_.NoteAnswer(receive->call, {v2edge::CallKind::kReceive, topic, receive->group}, messages.status());
  }
  if (messages.ok() && !messages->empty()) KeepWhatFits(*receive, *messages);
  if (messages.ok() && messages->empty()) messages = errors::MessageNotFound("no message came in time");
  receive_rpc_.Record(V2CodeOf(messages.status()), clock_.Steady() - receive->started);
  if (messages.ok()) ReplyMessages(*receive, *std::move(messages));
  else ReplyStatus(*receive->stream, messages.status());
}

void DataPlane::ReplyMessages(OpenReceive& receive, std::vector<Delivered> messages) {
  ReceiveAnswer answer = EncodeReceiveAnswer(absl::OkStatus(), messages, receive.target, clock_.Now());
  receive.stream->Reply(std::move(answer), [this, client = receive.client, group = std::move(receive.group),
                                           messages = std::move(messages)](size_t taken) mutable {
    if (taken <= messages.size()) stream_ends_.ReceiveLost(client);
    if (taken <= messages.size()) Return(std::move(group), messages, taken == 0 ? 0 : taken - 1);  // part 0 is the status
  });
}

void DataPlane::ReplyStatus(ReceiveStream& stream, const absl::Status& status) {
  stream.Reply(EncodeReceiveAnswer(status, {}, {}, clock_.Now()), [](size_t) {});
}

void DataPlane::Return(std::string group, const std::vector<Delivered>& messages, size_t first) {
  std::vector<std::string> handles;
  HandleText room;
  for (size_t i = first; i < messages.size(); ++i) handles.emplace_back(ReceiptHandleOf(messages[i], messages.front().source.get(), room));
  if (!handles.empty()) shard_.ReturnUndelivered(std::move(group), std::move(handles));
}

void DataPlane::Stop() {
  stopping_ = true;
  std::vector<ReceiveCall> delayed;
  for (const auto& [call, open] : receives_) {
    if (open->error_timer != 0) delayed.push_back(call);
  }
  for (const ReceiveCall call : delayed) {
    const std::unique_ptr<OpenReceive> open = TakeOut(call);
    loop_.Cancel(open->error_timer);
    ReplyStatus(*open->stream, open->error);
  }
}

}  // namespace fulmar::broker
