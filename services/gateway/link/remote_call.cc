#include "services/gateway/link/remote_call.h"

#include <algorithm>
#include <cstdint>
#include <iterator>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/grpc/addressee.h"
#include "services/common/grpc/grpc_status.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::gateway {
namespace {

// The client's headers that brokers read (v2edge::CallInfoOf). Its signature has been checked here; the broker gets
// ours, and in whose name we ask. The request id is new in each call, and would push these out of HPACK's table.
constexpr std::string_view kPassedHeaders[] = {"x-mq-client-id",      "x-mq-language",      "x-mq-namespace",
                                               "x-mq-client-version", v2edge::kNonceHeader, v2edge::kGuestHeader};
constexpr size_t kOwnHeaders = 13;

// Rounded up. Empty beyond the eight digits that gRPC allows, which are 27 hours.
std::string GrpcTimeoutOf(absl::Duration timeout) {
  const int64_t ms = std::max<int64_t>(absl::ToInt64Milliseconds(timeout), 0);
  return ms < 99'999'999 ? absl::StrCat(ms + 1, "m") : "";
}

}  // namespace

void RemoteCall::Begin(const Head& head) {
  if (const absl::Status& failure = link_.CheckReachable(); !failure.ok())
    return EndUnheard(absl::UnavailableError(failure.message()));
  const std::string path = absl::StrCat("/", head.service, "/", head.method), timeout = GrpcTimeoutOf(head.timeout);
  security::AccessControl::OwnProof proof;
  if (env().access != nullptr) proof = env().access->SignOwnCall();
  common::Http2Fields fields = {{":method", "POST"},
                                {":scheme", link_.is_tls_ ? "https" : "http"},
                                {":path", path},
                                {":authority", link_.endpoint_},
                                {"content-type", "application/grpc"},
                                {"te", "trailers"},
                                {"user-agent", common::kToBroker}};
  fields.reserve(kOwnHeaders + std::size(kPassedHeaders));
  const auto add = [&fields](std::string_view name, std::string_view value) {
    if (!value.empty()) fields.push_back({name, value});
  };
  add("grpc-timeout", timeout);
  add("authorization", proof.authorization);
  add("x-mq-date-time", proof.date_time);
  std::string connection, user;
  std::shared_ptr<const std::string> token;
  if (head.client != nullptr) {
    for (const std::string_view name : kPassedHeaders) add(name, head.client->Header(name));
    connection = absl::StrCat(head.client->connection_id());
    if (head.client->caller().is_limited()) user = head.client->caller().ToPassOn();
    if (head.tells_address) add(v2edge::kAddressHeader, head.client->peer());
    token = head.client->caller().token();
    if (token != nullptr) add(security::kSessionTokenHeader, *token);
  }
  add(v2edge::kConnectionHeader, connection);
  add(security::kPassedForHeader, user);
  self_ = shared_from_this();
  link_.client_.Start(*this, fields, head.timeout);
}

void RemoteCall::Write(common::OutBytes message) {
  const std::string prefix = PrefixOf(message.size());
  SendBody(prefix, std::move(message));
}

void RemoteCall::OnHeader(std::string_view name, std::string_view value) {
  if (name == ":status") WakeLater();
  if (name == "grpc-status" && !absl::SimpleAtoi(value, &grpc_code_)) grpc_code_ = -1;
  if (name == "grpc-message") grpc_message_ = common::DecodeGrpcMessage(value);
  if (name == kReasonTrailer) error_fields_ = value;
  ReadTrailer(name, value);
}

void RemoteCall::OnData(std::string_view bytes) {
  if (!messages().Add(bytes)) return Http2Call::Cancel(absl::UnavailableError("its answer is no gRPC"));
  owed_bytes_ += bytes.size();
  GiveRoom();  // Also for a part of a message, which can be larger than the window.
  if (has_message()) WakeLater();
}

absl::Status RemoteCall::StatusOfAnswer() {
  // A proxy answers so when the broker behind it is away.
  if (grpc_code_ < 0) return absl::UnavailableError("its answer has no gRPC status");
  if (grpc_code_ == 0 && messages().is_inside_message()) return absl::UnavailableError("its answer is cut off");
  return common::FromGrpc(grpc_code_, grpc_message_, error_fields_);
}

void RemoteCall::OnEnd(const absl::Status& status) {
  const std::shared_ptr<ShardCall> self = std::move(self_);
  if (was_refused() && absl::IsUnavailable(status)) return EndUnheard(status);
  // A reset, unlike a refusal by a quota, does not say that nothing was stored.
  if (absl::IsResourceExhausted(status)) return End(absl::UnavailableError(status.message()));
  End(status.ok() ? StatusOfAnswer() : status);
}

}  // namespace fulmar::gateway
