#include "services/gateway/passed_call_handler.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "apache/rocketmq/v2/definition.pb.h"
#include "services/broker/edge/wire_replies.h"
#include "services/common/base/errors.h"
#include "services/gateway/refusal.h"
#include "services/v2/call_info_convert.h"
#include "services/v2/messaging_service_handler.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kAnswerMargin = absl::Milliseconds(200);  // of the client's time, kept for the way back
// The first repeat comes at once: most calls were on a connection that has just ended, or have other shards to go to.
constexpr absl::Duration kShortPause = absl::Milliseconds(50), kLongPause = absl::Milliseconds(200);
constexpr size_t kCallBytes = 4096;  // of memory, beside the request

absl::Duration TimeFor(const common::CallContext& context, absl::Duration now) {
  return now + std::max(context.Remaining() - kAnswerMargin, absl::Milliseconds(1));
}

// A producer may choose one of its topic's shards, except for a message group or a dedup window.
CallTarget TargetWithChoice(const PassedMethod& method, std::string_view request, const common::CallContext& context, ShardsClient& shards) {
  CallTarget target = TargetOf(method, request, v2edge::NamespaceOf(context));
  const std::string_view chosen = target.is_send ? context.Header("x-fulmar-shard") : "";
  if (chosen.empty() || !target.message_group.empty()) return target;
  const std::vector<std::string> holders = shards.ChoicesOf(target.topic);
  if (holders.size() > 1 && std::find(holders.begin(), holders.end(), chosen) != holders.end()) target.shard = chosen;
  return target;
}

}  // namespace

absl::Status ErrorOf(const absl::Status& status, std::string_view shard) {
  const std::string text = absl::StrCat(shard, ": ", status.message());
  switch (status.code()) {
    case absl::StatusCode::kDeadlineExceeded: return errors::ProxyTimeout(absl::StrCat(shard, " did not answer in time"));
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kCancelled: return errors::HaNotAvailable(text);
    case absl::StatusCode::kResourceExhausted: return errors::TooManyRequests(text);
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kUnimplemented: return errors::BadRequest(text);
    default: return errors::InternalServerError(text);
  }
}

absl::Status ErrorIn(std::string_view answer) {
  const int code = broker::wire::CodeIn(answer);
  if (code != apache::rocketmq::v2::HA_NOT_AVAILABLE && code != apache::rocketmq::v2::SLAVE_PERSISTENCE_TIMEOUT) return absl::OkStatus();
  const auto text = FieldAt(answer, {1, 2});
  return code == apache::rocketmq::v2::HA_NOT_AVAILABLE ? errors::HaNotAvailable(text) : errors::SlavePersistenceTimeout(text);
}

void PassedCalls::OnNewLeader(const ShardsClient::Leader& leader) {
  for (const std::shared_ptr<PassedCall>& call : InOrder()) call->OnNewLeader(leader);
}

void PassedCalls::Stop() {
  stopping = true;
  for (const std::shared_ptr<PassedCall>& call : InOrder()) call->Stop();
}

std::vector<std::shared_ptr<PassedCall>> PassedCalls::InOrder() const {
  std::vector<std::shared_ptr<PassedCall>> calls;
  for (PassedCall* call : open) calls.push_back(call->shared_from_this());
  std::sort(calls.begin(), calls.end(), [](const auto& a, const auto& b) { return a->number() < b->number(); });
  return calls;
}

PassedCall::PassedCall(common::ServerCall& call, PassedCalls& all, const PassedMethod& method)
    : ServerReactor(call),
      all_(all),
      method_(method),
      request_(Own()),
      target_(TargetWithChoice(method, request_.view(), call.context(), all.shards)),
      number_(++all.last_number),
      started_(all.clock.Steady()),
      until_(TimeFor(call.context(), started_)) {}

void PassedCall::Begin() {
  self_ = shared_from_this();
  all_.open.insert(this);
  const size_t bytes = all_.load.request_bytes += request_.size() + kCallBytes;
  if (is_stream() && ++all_.load.streams > all_.options.max_streams)
    return Refuse(errors::TooManyRequests(absl::StrCat(all_.options.max_streams, " receives are open, which is the limit")));
  if (bytes > all_.options.max_request_bytes)
    return Refuse(errors::TooManyRequests(absl::StrCat("calls with ", bytes, " bytes are under way, which is the limit")));
  if (!is_stream() && until_ == absl::InfiniteDuration()) until_ = started_ + all_.options.timeout;
  patience_ = until_;
  FindLeader();
}

void PassedCall::FindLeader() {
  const absl::Duration left = until_ - all_.clock.Steady();
  if (left <= absl::ZeroDuration()) return Refuse(why_);
  absl::StatusOr<ShardsClient::Leader> leader = Find(asked_.shard);
  if (!leader.ok()) return Fail(leader.status());
  asked_ = *std::move(leader);
  if (tries_++ > 0) all_.repeated.Add();
  step_ = Step::kAsked;
  Ask(asked_, left);
}

void PassedCall::Fail(const absl::Status& why) {
  // A producer that has chosen the shard chooses again.
  const bool is_chosen = method_.shard_in == ShardIn::kNothing && !target_.shard.empty();
  if (is_chosen && absl::IsUnavailable(why)) return Refuse(why);
  const absl::Duration now = all_.clock.Steady();
  if (all_.stopping || method_.repeat == Repeat::kNo || !absl::IsUnavailable(why) || now >= patience_) return Refuse(why);
  step_ = Step::kLooking;
  why_ = why;
  if (patience_ == absl::InfiniteDuration()) patience_ = now + all_.options.timeout;
  const absl::Duration pause = std::min(pause_, patience_ - now);
  if (pause > absl::ZeroDuration() && !std::exchange(waited_, true)) all_.waited.Add();
  pause_ = std::clamp(2 * pause_, kShortPause, kLongPause);
  timer_ = all_.loop.After(pause, [self = shared_from_this()] {
    self->timer_ = 0;
    self->FindLeader();
  });
}

void PassedCall::OnNewLeader(const ShardsClient::Leader& leader) {
  if (step_ == Step::kLooking && (target_.shard.empty() || target_.shard == leader.shard)) {
    CancelTimer();
    pause_ = absl::ZeroDuration();
    FindLeader();
  } else if (step_ == Step::kAsked && IsConcernedBy(leader) && method_.repeat == Repeat::kYes) {
    Leave();
    why_ = errors::HaNotAvailable(absl::StrCat(leader.name, " leads now"));
    FindLeader();
  }
}

std::shared_ptr<ShardCall> PassedCall::PassTo(const ShardsClient::Leader& leader, absl::Duration timeout, ShardCall::Wake wake, std::string_view suffix) {
  std::shared_ptr<ShardCall> shard =
      ShardCall::Start(*leader.link, {.service = v2edge::kMessagingService, .method = method_.name, .client = &context(), .timeout = timeout}, std::move(wake));
  shard->Write({.head = {}, .body = suffix.empty() ? request_ : common::SharedBytes(absl::StrCat(request_.view(), suffix))});
  shard->WritesDone();
  return shard;
}

void PassedCall::Reply(common::SharedBytes answer) {
  BeginReply(answer.view());
  call().Answer(common::OutBytes{.head = {}, .body = std::move(answer)});
}

void PassedCall::BeginReply(std::string_view first) {
  step_ = Step::kAnswered;
  code_ = broker::wire::CodeIn(first);
  const std::optional<v2edge::CallKind> kind = code_ == kV2Ok ? std::nullopt : v2edge::KindOfMethod(method_.name);
  if (!kind) return;
  const v2edge::CallInfo client = v2edge::CallInfoOf(context());
  const std::string_view group = *kind == v2edge::CallKind::kReceive ? FieldAt(request_.view(), {1}) : std::string_view();
  const std::string whole = v2edge::WholeName(v2edge::EffectiveNamespace(FieldAt(group, {1}), client.name_space), FieldAt(group, {2}));
  all_.metrics.NoteAnswer(client, {*kind, target_.topic, whole}, code_, broker::wire::TextIn(first), broker::wire::ReasonIn(first));
}

void PassedCall::Refuse(const absl::Status& why) {
  step_ = Step::kRefused;
  why_ = why;
  const absl::Duration pause = std::min(started_ + all_.options.error_delay, until_) - all_.clock.Steady();
  if (!is_stream() || all_.stopping || pause <= absl::ZeroDuration()) return ReplyRefusal();
  timer_ = all_.loop.After(pause, [self = shared_from_this()] {
    self->timer_ = 0;
    self->ReplyRefusal();
  });
}

void PassedCall::ReplyRefusal() {
  // HaNotAvailable tells a producer that nothing is stored, so it would repeat the send without a mark, or elsewhere.
  if (MayBeStored() && absl::IsUnavailable(why_)) why_ = errors::SlavePersistenceTimeout(why_.message());
  Reply(common::SharedBytes(Refusal(method_, request_.view(), why_)));
}

void PassedCall::Stop() {
  if (timer_ == 0) return;  // a leader has it
  CancelTimer();
  ReplyRefusal();
}

void PassedCall::CancelTimer() {
  if (timer_ != 0) all_.loop.Cancel(std::exchange(timer_, 0));
}

void PassedCall::OnCancel() {
  CancelTimer();
  Leave();
  Finish(grpc::Status::CANCELLED);
}

void PassedCall::OnDone() {
  Leave();
  all_.open.erase(this);
  all_.load.request_bytes -= request_.size() + kCallBytes;
  if (is_stream()) --all_.load.streams;
  all_.metrics.Of(method_.name).Record(code_, all_.clock.Steady() - started_);
  self_.reset();
}

}  // namespace fulmar::gateway
