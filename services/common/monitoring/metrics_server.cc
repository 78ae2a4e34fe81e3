#include "services/common/monitoring/metrics_server.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"
#include "services/common/net/listening_socket.h"

namespace fulmar::common {
namespace {

constexpr size_t kMostConnections = 100;
constexpr absl::Duration kTick = absl::Seconds(1);
constexpr int kMostTicks = 10;  // of one connection

bool Passes(int error) { return error == EAGAIN || error == EINTR; }

}  // namespace

// One client: its request, then the answer, then the end.
class MetricsServer::Connection final : public Watcher {
 public:
  Connection(MetricsServer& server, Fd fd) : server_(server), fd_(std::move(fd)) {}

  int fd() const { return fd_.get(); }
  void CloseFd() { fd_.Close(); }
  bool IsLate() { return ++ticks_ > kMostTicks; }

  void OnReady(uint32_t) override {
    if (!fd_.valid()) return;
    if (!Read() || !Write()) server_.Close(*this);
  }

 private:
  // False: the client is gone, or has all that it wanted.
  bool Read() {
    std::array<char, 4096> buffer;
    for (;;) {
      const ssize_t size = recv(fd_.get(), buffer.data(), buffer.size(), 0);
      if (size <= 0) return size < 0 && Passes(errno);
      if (answered_) continue;  // it has its answer coming; whatever else it says must be read, or the end would take that back
      in_.append(buffer.data(), static_cast<size_t>(size));
      Parse();
    }
  }
  void Parse() {
    HttpRequest request;
    const HttpParse parsed = ParseHttpRequest(in_, request);
    if (parsed == HttpParse::kMore) return;
    answered_ = true;
    const HttpResponse response = parsed == HttpParse::kBad ? HttpResponse{.status = 400, .body = "this is not an HTTP request\n"} : server_.Answer(request);
    out_ = FormatHttpResponse(response, request.method != "HEAD");
    in_ = {};
  }
  bool Write() {
    while (sent_ < out_.size()) {
      const ssize_t size = send(fd_.get(), out_.data() + sent_, out_.size() - sent_, MSG_NOSIGNAL);
      if (size < 0 && !Passes(errno)) return false;
      if (size < 0) break;
      sent_ += static_cast<size_t>(size);
    }
    const bool wants_write = sent_ < out_.size();
    if (answered_ && !wants_write && !std::exchange(ended_, true)) (void)shutdown(fd_.get(), SHUT_WR);  // the client closes the rest
    if (std::exchange(wants_write_, wants_write) != wants_write) server_.loop_.Change(fd_.get(), wants_write ? EPOLLIN | EPOLLOUT : EPOLLIN, *this);
    return true;
  }

  MetricsServer& server_;
  Fd fd_;
  std::string in_, out_;
  size_t sent_ = 0;
  int ticks_ = 0;
  bool answered_ = false, wants_write_ = false, ended_ = false;
};

MetricsServer::MetricsServer(Fd socket, const Metrics& metrics, Health health, Note note, Health ready)
    : socket_(std::move(socket)), port_(PortOf(socket_)), metrics_(metrics), health_(std::move(health)), note_(std::move(note)), ready_(std::move(ready)) {}

absl::StatusOr<std::unique_ptr<MetricsServer>> MetricsServer::Start(const std::string& address, const Metrics& metrics, Health health, Note note, Health ready) {
  FULMAR_RETURN_IF_ERROR(ParseHostPort(address).status());
  absl::StatusOr<Fd> socket = ListenOn(address);
  if (!socket.ok()) return absl::UnavailableError(absl::StrCat(socket.status().message(), ", for metrics"));
  std::unique_ptr<MetricsServer> self(new MetricsServer(*std::move(socket), metrics, std::move(health), std::move(note), std::move(ready)));
  self->loop_.Post([server = self.get()] {
    FULMAR_CHECK(server->loop_.Watch(server->socket_.get(), EPOLLIN, *server), "the metrics port cannot be watched");
    server->Tick();
  });
  self->loop_.Start();
  return self;
}

MetricsServer::~MetricsServer() { loop_.Stop(); }

void MetricsServer::OnReady(uint32_t) {
  for (;;) {
    Fd fd(accept4(socket_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (!fd.valid()) {
      is_paused_ = errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM;  // it would be told again at once, for ever
      if (is_paused_) loop_.Change(socket_.get(), 0, *this);
      return;
    }
    if (connections_.size() >= kMostConnections) Close(*connections_.front());
    Connection& connection = *connections_.emplace_back(std::make_unique<Connection>(*this, std::move(fd)));
    if (!loop_.Watch(connection.fd(), EPOLLIN, connection)) Close(connection);
  }
}

void MetricsServer::Tick() {
  std::vector<Connection*> late;
  for (const std::unique_ptr<Connection>& connection : connections_)
    if (connection->IsLate()) late.push_back(connection.get());
  for (Connection* const connection : late) Close(*connection);
  if (std::exchange(is_paused_, false)) loop_.Change(socket_.get(), EPOLLIN, *this);
  loop_.After(kTick, [this] { Tick(); });
}

void MetricsServer::Close(Connection& connection) {
  const auto found = std::find_if(connections_.begin(), connections_.end(), [&](const auto& open) { return open.get() == &connection; });
  connection.CloseFd();
  loop_.Retire(std::move(*found));
  connections_.erase(found);
}

HttpResponse MetricsServer::Answer(const HttpRequest& request) const {
  if (request.method != "GET" && request.method != "HEAD") return {.status = 405, .body = "only GET is supported here\n"};
  if (request.path == "/metrics") return {.type = "text/plain; version=0.0.4; charset=utf-8", .body = metrics_.Render()};
  if (request.path != "/healthz" && request.path != "/readyz") return {.status = 404, .body = "only /metrics, /healthz and /readyz exist here\n"};
  const absl::Status health = request.path == "/readyz" && ready_ ? ready_() : health_();
  const std::string note = note_ ? note_() : "";
  return {.status = health.ok() ? 200 : 503, .body = absl::StrCat(health.ok() ? "ok" : health.message(), "\n", note, note.empty() ? "" : "\n")};
}

}  // namespace fulmar::common
