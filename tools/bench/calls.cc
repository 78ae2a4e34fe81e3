#include "tools/bench/calls.h"

#include <unistd.h>

#include <array>
#include <cstdlib>
#include <limits>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "services/common/grpc/call_context.h"
#include "services/common/net/host_port.h"
#include "services/common/security/signing.h"
#include "services/common/threads/run_and_wait.h"
#include "tools/bench/process.h"

namespace fulmar::bench {
namespace {

constexpr absl::Duration kConnectPause = absl::Milliseconds(20);

// The headers for the variables that fulmarctl reads, too.
using Credentials = std::vector<std::pair<std::string, std::string>>;
Credentials CredentialsOfEnvironment() {
  const char *const token = std::getenv("FULMAR_TOKEN"), *const access_key = std::getenv("FULMAR_ACCESS_KEY"), *const secret = std::getenv("FULMAR_SECRET");
  if (access_key == nullptr || secret == nullptr) return token == nullptr ? Credentials() : Credentials{{"authorization", absl::StrCat("Bearer ", token)}};
  const std::string now = absl::FormatTime("%Y%m%dT%H%M%SZ", absl::Now(), absl::UTCTimeZone());
  Credentials headers{{"x-mq-date-time", now}, {"authorization", security::AuthorizationHeader(access_key, secret, now)}};
  if (token != nullptr) headers.emplace_back("x-mq-session-token", token);  // as the official Java client sends it
  return headers;
}

std::vector<common::SocketAddress> AddressesOf(const std::string& endpoint) {
  const absl::StatusOr<common::HostPort> server = common::ParseHostPort(endpoint);
  if (!server.ok()) return {};
  return common::Resolve(*server).value_or(std::vector<common::SocketAddress>());
}

class WaitedCall final : public UnaryCall {
 public:
  explicit WaitedCall(std::string& answer) : answer_(answer) {}
  absl::Status Run(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout) {
    Start(engine, connection, path, std::move(request), timeout);
    done_.WaitForNotification();
    return status_;
  }

 private:
  void Done(const absl::Status& status, std::string_view answer) override {
    status_ = status;
    answer_ = answer;
    done_.Notify();
  }

  std::string& answer_;
  absl::Status status_;
  absl::Notification done_;
};

}  // namespace

Engine::Engine(const std::string& endpoint, int connections, const std::shared_ptr<const common::TlsContext>& tls)
    : endpoint_(endpoint.substr(0, endpoint.find(','))), client_id_(absl::StrCat("localhost@", getpid(), "@fulmar-bench@", absl::Hex(absl::ToUnixMicros(absl::Now())))) {
  const std::vector<std::string> servers = absl::StrSplit(endpoint, ',');
  for (size_t i = 0; std::cmp_less(i, connections); ++i) {
    const std::string& server = servers[i % servers.size()];
    const std::vector<common::SocketAddress> addresses = AddressesOf(server);
    const common::Http2Client::Options options{.tls = tls, .host = addresses.empty() ? server : common::ParseHostPort(server)->host};
    clients_.push_back(std::make_unique<common::Http2Client>(loop_, server, addresses, options));
  }
  loop_.Start();
}

Engine::~Engine() {
  loop_.Post([this] { clients_.clear(); });
  loop_.Stop();
}

void Engine::Run(absl::FunctionRef<void()> task) { common::RunAndWait(loop_, task); }

bool Engine::WaitConnected(absl::Duration timeout) {
  const absl::Duration end = Now() + timeout;
  for (int i = 0; i < static_cast<int>(clients_.size()); ++i) {
    for (;;) {
      std::string answer;
      const absl::Status status = CallAndWait(*this, i, "/grpc.health.v1.Health/Check", "", end - Now(), answer);
      // Whatever it answers, somebody does.
      if (!absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status)) break;
      if (Now() >= end) return false;
      SleepUntil(Now() + kConnectPause);
    }
  }
  return true;
}

void Call::Begin(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout) {
  engine_ = &engine;
  if (engine.loop_.IsCurrent()) return Send(connection, path, std::move(request), timeout);
  engine.loop_.Post([this, connection, path, request = std::move(request), timeout]() mutable { Send(connection, path, std::move(request), timeout); });
}

void Call::Send(int connection, const char* path, std::string request, absl::Duration timeout) {
  Open(*engine_, connection, path, timeout);
  Write({.head = std::move(request), .body = {}});
  SendEnd();
}

void Call::Open(Engine& engine, int connection, const char* path, absl::Duration timeout) {
  if (engine_ == nullptr) engine_ = &engine;
  reader_.emplace(std::numeric_limits<uint32_t>::max());
  http_status_.clear();
  message_.clear();
  code_ = -1;
  // The same each time, so that each costs a byte, except the path.
  common::Http2Fields fields = {{":method", "POST"},
                                {":scheme", "http"},
                                {":path", path},
                                {":authority", engine_->endpoint_},
                                {"te", "trailers"},
                                {"content-type", "application/grpc"},
                                {"user-agent", "fulmar-bench"},
                                {"x-mq-client-id", client_id_.empty() ? engine_->client_id_ : client_id_},
                                {"x-mq-language", "CPP"},
                                {"x-mq-client-version", "fulmar-bench"},
                                {"x-mq-protocol-version", "v2"}};
  static const Credentials credentials = CredentialsOfEnvironment();
  for (const auto& [name, value] : credentials) fields.push_back({name, value});
  const std::string milliseconds = absl::StrCat(absl::ToInt64Milliseconds(timeout), "m");
  if (timeout != absl::InfiniteDuration()) fields.push_back({"grpc-timeout", milliseconds});
  engine_->clients_[static_cast<size_t>(connection) % engine_->clients_.size()]->Start(*this, fields, timeout);
}

void Call::Write(common::OutBytes request) {
  const auto size = static_cast<uint32_t>(request.size());
  const std::array<char, 5> head = {0, static_cast<char>(size >> 24), static_cast<char>(size >> 16), static_cast<char>(size >> 8), static_cast<char>(size)};
  SendBody({head.data(), head.size()}, std::move(request));
}

void Call::Cancel() {
  const auto cancel = [this] { Http2Call::Cancel(absl::CancelledError("cancelled")); };
  if (engine_->loop_.IsCurrent()) cancel();
  else engine_->loop_.Post(cancel);
}

void Call::OnHeader(std::string_view name, std::string_view value) {
  if (name == ":status") http_status_ = value;
  if (name == "grpc-status" && !absl::SimpleAtoi(value, &code_)) code_ = static_cast<int>(absl::StatusCode::kUnknown);
  if (name == "grpc-message") message_ = common::DecodeGrpcMessage(value);
}

void Call::OnData(std::string_view bytes) {
  reader_->Add(bytes);
  std::string_view message;
  common::MessageReader::Result result;
  while ((result = reader_->Next(message)) == common::MessageReader::Result::kMessage) OnMessage(message);
  reader_->Keep();
  if (result != common::MessageReader::Result::kMore) Http2Call::Cancel(absl::InternalError("an answer is compressed or too large"));
  Consumed(bytes.size());
}

void Call::OnEnd(const absl::Status& status) {
  if (!status.ok()) return OnStatus(status);
  if (code_ < 0) return OnStatus(absl::UnknownError(absl::StrCat("no answer of gRPC, but HTTP status ", http_status_)));
  OnStatus(absl::Status(static_cast<absl::StatusCode>(code_), message_));
}

void UnaryCall::Start(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout) {
  answer_.clear();
  Begin(engine, connection, path, std::move(request), timeout);
}

void StreamCall::Start(Engine& engine, int connection, const char* path, std::string request) {
  Begin(engine, connection, path, std::move(request), absl::InfiniteDuration());
}

absl::Status CallAndWait(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout, std::string& answer) {
  return WaitedCall(answer).Run(engine, connection, path, std::move(request), timeout);
}

}  // namespace fulmar::bench
