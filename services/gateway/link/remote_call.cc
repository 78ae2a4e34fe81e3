#include "services/gateway/link/remote_call.h"

#include "absl/strings/numbers.h"
#include "services/common/grpc/grpc_status.h"

namespace fulmar::gateway {

void RemoteCall::Begin(const Head& head, common::Http2Fields& fields) {
  if (const absl::Status& failure = link_.CheckReachable(); !failure.ok()) return OnEnd(failure);
  // HTTP/2 wants the names with a colon first.
  fields.insert(fields.begin(),
                {{":method", "POST"}, {":scheme", link_.is_tls_ ? "https" : "http"}, {":authority", link_.endpoint_}});
  const auto add = [&fields](std::string_view name, std::string_view value) {
    if (!value.empty()) fields.push_back({name, value});
  };
  add("content-type", "application/grpc");
  add("te", "trailers");
  security::AccessControl::OwnProof proof;
  if (env().access != nullptr) proof = env().access->SignOwnCall();
  add("authorization", proof.authorization);
  add("x-mq-date-time", proof.date_time);
  std::string user;
  std::shared_ptr<const std::string> token;
  if (head.client != nullptr) {
    if (head.client->caller().is_limited()) user = head.client->caller().ToPassOn();
    token = head.client->caller().token();
    if (token != nullptr) add(security::kSessionTokenHeader, *token);
  }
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
  // A reset, unlike a refusal by a quota, does not say that nothing was stored.
  if (absl::IsResourceExhausted(status)) return End(absl::UnavailableError(status.message()));
  End(status.ok() ? StatusOfAnswer() : status);
}

}  // namespace fulmar::gateway
