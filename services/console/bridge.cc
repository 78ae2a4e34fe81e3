#include "services/console/bridge.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver_util.h>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "services/common/base/status.h"
#include "services/common/grpc/json_options.h"
#include "services/common/grpc/message_weight.h"

namespace fulmar::console {
namespace {

namespace pb = google::protobuf;

// Sending is the call of the clients, so that it has their checks and rights.
constexpr std::string_view kSendPath = "/apache.rocketmq.v2.MessagingService/SendMessage";
constexpr char kJson[] = "application/json", kProto[] = "application/proto";
constexpr size_t kMaxSendBytes = 8 << 20;  // a body of 4 MiB has 5.4 MiB in JSON
constexpr size_t kMaxRequestBytes = 256 << 10;
constexpr size_t kMaxParsedBytes = 16 << 20;

const pb::MethodDescriptor* FindMethod(const std::string& path) {
  if (!path.starts_with("/fulmar.admin.v1.") && path != kSendPath) return nullptr;
  return pb::DescriptorPool::generated_pool()->FindMethodByName(absl::StrReplaceAll(path.substr(1), {{"/", "."}}));
}

// With GET, the query has what a POST has in its headers and its body.
std::string CompressionOf(const http1::RequestHead& head) {
  return absl::AsciiStrToLower(head.method == "GET" ? head.Parameter("compression") : head.Header("content-encoding"));
}

absl::StatusOr<std::string> MessageInQuery(const http1::RequestHead& head) {
  if (head.Parameter("base64") != "1") return head.Parameter("message");
  std::string bytes;
  if (!absl::WebSafeBase64Unescape(head.Parameter("message"), &bytes))
    return absl::InvalidArgumentError("the parameter message is not in URL-safe Base64");
  return bytes;
}

std::string MediaTypeOf(const http1::RequestHead& head) {
  if (head.method == "GET") return "application/" + head.Parameter("encoding");
  const std::string header = head.Header("content-type");
  return absl::AsciiStrToLower(absl::StripAsciiWhitespace(std::string_view(header).substr(0, header.find(';'))));
}

// Only under this prefix do times and durations get their own forms in JSON.
constexpr char kTypePrefix[] = "type.googleapis.com";
std::string UrlOf(const pb::Descriptor& type) { return absl::StrCat(kTypePrefix, "/", type.full_name()); }

pb::util::TypeResolver* Types() {
  static pb::util::TypeResolver* const types =
      pb::util::NewTypeResolverForDescriptorPool(kTypePrefix, pb::DescriptorPool::generated_pool());
  return types;
}

absl::StatusOr<std::string> FromJson(const pb::Descriptor& type, const std::string& json) {
  std::string bytes;
  const auto status = pb::util::JsonToBinaryString(Types(), UrlOf(type), json.empty() ? "{}" : json, &bytes);
  if (!status.ok())
    return absl::InvalidArgumentError(
        absl::StrCat("this is not a ", type.full_name(), ": ", std::string(status.message())));
  return bytes;
}

absl::StatusOr<std::string> ToJson(const pb::Descriptor& type, const std::string& bytes) {
  std::string json;
  const auto status = pb::util::BinaryToJsonString(Types(), UrlOf(type), bytes, &json, common::JsonWithAllFields());
  if (!status.ok())
    return absl::InternalError(absl::StrCat("the answer has no form in JSON: ", std::string(status.message())));
  json += '\n';
  return json;
}

absl::StatusOr<std::string> AuditTextOf(const pb::Descriptor& type, const std::string& bytes) {
  if (common::WeightOf(type, bytes, kMaxParsedBytes) > kMaxParsedBytes)
    return absl::InvalidArgumentError("the request has too many parts");
  const std::unique_ptr<pb::Message> request(pb::MessageFactory::generated_factory()->GetPrototype(&type)->New());
  if (!request->ParseFromString(bytes))
    return absl::InvalidArgumentError(absl::StrCat("this is not a ", type.full_name()));
  return common::AuditText(*request);
}

// Over gRPC, a missing right is UNAUTHENTICATED. Here the caller is known by now, and 401 would make the page ask for a
// new login.
http1::Response Refusal(const absl::Status& why) {
  return http1::ErrorResponse(absl::IsUnauthenticated(why) ? absl::PermissionDeniedError(why.message()) : why);
}

}  // namespace

struct Bridge::Call {
  http1::ExchangePtr exchange;
  http1::Visitor visitor;
  const pb::MethodDescriptor* method;
  std::string media_type;
  bool only_reads;

  void Finish(absl::StatusOr<std::string> response) const {
    if (response.ok() && media_type == kJson) response = ToJson(*method->output_type(), *response);
    if (!response.ok()) return exchange->Answer(Refusal(response.status()));
    exchange->Answer(
        {.headers = {{"Content-Type", media_type}, {"Cache-Control", "no-store"}}, .body = *std::move(response)});
  }
};

bool Bridge::TakesGet(const std::string& path) {
  const pb::MethodDescriptor* const method = FindMethod(path);
  return method != nullptr && method->options().idempotency_level() == pb::MethodOptions::NO_SIDE_EFFECTS;
}

void Bridge::Serve(const http1::ExchangePtr& exchange, const http1::Visitor& visitor) {
  const std::string& path = exchange->head().path;
  const pb::MethodDescriptor* const method = FindMethod(path);
  const std::optional<security::Need> need = env_.dispatcher.options().need_of(path);
  if (method == nullptr || !need || *need == security::Need::kService) {
    return exchange->Answer(http1::ErrorResponse(
        absl::UnimplementedError(absl::StrCat("there is no method ", path, "; see docs/http-api.md")), 404));
  }
  const bool is_get = exchange->head().method == "GET";
  const bool only_reads = *need == security::Need::kView || *need == security::Need::kViewOwn || TakesGet(path);
  const Call call{exchange, visitor, method, MediaTypeOf(exchange->head()), only_reads};
  // A form on another site can send neither of these types.
  if (call.media_type != kJson && call.media_type != kProto) {
    const std::string rule = is_get ? "the parameter encoding must be json or proto"
                                    : absl::StrCat("Content-Type must be ", kJson, " or ", kProto);
    return exchange->Answer(http1::ErrorResponse(absl::InvalidArgumentError(rule), 415));
  }
  if (const std::string packed = CompressionOf(exchange->head()); !packed.empty() && packed != "identity") {
    return exchange->Answer(http1::ErrorResponse(
        absl::UnimplementedError(absl::StrCat("the request has the encoding '", packed, "'; send it uncompressed")),
        415));
  }
  if (const absl::Status allowed = visitor.caller.CheckNeed(*need, path); !allowed.ok()) return call.Finish(allowed);
  if (read_only_ && !only_reads)
    return call.Finish(
        absl::PermissionDeniedError("the console is read-only; to allow changes, set console.read_only to false"));
  if (is_get) {
    const absl::StatusOr<std::string> message = MessageInQuery(exchange->head());
    return message.ok() ? Dispatch(call, *message) : call.Finish(message.status());
  }
  exchange->ReadBody(path == kSendPath ? kMaxSendBytes : kMaxRequestBytes,
                     [this, call](const std::string& body) { Dispatch(call, body); });
}

void Bridge::Dispatch(const Call& call, const std::string& body) {
  if (stopped_) return call.Finish(absl::UnavailableError("the server is stopping"));
  const pb::Descriptor& type = *call.method->input_type();
  absl::StatusOr<std::string> request = call.media_type == kJson ? FromJson(type, body) : body;
  const absl::StatusOr<std::string> text = request.ok() ? AuditTextOf(type, *request) : request.status();
  if (!text.ok()) return call.Finish(text.status());

  const std::string& path = call.exchange->head().path;
  const security::AuditedCall audited{call.visitor.caller.name(), call.visitor.address, path, *text};
  if (call.only_reads) {
    env_.audit.LogOncePerMinute(audited, *request);
  } else if (path == kSendPath) {
    security::AuditTrail::Log(audited);  // a busy sender would push everything else out of the trail
  } else {
    env_.audit.LogAndKeep(audited);
  }

  common::LocalCall local{.path = path,
                          .headers = {{"x-mq-client-id", "console@" + call.visitor.address}, {"grpc-timeout", "30S"}},
                          .address = call.visitor.address,
                          .caller = call.visitor.caller,
                          .request = *std::move(request)};
  // The exchange is moved along, so that its last owner is always on the console's loop.
  env_.dispatcher.CallLocally(std::move(local), [&loop = env_.loop,
                                                 call = Call(call)](absl::StatusOr<std::string> response) mutable {
    loop.Post([call = std::move(call), response = std::move(response)]() mutable { call.Finish(std::move(response)); });
  });
}

}  // namespace fulmar::console
