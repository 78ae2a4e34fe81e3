#include "services/http1/metrics_server.h"

#include <sys/epoll.h>

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"
#include "services/common/net/listening_socket.h"

namespace fulmar::http1 {
namespace {

Response TextPage(int status, std::string body, std::string type = "text/plain; charset=utf-8") {
  return {.status = status, .headers = {{"Content-Type", std::move(type)}}, .body = std::move(body)};
}

Response ErrorAsText(const absl::Status& why, std::optional<int> http_status) {
  return TextPage(http_status.value_or(HttpStatusOf(why)), absl::StrCat(why.message(), "\n"));
}

HttpServer::Options OptionsOfMetrics() {
  return {.name = "the metrics page",
          .error_response = ErrorAsText,
          .idle_time = absl::Minutes(5),
          .max_held_bytes = size_t{256} << 20,
          .small_bytes = size_t{64} << 10,
          .max_connections = MetricsServer::kMaxConnections};
}

}  // namespace

MetricsServer::MetricsServer(common::Fd socket, const common::Metrics& metrics, Health health, Note note, Health ready)
    : socket_(std::move(socket)),
      port_(common::PortOf(socket_)),
      metrics_(metrics),
      health_(std::move(health)),
      note_(std::move(note)),
      ready_(std::move(ready)),
      http_(loop_, OptionsOfMetrics(), [this](const ExchangePtr& call) { call->Answer(Answer(call->head())); }) {}

absl::StatusOr<std::unique_ptr<MetricsServer>> MetricsServer::Start(const std::string& address,
                                                                    const common::Metrics& metrics, Health health,
                                                                    Note note, Health ready) {
  FULMAR_RETURN_IF_ERROR(common::ParseHostPort(address).status());
  absl::StatusOr<common::Fd> socket = common::ListenOn(address);
  if (!socket.ok()) return absl::UnavailableError(absl::StrCat(socket.status().message(), ", for metrics"));
  std::unique_ptr<MetricsServer> self(
      new MetricsServer(*std::move(socket), metrics, std::move(health), std::move(note), std::move(ready)));
  self->loop_.Post([server = self.get()] {
    FULMAR_CHECK(server->loop_.Watch(server->socket_.get(), EPOLLIN, *server), "the metrics port cannot be watched");
  });
  self->loop_.Start();
  return self;
}

void MetricsServer::OnReady(uint32_t /*events*/) {
  common::Acceptor::Accepted accepted = acceptor_.Accept(socket_);
  if (accepted.fd.valid()) {
    http_.Add(std::make_unique<common::Socket>(std::move(accepted.fd), nullptr), std::move(accepted.loan));
  } else if (IsShortageErrno(accepted.error)) {
    // The loop would report the waiting connection again at once.
    loop_.Change(socket_.get(), 0, *this);
    loop_.After(absl::Seconds(1), [this] { loop_.Change(socket_.get(), EPOLLIN, *this); });
  }
}

Response MetricsServer::Answer(const RequestHead& request) const {
  if (request.method != "GET" && request.method != "HEAD") return TextPage(405, "only GET is supported here\n");
  if (request.path == "/metrics") return TextPage(200, metrics_.Render(), "text/plain; version=0.0.4; charset=utf-8");
  if (request.path != "/healthz" && request.path != "/readyz")
    return TextPage(404, "only /metrics, /healthz and /readyz exist here\n");
  const absl::Status health = request.path == "/readyz" && ready_ ? ready_() : health_();
  const std::string note = note_ ? note_() : "";
  return TextPage(health.ok() ? 200 : 503,
                  absl::StrCat(health.ok() ? "ok" : health.message(), "\n", note, note.empty() ? "" : "\n"));
}

}  // namespace fulmar::http1
