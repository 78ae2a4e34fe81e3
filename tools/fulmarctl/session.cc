#include "tools/fulmarctl/session.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grpc/health/v1/health.grpc.pb.h"
#include "services/client/base/chance.h"
#include "services/client/base/status_fields.h"
#include "services/common/grpc/grpc_status.h"

namespace fulmar::ctl {
namespace {

client::internal::Dialer DialerOf(const SessionOptions& options) {
  client::ConnectionOptions connection{.endpoints = {options.endpoint},
                                       .credentials = {options.access_key, options.secret},
                                       .resource_namespace = options.resource_namespace,
                                       .client_id = options.client_id.empty() ? client::internal::ClientId(absl::StrCat("fulmarctl@", absl::Hex(absl::ToUnixMicros(absl::Now()))))
                                                                              : options.client_id,
                                       .request_timeout = ToClient(options.timeout),
                                       .retry_timeout = client::Duration(0),
                                       .on_log = [](client::LogLevel, std::string_view) {}};
  if (options.token) connection.credentials_provider = [token = options.token] { return client::Credentials{.token = token()}; };
  if (options.tls && options.skip_verify) connection.tls = client::TlsOptions{.insecure_skip_verify = true};
  else if (options.tls) connection.tls = client::TlsOptions{options.ca_file, options.certificate_file, options.key_file};
  client::internal::Dialer dialer = client::internal::Dialer::Create(std::move(connection)).value();
  dialer.SetGuest(options.consumes_by_filter ? "consumes" : "looks");
  return dialer;
}

}  // namespace

client::Duration ToClient(absl::Duration time) { return std::min(absl::ToChronoMilliseconds(absl::Ceil(time, absl::Milliseconds(1))), client::internal::kForever); }

std::string WithFlagHint(const client::Status& error) {
  return error.message() + (client::internal::StatusFields::Of(error).reason == Reason::kPlaintextUnanswered ? " (else use --tls)" : "");
}

bool EndpointAnswers(SessionOptions options, const std::string& endpoint) {
  options.endpoint = endpoint;
  options.timeout = std::min(options.timeout, absl::Seconds(1));
  Session session(std::move(options));
  const auto health = grpc::health::v1::Health::NewStub(session.channel());
  grpc::health::v1::HealthCheckResponse response;
  const grpc::Status status = health->Check(session.NewContext().get(), {}, &response);
  return status.error_code() != grpc::StatusCode::UNAVAILABLE && status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED;
}

std::string FirstThatAnswers(const SessionOptions& options) {
  const std::vector<std::string> endpoints = absl::StrSplit(options.endpoint, ',', absl::SkipWhitespace());
  if (endpoints.size() < 2) return options.endpoint;
  for (const std::string& endpoint : endpoints) {
    if (EndpointAnswers(options, endpoint)) return endpoint;
  }
  return endpoints.front();
}

Session::Session(SessionOptions options) : options_(std::move(options)), dialer_(DialerOf(options_)) {
  admin_ = admin::v1::AdminService::NewStub(ChannelTo(options_.endpoint));
}

std::shared_ptr<grpc::Channel> Session::ChannelTo(const std::string& address) {
  std::shared_ptr<grpc::Channel>& channel = channels_[address];
  if (channel == nullptr) channel = dialer_.Dial(address);
  return channel;
}

client::internal::Rpc& Session::rpc() {
  if (rpc_ == nullptr) rpc_ = std::make_unique<client::internal::Rpc>(dialer_);
  return *rpc_;
}

std::unique_ptr<grpc::ClientContext> Session::NewContext(absl::Duration extra) const {
  auto context = std::make_unique<grpc::ClientContext>();
  dialer_.Prepare(*context, ToClient(options_.timeout + extra));
  dialer_.SignAsProvided(*context).ok();  // without its token, the call is refused by the server
  return context;
}

absl::Status Session::ToStatus(const grpc::Status& status, const grpc::ClientContext& call, const std::string& address) const {
  const client::Status explained = dialer_.Explain(status, address.empty() ? options_.endpoint : address, connection().request_timeout);
  absl::Status said = common::FromGrpc(status, call);
  // The registry has answered then, though it may quote what gRPC says of the shard.
  const bool is_of_server = ReasonOf(said) != Reason::kNone;
  if (is_of_server || !client::internal::IsUnanswered(explained)) return said;
  return {said.code(), WithFlagHint(explained)};
}

v2::Resource Session::Name(const std::string& name) const {
  v2::Resource resource;
  resource.set_name(name);
  resource.set_resource_namespace(options_.resource_namespace);
  return resource;
}

std::string Session::WholeName(const std::string& name) const {
  return options_.resource_namespace.empty() || name.empty() ? name : absl::StrCat(options_.resource_namespace, "%", name);
}

}  // namespace fulmar::ctl
