#include "services/messages/http_port.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "fulmar/messages/v1/messages.pb.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/threads/run_and_wait.h"
#include "services/http1/admission.h"
#include "services/http1/http_server.h"
#include "services/messages/call.h"
#include "services/messages/json_reader.h"
#include "services/messages/json_writer.h"
#include "services/messages/openapi.h"

namespace fulmar::messages {
namespace {

using http1::ExchangePtr;

constexpr char kDescriptionPath[] = "/openapi.json", kJsonType[] = "application/json";
constexpr size_t kMaxSendBytes = 8 << 20;  // a body of 4 MiB has 5.4 MiB in Base64
constexpr size_t kMaxOtherBytes = 256 << 10;
// A proxy must be the one to close an idle connection, or its next request could meet one that is closing. Google's
// load balancers keep theirs for 600 s, Envoy for an hour, and Amazon's for up to 4,000 s.
constexpr absl::Duration kIdleTime = absl::Minutes(70);

http1::Response JsonResponse(int status, std::string body) {
  http1::Response response{.status = status, .headers = {{"Content-Type", kJsonType}}, .body = std::move(body)};
  if (status == 429 || status == 503 || status == 504) response.headers.emplace_back("Retry-After", "1");
  if (status == 401) response.headers.emplace_back("WWW-Authenticate", R"(Basic realm="Fulmar", charset="UTF-8")");
  return response;
}

http1::Response ErrorResponse(int status, v2::Code reason, std::string_view text) {
  constexpr size_t kMaxErrorText = 2048;
  v1::Error error;
  error.set_reason(v2::Code_Name(reason));
  error.set_message(common::CutText(text, kMaxErrorText));
  return JsonResponse(status, WriteJson(error));
}

http1::Response ResponseTo(const Outcome& outcome) {
  const int status = HttpStatusOf(outcome.status.code());
  if (outcome.response == nullptr) return ErrorResponse(status, outcome.status.code(), outcome.status.message());
  return JsonResponse(status, WriteJson(*outcome.response));
}

// The protocol has a general code for most HTTP statuses.
v2::Code CodeOfHttp(int status) {
  const int code = status == 503 ? int{v2::HA_NOT_AVAILABLE} : status * 100;
  return v2::Code_IsValid(code) ? static_cast<v2::Code>(code) : v2::BAD_REQUEST;
}

// For a request that has not become a call.
http1::Response RefusalResponse(const absl::Status& why, std::optional<int> http_status) {
  const int status = http_status.value_or(http1::HttpStatusOf(why));
  return ErrorResponse(status, CodeOfHttp(status), why.message());
}

void RefuseMethod(http1::Exchange& exchange, const std::string& allowed) {
  http1::Response response = RefusalResponse(absl::InvalidArgumentError("this path takes " + allowed), 405);
  response.headers.emplace_back("Allow", allowed);
  exchange.Answer(std::move(response));
}

// A browser adds the header Origin to every POST, also where a site has pointed its own name at this address. No page
// comes from this port, so no origin is ours, and any host name will do.
bool IsFromWebPage(const http1::RequestHead& head) {
  return !head.Header("origin").empty() || !head.Header("sec-fetch-site").empty();
}

// A form cannot send this type either.
bool HasPlainJson(const http1::RequestHead& head) {
  const std::string type = head.Header("content-type"), encoding = head.Header("content-encoding");
  return absl::EqualsIgnoreCase(type.substr(0, type.find_first_of("; ")), kJsonType) &&
         (encoding.empty() || absl::EqualsIgnoreCase(encoding, "identity"));
}

}  // namespace

class HttpPort::OnLoop {
 public:
  OnLoop(const HttpPort& port, common::EventLoop& loop)
      : port_(port),
        dispatcher_(port.env_.server.dispatcher_of(loop)),
        admission_({"http.allow_plaintext", port.options_.allow_plaintext}, {loop, port.env_.access, port.env_.clock}),
        server_(loop,
                {.name = "the HTTP API for messages",
                 .error_response = RefusalResponse,
                 .idle_time = kIdleTime,
                 .max_held_bytes =
                     std::max(port.options_.max_held_bytes / port.env_.server.loops().size(), 2 * kMaxSendBytes),
                 .small_bytes = 4 << 10,
                 .on_refusal = std::bind_front(&OnLoop::OnRefusal, this)},
                [this](const ExchangePtr& exchange) { OnRequest(exchange); }) {
    for (int i = 0; i < Service().method_count(); ++i) methods_[PathOf(*Service().method(i))] = Service().method(i);
  }

  http1::HttpServer& server() { return server_; }

 private:
  void OnRequest(const ExchangePtr& exchange) {
    const http1::RequestHead& head = exchange->head();
    if (head.path == kDescriptionPath) {
      if (head.method != "GET" && head.method != "HEAD") return RefuseMethod(*exchange, "GET, HEAD");
      return exchange->Answer(JsonResponse(200, port_.description_));
    }
    const auto found = methods_.find(head.path);
    if (found == methods_.end()) {
      return exchange->Refuse(
          absl::NotFoundError(absl::StrCat("there is no call ", head.path, "; ", kDescriptionPath, " lists them")));
    }
    if (head.method != "POST") return RefuseMethod(*exchange, "POST");
    if (IsFromWebPage(head))
      return exchange->Refuse(
          absl::PermissionDeniedError("web pages may not call this port; this request names an origin"));
    if (!HasPlainJson(head)) {
      return exchange->Refuse(absl::InvalidArgumentError("expected Content-Type: application/json, and no compression"),
                              415);
    }
    // Many clients begin each call like this, so it counts neither as a failed login nor as a refusal.
    if (admission_.LacksLogin(head)) {
      return exchange->Answer(
          ErrorResponse(401, v2::UNAUTHORIZED, "expected an access key and its secret (Basic), or a token (Bearer)"));
    }
    const pb::MethodDescriptor* const method = found->second;
    admission_.Admit(
        exchange, port_.options_.guards.SenderOf(head), [this, exchange, method](const http1::Visitor& visitor) {
          const bool is_send = method->input_type() == v1::SendRequest::descriptor();
          exchange->ReadBody(
              is_send ? kMaxSendBytes : kMaxOtherBytes,
              [this, exchange, method, visitor](const std::string& body) { Serve(*exchange, *method, visitor, body); });
        });
  }

  void OnRefusal(const http1::RequestHead& head, const absl::Status& why, int http_status) {
    const auto method = methods_.find(head.path);
    if (method == methods_.end()) return;
    v2::Status status;
    status.set_code(CodeOfHttp(http_status));
    status.set_message(std::string(why.message()));
    const Call::Origin origin{.address = port_.options_.guards.SenderOf(head).address,
                              .client_id = head.Header(kClientIdHeader)};
    CountRefusal(port_.env_.refusals, *NewRequest(*method->second), origin, status);
  }

  void Serve(http1::Exchange& exchange, const pb::MethodDescriptor& method, const http1::Visitor& visitor,
             const std::string& body) {
    if (server_.is_stopping()) return exchange.Refuse(absl::UnavailableError("the server is stopping"));
    const std::unique_ptr<pb::Message> request = NewRequest(method);
    const Call::Origin origin{.caller = visitor.caller,
                              .address = visitor.address,
                              .client_id = exchange.head().Header(kClientIdHeader),
                              .name_space = exchange.head().Header(kNamespaceHeader)};
    if (const absl::Status read = ReadJson(body, *request); !read.ok()) {
      const Outcome outcome = FailureOf(read);
      CountRefusal(port_.env_.refusals, *request, origin, outcome.status);
      return exchange.Answer(ResponseTo(outcome));
    }

    // The exchange owns the call.
    auto owned = std::make_unique<Call>(dispatcher_, port_.env_.refusals,
                                        [&exchange](Outcome outcome) { exchange.Answer(ResponseTo(outcome)); });
    Call& call = *owned;
    // A send or an acknowledgement takes effect in any case, so its caller may stop writing and still gets the answer.
    if (method.input_type() == v1::ReceiveRequest::descriptor()) exchange.EndOnHalfClose();
    exchange.AtEnd([owned = std::move(owned)](bool has_left) {
      if (has_left) owned->NoteAnswerHasLeft();
    });
    call.Begin(*request, origin, port_.env_.clock.Now());
  }

  const HttpPort& port_;
  common::RpcDispatcher& dispatcher_;
  absl::flat_hash_map<std::string, const pb::MethodDescriptor*> methods_;  // by path
  http1::Admission admission_;
  http1::HttpServer server_;
};

HttpPort::HttpPort(Options options, Env env)
    : options_(std::move(options)),
      env_(env),
      description_(OpenApiJson(options_.version)),
      parts_(env.server.loops(), [this](common::EventLoop& loop) { return OnLoop(*this, loop); }) {}

HttpPort::~HttpPort() { env_.listener.Stop(); }

void HttpPort::Start() {
  env_.listener.Start(
      [this, turn = size_t{0}](std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted) mutable {
        const common::EventLoops& loops = env_.server.loops();
        parts_.of(loops[turn++ % loops.size()]).server().Add(std::move(socket), std::move(counted));
      });
}

void HttpPort::Stop() {
  env_.listener.Stop();
  const common::EventLoops& loops = env_.server.loops();
  for (size_t i = 0; i < loops.size(); ++i) common::RunAndWait(loops[i], [this] { parts_.here().server().Stop(); });
}

}  // namespace fulmar::messages
