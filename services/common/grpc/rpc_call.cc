#include "services/common/grpc/rpc_call.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/grpc/grpc_status.h"
#include "services/common/grpc/message_weight.h"
#include "services/common/grpc/rpc_service.h"

namespace fulmar::common {
namespace {

constexpr Http2Field kOk = {":status", "200"};
constexpr Http2Field kGrpc = {"content-type", "application/grpc"};
constexpr std::string_view kCodes[] = {"0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16"};

// To whoever comes with a browser or curl.
constexpr std::string_view kNoGrpc =
    "This port speaks gRPC. Try `fulmarctl topic list` or `grpcurl -plaintext HOST:PORT list`.\n"
    "The pages /healthz and /metrics are on the port of server.metrics.\n";

// Of memory, for a call that only waits: with its headers, nghttp2's state of the stream, and what its handler keeps.
constexpr size_t kCallBytes = 4096;
// Who holds no more than that is never asked to give way first: ordinary requests and answers.
constexpr size_t kSmallBytes = 64 * 1024;
// Of a status in headers. Clients take 8 KiB of them, and a byte can need three.
constexpr size_t kMostStatusText = 2048;
// Of memory for the parts of one request, beside its bytes. What clients ask for has few parts; a million of them would hold up everybody while they are read.
constexpr size_t kMostForParts = 4 << 20;
// Of questions that a service for everybody has not come to, because the answers to others are not read.
constexpr size_t kMostUnreadQuestions = 16 * 1024;

}  // namespace

ServerCall::ServerCall(RpcDispatcher& dispatcher)
    : dispatcher_(dispatcher), loop_(dispatcher.loop()), reader_(dispatcher.options().max_message_bytes) {
  held().Add(kCallBytes);
}

EventLoop& ServerCall::first_loop() const { return dispatcher_.shared_->first_loop; }

template <class Operation>
void ServerCall::OnLoop(Operation operation) {
  if (loop_.IsCurrent()) return operation();
  loop_.Post([self = shared_from_this(), operation = std::move(operation)]() mutable { operation(); });
}

void ServerCall::React(void (ServerCall::*reaction)()) {
  loop_.Post([self = shared_from_this(), reaction] { (self.get()->*reaction)(); });
}

// --- What the client says.

void ServerCall::OnHeader(std::string_view name, std::string_view value) {
  // One field more than allowed shows that there are too many.
  if (context_.header_bytes() <= dispatcher_.options().max_header_bytes) context_.AddHeader(name, value);
}

void ServerCall::OnRequest() {
  held().Add(context_.header_bytes());
  context_.Begin(peer(), is_certified(), connection_id());
  dispatcher_.Begin(*this);
}

void ServerCall::OnData(std::string_view bytes) {
  if (is_plain_http_) return Consumed(bytes.size());
  if (finishing_ || status_sent_ || gave_way_ || is_refused_) return;  // nobody will read it
  reader_.Add(bytes);
  unread_ += bytes.size();
  if (wanted_ != Wanted::kNothing) Deliver();
  reader_.Keep();
  CountRequest();
}

void ServerCall::WriteLocally(SharedBytes request) {
  if (finishing_ || status_sent_ || is_refused_ || closed_) return;
  local_->unread_bytes += request.size();
  local_->requests.push_back(std::move(request));
  Deliver();
}

MessageReader::Result ServerCall::NextRequest(std::string_view& message) {
  if (local_ == nullptr) return reader_.Next(message);
  if (local_->requests.empty()) return MessageReader::Result::kMore;
  if (local_->requests.front().size() > reader_.max_message_bytes()) return MessageReader::Result::kTooLarge;
  local_->last_request = std::move(local_->requests.front());
  local_->requests.pop_front();
  message = local_->last_request.view();
  local_->unread_bytes -= message.size();
  return MessageReader::Result::kMessage;
}

void ServerCall::CountRequest() {
  const size_t now = reader_.kept_bytes() + parsed_;
  if (now == charged_) return;
  held().Add(now);
  held().Drop(std::exchange(charged_, now));
  if (now > kSmallBytes && IsTooMuchHeld()) return OnTooMuchHeld();
  if (counted_on_ != nullptr && now > kMostUnreadQuestions) Reset(NGHTTP2_ENHANCE_YOUR_CALM);
}

bool ServerCall::MayParse(const google::protobuf::Descriptor& type, std::string_view message) {
  const bool is_process = service_->whom() == RpcService::For::kServices;
  const size_t most = std::min(dispatcher_.options().max_parsed_bytes, is_process ? SIZE_MAX : message.size() + kMostForParts);
  const size_t weight = WeightOf(type, message, most);
  if (weight > most) {
    SendStatus({grpc::StatusCode::RESOURCE_EXHAUSTED, absl::StrCat("the message would take more than ", most, " bytes of memory: it has too many parts")});
    return false;
  }
  parsed_ = std::max(parsed_, weight);  // a message that is used again keeps its room
  CountRequest();
  return !gave_way_;
}

void ServerCall::OnTooMuchHeld() {
  reader_.Drop();
  if (std::exchange(gave_way_, true) || service_ == nullptr || begun_ || headers_sent_ || finishing_) return Reset(NGHTTP2_ENHANCE_YOUR_CALM);
  wanted_ = Wanted::kNothing;
  begin_ = nullptr;
  service_->Refuse(*this, errors::TooManyRequests("the server has no memory left for this request, try again later"));
}

void ServerCall::OnDataEnd() {
  data_ended_ = true;
  if (is_plain_http_) {
    SendHeaders({{":status", status_text_}, {"content-type", "text/plain"}});
    SendBody(kNoGrpc, {});
    return SendEnd();
  }
  if (wanted_ != Wanted::kNothing) Deliver();
}

void ServerCall::ReadRequest(std::function<bool(std::string_view)> begin) {
  begin_ = std::move(begin);
  wanted_ = Wanted::kRequest;
}

void ServerCall::TakeWhatCame() {
  if (wanted_ != Wanted::kRequest) return;
  Consumed(std::exchange(unread_, 0));
  Deliver();
  CountRequest();
}

void ServerCall::Read() {
  OnLoop([this] {
    if (finishing_) return;
    wanted_ = Wanted::kMessage;
    React(&ServerCall::Deliver);  // what has come already
  });
}

void ServerCall::Deliver() {
  if (wanted_ == Wanted::kNothing || finishing_) return;
  // The client gets gRPC's own status. The service hears of the refusal afterwards, to count it, and its answer is dropped.
  const auto reject = [this](grpc::StatusCode code, const absl::Status& why) {
    SendStatus({code, std::string(why.message())});
    if (std::exchange(is_refused_, true) || gave_way_) return;
    refusing_ = true;
    service_->Refuse(*this, why);
    refusing_ = false;
  };
  std::string_view message;
  switch (NextRequest(message)) {
    case MessageReader::Result::kMore:
      // Only now: with new room for each message that is read, a client could pile up small ones without end.
      Consumed(std::exchange(unread_, 0));
      if (wanted_ == Wanted::kMessage) {  // a stream that is idle from now on holds nothing of what was read
        reader_.Keep();
        CountRequest();
      }
      if (data_ended_ || closed_) EndReading();
      return;
    case MessageReader::Result::kCompressed:
      return reject(grpc::StatusCode::UNIMPLEMENTED, errors::BadRequest("compressed messages are not supported"));
    case MessageReader::Result::kTooLarge:
      return reject(grpc::StatusCode::RESOURCE_EXHAUSTED, errors::PayloadTooLarge(absl::StrCat("a message has at most ", reader_.max_message_bytes(), " bytes")));
    case MessageReader::Result::kMessage: break;
  }
  if (std::exchange(wanted_, Wanted::kNothing) == Wanted::kRequest) {
    begun_ = true;
    parsed_ = message.size();  // the handler keeps about that
    if (!std::exchange(begin_, nullptr)(message)) {
      reject(grpc::StatusCode::UNIMPLEMENTED, errors::BadRequest(status_sent_ ? status_.error_message() : "this is not a valid request of this method"));
      Finish(status_);
    }
  } else {
    reactor_->OnReadDone(reactor_->Take(message));
  }
  if (local_ != nullptr) local_->last_request = {};
}

// Nothing more will come.
void ServerCall::EndReading() {
  const Wanted wanted = std::exchange(wanted_, Wanted::kNothing);
  if (wanted == Wanted::kRequest) Finish({grpc::StatusCode::UNIMPLEMENTED, "the request is missing"});
  if (wanted == Wanted::kMessage && !finishing_) reactor_->OnReadDone(false);
}

// --- What is said to it.

void ServerCall::SendHeadersOnce() {
  if (!std::exchange(headers_sent_, true)) SendHeaders({kOk, kGrpc});
}

bool ServerCall::PrepareToSend(size_t bytes) {
  if (gave_way_ && begun_) return false;  // it is being reset
  if (bytes > kSmallBytes && IsTooMuchHeld()) {
    gave_way_ = true;
    Reset(NGHTTP2_ENHANCE_YOUR_CALM);
    return false;
  }
  SendHeadersOnce();
  return true;
}

void ServerCall::SendMessage(OutBytes message) {
  if (local_ != nullptr) return closed_ ? void() : local_->caller->OnMessage(std::move(message));
  if (!PrepareToSend(message.size())) return;
  const auto size = static_cast<uint32_t>(message.size());
  const std::array<char, 5> head = {0, static_cast<char>(size >> 24), static_cast<char>(size >> 16), static_cast<char>(size >> 8), static_cast<char>(size)};
  SendBody({head.data(), head.size()}, std::move(message));
}

void ServerCall::SendStatus(grpc::Status status) {
  if (std::exchange(status_sent_, true)) return;
  status_ = std::move(status);
  if (local_ != nullptr) return closed_ ? void() : local_->caller->OnEnd(status_, context_);
  if (std::string fields = status_.error_details(); !fields.empty()) context_.AddTrailingMetadata(kReasonTrailer, std::move(fields));
  if (headers_sent_) return SendEnd();
  Http2Fields fields = {kOk, kGrpc};
  if (status_.error_code() == grpc::StatusCode::UNIMPLEMENTED) fields.push_back({"grpc-accept-encoding", "identity"});
  FillTrailers(fields);
  SendHeadersOnly(fields);
}

void ServerCall::FillTrailers(Http2Fields& fields) {
  if (is_plain_http_) return;
  const auto code = static_cast<size_t>(status_.error_code());
  fields.push_back({"grpc-status", code < std::size(kCodes) ? kCodes[code] : kCodes[grpc::StatusCode::UNKNOWN]});
  if (!status_.error_message().empty()) {
    status_text_ = EncodeGrpcMessage(CutText(status_.error_message(), kMostStatusText));
    fields.push_back({"grpc-message", status_text_});
  }
  for (const auto& [name, value] : context_.trailing_metadata()) fields.push_back({name, value});
}

void ServerCall::EndAsHttp(std::string_view http_status) {
  finishing_ = status_sent_ = is_plain_http_ = true;
  status_text_ = http_status;  // is sent when the request has ended, as HTTP's clients expect
}

void ServerCall::SendInitialMetadata() {
  OnLoop([this] {
    if (!finishing_ && !status_sent_) SendHeadersOnce();
  });
}

void ServerCall::Write(OutBytes message) {
  OnLoop([this, message = std::move(message)]() mutable {
    if (refusing_) return status_sent_ ? void() : SendMessage(std::move(message));
    if (finishing_) return;
    writing_ = true;
    if (closed_) return React(&ServerCall::EndWriting);
    if (!status_sent_) SendMessage(std::move(message));
  });
}

void ServerCall::WriteFramed(SharedBytes messages) {
  if (finishing_) return;
  writing_ = true;
  if (closed_) return React(&ServerCall::EndWriting);
  if (status_sent_) return;
  if (local_ != nullptr) return local_->caller->OnFramed(std::move(messages));
  if (PrepareToSend(messages.size())) SendBody({}, {.head = {}, .body = std::move(messages)});
}

void ServerCall::OnBodySent() {
  if (!std::exchange(writing_, false) || finishing_ || reactor_ == nullptr) return;
  reactor_->OnWriteDone(true);
}

// What was written will not go out.
void ServerCall::EndWriting() {
  if (std::exchange(writing_, false) && !finishing_) reactor_->OnWriteDone(false);
}

void ServerCall::Finish(grpc::Status status) {
  OnLoop([this, status = std::move(status)]() mutable {
    if (refusing_) return SendStatus(std::move(status));
    if (std::exchange(finishing_, true)) return;
    if (closed_) return React(&ServerCall::MaybeRelease);
    SendStatus(std::move(status));
  });
}

void ServerCall::FinishWith(std::function<OutBytes()> answer) {
  // The caller's thread encodes the response, and frees a large one: a list of all groups would hold the loop for long.
  constexpr size_t kLargeBytes = 64 << 10;
  OutBytes message = answer();
  if (!loop_.IsCurrent() && message.size() >= kLargeBytes) kept_.reset();
  OnLoop([this, message = std::move(message)]() mutable { Answer(std::move(message)); });
}

void ServerCall::Answer(OutBytes message) {
  if (!closed_ && !finishing_ && !status_sent_) SendMessage(std::move(message));
  Finish(grpc::Status::OK);
}

void ServerCall::Answer(std::vector<OutBytes> parts) {
  if (!closed_ && !finishing_ && !status_sent_) {
    for (OutBytes& part : parts) SendMessage(std::move(part));
  }
  Finish(grpc::Status::OK);
}

// --- The end.

void ServerCall::CloseLocally(bool complete) {
  if (closed_) return;
  const std::shared_ptr<LocalCaller> caller = std::move(local_->caller);
  local_->requests.clear();
  if (!finishing_ && dispatcher_.abandoned_ != nullptr) {  // Until now, the caller's own call has counted the request.
    held().Join(*dispatcher_.abandoned_);
    CountRequest();
  }
  OnClosed(complete);
}

void ServerCall::Cancel() {
  if (local_ != nullptr) return OnLoop([this] { SendStatus(grpc::Status::CANCELLED); });
  loop_.Post([self = shared_from_this()] { self->Reset(NGHTTP2_CANCEL); });
}

void ServerCall::Disconnect() {
  loop_.Post([self = shared_from_this()] { self->CloseConnection(); });
}

void ServerCall::OnTick() {
  if (context_.Remaining() < absl::ZeroDuration()) return Reset(NGHTTP2_CANCEL);  // the client knows by itself
  if (is_plain_http_ && !data_ended_ && ++request_ticks_ > dispatcher_.options().request_ticks) return Reset(NGHTTP2_CANCEL);
  if (wanted_ == Wanted::kRequest && ++request_ticks_ > dispatcher_.options().request_ticks)
    SendStatus({grpc::StatusCode::DEADLINE_EXCEEDED, "the client did not finish the request in time"});
  if (gave_way_) return Reset(NGHTTP2_ENHANCE_YOUR_CALM);  // the client does not even take the refusal
  CheckRights();
}

// Who may begin a call was judged at its beginning. One that answers once is over soon; a stream would go on for ever.
void ServerCall::CheckRights() {
  constexpr absl::Duration kTimeToEnd = absl::Seconds(3);  // for the next tick, and for the answers that are open
  if (reactor_ == nullptr || finishing_ || status_sent_ || !context_.caller().is_limited()) return;
  const uint64_t version = dispatcher_.options().access->version();
  const absl::Duration time_left = context_.caller().time_left();
  if (acl_version_.exchange(version) != version || time_left <= absl::ZeroDuration()) {
    if (const absl::Status kept = context_.caller().CheckKept(); !kept.ok()) return EndByRefusal(kept);
  }
  if (time_left != absl::InfiniteDuration()) dispatcher_.AwaitRenewal(*this);
  if (time_left < kTimeToEnd && !std::exchange(knows_token_ends_, true))
    reactor_->OnTokenEnds(errors::HaNotAvailable("the token of this stream has expired; open a new stream with a new token"));
}

void ServerCall::EndByRefusal(const absl::Status& why) {
  if (HasUnsent()) return Reset(NGHTTP2_CANCEL);  // whoever does not read would not read this either
  refusing_ = true;
  service_->Refuse(*this, why);
  refusing_ = false;
}

void ServerCall::OnClosed(bool complete) {
  closed_ = true;
  complete_ = complete;
  closing_.request_stop();
  reader_.Drop();
  if (counted_on_ != nullptr) dispatcher_.LeaveOpenService(std::exchange(counted_on_, nullptr));
  if (has_awaited_renewal_) dispatcher_.EndAwaitingRenewal(*this);
  if (!begun_) finishing_ = true;  // nobody has heard of it
  if (reactor_ != nullptr) {
    if (wanted_ == Wanted::kMessage && !finishing_) EndReading();
    EndWriting();
    if (!finishing_) reactor_->OnCancel();
  }
  MaybeRelease();
}

void ServerCall::MaybeRelease() {
  if (!closed_ || !finishing_) return;
  const std::shared_ptr<ServerCall> self = std::move(self_);
  if (self == nullptr) return;
  kept_.reset();
  held().Leave();
  if (reactor_ != nullptr) std::exchange(reactor_, nullptr)->OnDone();
  dispatcher_.OnOver();
}

}  // namespace fulmar::common
