#include "services/mirror/caller.h"

#include <curl/curl.h>
#include <poll.h>

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/classic/wire/signed_text.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/net/host_port.h"
#include "services/common/security/signature.h"

namespace fulmar::mirror {
namespace {

constexpr absl::Duration kLongestIdle = absl::Seconds(60);  // servers close a connection after twice as long
constexpr absl::Duration kShortestRest = absl::Milliseconds(250);

}  // namespace

// libcurl finds the host, connects, and does TLS; it speaks no protocol of its own here.
class Caller::Connection {
 public:
  absl::Status Open(const std::string& address, const Options& options) {
    FULMAR_RETURN_IF_ERROR(common::ParseHostPort(address).status());
    CURL* const curl = curl_.get();
    curl_easy_setopt(curl, CURLOPT_URL, absl::StrCat(options.tls ? "https://" : "http://", address).c_str());
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_SSL_ENABLE_ALPN, 0L);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    silence_ms_ = static_cast<int>(absl::ToInt64Milliseconds(options.silence));
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(silence_ms_));
    if (!options.authority.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO, options.authority.c_str());
    if (const CURLcode code = curl_easy_perform(curl); code != CURLE_OK) return ErrorOf(code);
    curl_easy_getinfo(curl, CURLINFO_ACTIVESOCKET, &socket_);
    return absl::OkStatus();
  }

  absl::Status Write(std::string_view bytes) {
    while (!bytes.empty()) {
      size_t written = 0;
      FULMAR_RETURN_IF_ERROR(GoOn(curl_easy_send(curl_.get(), bytes.data(), bytes.size(), &written), POLLOUT));
      bytes.remove_prefix(written);
    }
    return absl::OkStatus();
  }

  absl::StatusOr<classic::Frame> ReadFrame() {
    FULMAR_ASSIGN_OR_RETURN(const std::string length, Read(classic::kLengthBytes));
    FULMAR_ASSIGN_OR_RETURN(const size_t size, classic::FrameBytesIn(length));
    FULMAR_ASSIGN_OR_RETURN(std::string bytes, Read(size));
    return classic::ParseFrame(common::SharedBytes(std::move(bytes)));
  }

 private:
  static absl::Status ErrorOf(CURLcode code) { return absl::UnavailableError(curl_easy_strerror(code)); }

  absl::StatusOr<std::string> Read(size_t size) {
    std::string bytes(size, '\0');
    for (size_t at = 0; at < size;) {
      size_t read = 0;
      const CURLcode code = curl_easy_recv(curl_.get(), bytes.data() + at, size - at, &read);
      if (code == CURLE_OK && read == 0) return absl::UnavailableError("it has closed the connection");
      FULMAR_RETURN_IF_ERROR(GoOn(code, POLLIN));
      at += read;
    }
    return bytes;
  }

  // Waits if the socket was not ready.
  absl::Status GoOn(CURLcode code, int16_t events) const {
    if (code != CURLE_AGAIN) return code == CURLE_OK ? absl::OkStatus() : ErrorOf(code);
    pollfd ready{.fd = socket_, .events = events, .revents = 0};
    if (poll(&ready, 1, silence_ms_) != 0) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("it was silent for ", silence_ms_, " ms"));
  }

  std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl_{curl_easy_init(), curl_easy_cleanup};
  curl_socket_t socket_ = CURL_SOCKET_BAD;
  int silence_ms_ = 0;
};

Caller::Caller(Options options, const common::Clock& clock) : options_(std::move(options)), clock_(clock) {}
Caller::~Caller() = default;

classic::Frame Caller::FrameOf(const Request& request) {
  classic::Frame frame;
  frame.code = request.code;
  frame.opaque = static_cast<int32_t>(++requests_ & 0x7fffffff);
  for (const auto& [name, value] : request.fields) frame.fields.Add(name, value);
  frame.body = common::SharedBytes(request.body);
  if (options_.access_key.empty()) return frame;
  frame.fields.Add("AccessKey", options_.access_key);
  const security::Mac mac = security::Sign(options_.secret, classic::SignedText(frame));
  frame.fields.Add("Signature", absl::Base64Escape(std::string(mac.begin(), mac.end())));
  return frame;
}

absl::StatusOr<classic::Frame> Caller::Exchange(const std::string& address, Server& server, const Request& request) {
  if (server.connection == nullptr) {
    server.connection = std::make_unique<Connection>();
    server.number = ++connections_;
    FULMAR_RETURN_IF_ERROR(server.connection->Open(address, options_));
  }
  const classic::Frame frame = FrameOf(request);
  const common::OutBytes bytes = classic::EncodeFrame(frame);
  FULMAR_RETURN_IF_ERROR(server.connection->Write(bytes.head));
  FULMAR_RETURN_IF_ERROR(server.connection->Write(bytes.body.view()));
  while (true) {
    FULMAR_ASSIGN_OR_RETURN(classic::Frame answer, server.connection->ReadFrame());
    if (answer.is_answer && answer.opaque == frame.opaque) return answer;
  }
}

absl::StatusOr<classic::Frame> Caller::Call(const std::string& address, const Request& request) {
  Server& server = servers_[address];
  const absl::Duration began = clock_.Steady();
  if (began < server.left_until) return server.failure;
  if (began - std::exchange(server.used, began) > kLongestIdle) server.connection.reset();
  absl::StatusOr<classic::Frame> answer = Exchange(address, server, request);
  if (!answer.ok()) {
    server.connection.reset();
    server.failure = absl::UnavailableError(absl::StrCat(address, " does not answer: ", answer.status().message()));
    // So a silent server takes at most half of the time from the others.
    server.left_until = clock_.Steady() + std::max(kShortestRest, clock_.Steady() - began);
    return server.failure;
  }
  answered_on_ = server.number;
  if (answer->code == classic::kSuccess ||
      std::count(request.expected.begin(), request.expected.end(), answer->code) > 0)
    return answer;
  const absl::Status refusal = absl::FailedPreconditionError(
      absl::StrCat(address, " refuses request ", request.code, " with code ", answer->code, ": ", answer->remark));
  return WithFields(refusal, DecodeErrorFields(answer->fields.Text(kReasonFieldOfClassic)));
}

absl::StatusOr<classic::Frame> Caller::CallNameServer(const Request& request) {
  absl::StatusOr<classic::Frame> answer;
  for (size_t tried = 0; tried < options_.name_servers.size(); ++tried) {
    answer = Call(options_.name_servers[name_server_], request);
    if (answer.ok()) break;
    name_server_ = (name_server_ + 1) % options_.name_servers.size();
  }
  return answer;
}

}  // namespace fulmar::mirror
