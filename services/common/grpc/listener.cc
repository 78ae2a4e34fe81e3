#include "services/common/grpc/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/listening_socket.h"
#include "services/common/system/descriptors.h"
#include "services/common/system/system_clock.h"

namespace fulmar::common {
namespace {

constexpr uint64_t kSocketId = 1, kStopId = 2, kOfferId = 3;
constexpr uint8_t kTlsHandshake = 0x16;
// A classic frame begins with the highest byte of its length. That is 0, unless the frame is too large, which its own server can say best.
constexpr int kAboveClassicFrames = kTlsHandshake;
constexpr absl::Duration kAcceptPause = absl::Milliseconds(100);  // when descriptors have run out
constexpr absl::Duration kLogPeriod = absl::Seconds(10);

bool Watch(const Fd& epoll, int fd, uint64_t id, uint32_t events, int operation = EPOLL_CTL_ADD) {
  epoll_event event = {};
  event.events = events;
  event.data.u64 = id;
  return epoll_ctl(epoll.get(), operation, fd, &event) == 0;
}

bool HasHungUp(const Fd& fd) {
  pollfd asked = {.fd = fd.get(), .events = POLLRDHUP};
  return poll(&asked, 1, 0) == 1;
}

}  // namespace

struct Listener::Counters {
  explicit Counters(Metrics& metrics)
      : open(metrics.AddGauge("fulmar_grpc_connections", "Open connections")),
        plaintext(metrics.AddCounter("fulmar_grpc_connections_accepted_total", "Accepted connections", {{"transport", "plaintext"}})),
        tls(metrics.AddCounter("fulmar_grpc_connections_accepted_total", "Accepted connections", {{"transport", "tls"}})),
        silent(Refused(metrics, "silent")),
        plaintext_refused(Refused(metrics, "plaintext")),
        tls_refused(Refused(metrics, "tls")),
        handshake(Refused(metrics, "handshake")),
        certificate(Refused(metrics, "certificate")),
        full(Refused(metrics, "full")) {}
  static Counter& Refused(Metrics& metrics, const char* reason) {
    return metrics.AddCounter("fulmar_grpc_connections_refused_total", "Connections closed before their first call", {{"reason", reason}});
  }
  Gauge& open;
  Counter &plaintext, &tls, &silent, &plaintext_refused, &tls_refused, &handshake, &certificate, &full;
  std::atomic<int> connections{0}, extras{0};
};

absl::StatusOr<std::unique_ptr<Listener>> Listener::Bind(const GrpcServerOptions& options, Metrics& metrics) {
  FULMAR_ASSIGN_OR_RETURN(Fd socket, ListenOn(options.listen));
  Fd epoll(epoll_create1(EPOLL_CLOEXEC)), stop(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!epoll.valid() || !stop.valid() || !Watch(epoll, socket.get(), kSocketId, EPOLLIN) || !Watch(epoll, stop.get(), kStopId, EPOLLIN))
    return absl::UnavailableError(absl::StrCat("cannot watch the socket of '", options.listen, "': ", std::strerror(errno)));
  const int port = PortOf(socket);
  std::unique_ptr<TlsContext> tls;
  if (options.tls != TlsMode::kPlaintextOnly) {
    FULMAR_ASSIGN_OR_RETURN(tls, TlsContext::Create(options.identity, options.http_version));
  }
  return std::unique_ptr<Listener>(new Listener(options, metrics, std::move(tls), std::move(socket), std::move(epoll), std::move(stop), port));
}

Listener::Listener(const GrpcServerOptions& options, Metrics& metrics, std::unique_ptr<TlsContext> tls, Fd socket, Fd epoll, Fd stop, int port)
    : options_(options), tls_(std::move(tls)), socket_(std::move(socket)), epoll_(std::move(epoll)), stop_(std::move(stop)), port_(port),
      counters_(std::make_shared<Counters>(metrics)) {}

Listener::~Listener() { Stop(); }

void Listener::Borrow() {
  is_borrowed_ = true;
  offer_ = OfferPort(port_);
  if (offer_.valid()) Watch(epoll_, offer_.get(), kOfferId, EPOLLIN);
}

void Listener::GiveBack() {
  const Fd request = TakePortRequest(offer_);
  if (!request.valid()) return;
  Watch(epoll_, socket_.get(), kSocketId, 0, EPOLL_CTL_DEL);
  shutdown(socket_.get(), SHUT_RDWR);
  offer_ = Fd();
  FULMAR_LOG(kInfo, "port_given_back", {{"address", options_.listen}, {"why", "a server was told to listen there"}});
}

void Listener::Start(OnConnection on_connection, OnConnection on_classic) {
  if (is_borrowed_) on_connection = [](std::unique_ptr<Socket>, std::shared_ptr<void>) {};  // closes it
  on_connection_ = std::move(on_connection);
  on_classic_ = std::move(on_classic);
  thread_ = std::thread([this] { Run(); });
}

absl::Status Listener::UseIdentity(const TlsIdentity& identity) {
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<TlsContext> tls, TlsContext::Create(identity, options_.http_version));
  absl::MutexLock lock(&tls_mutex_);
  tls_ = std::move(tls);
  return absl::OkStatus();
}

SslPtr Listener::AcceptTls() {
  absl::MutexLock lock(&tls_mutex_);
  return tls_->Accept();
}

void Listener::Stop() {
  if (!thread_.joinable()) return;
  const uint64_t one = 1;
  (void)!write(stop_.get(), &one, sizeof one);
  thread_.join();
  shutdown(socket_.get(), SHUT_RDWR);
  connections_.clear();
}

void Listener::Run() {
  pthread_setname_np(pthread_self(), "acceptor");
  std::array<epoll_event, 128> events;
  for (;;) {
    const int ready = epoll_wait(epoll_.get(), events.data(), events.size(), EpollTimeoutMs());
    for (int i = 0; i < ready; ++i) {
      const uint64_t id = events[i].data.u64;
      if (id == kStopId) return;
      if (id == kSocketId) AcceptAll();
      else if (id == kOfferId) GiveBack();
      else OnReady(id);
    }
    CloseLate();
    if (accept_again_ != absl::ZeroDuration() && SystemClock().Steady() >= accept_again_) {
      accept_again_ = absl::ZeroDuration();
      Watch(epoll_, socket_.get(), kSocketId, EPOLLIN, EPOLL_CTL_MOD);
    }
  }
}

int Listener::EpollTimeoutMs() const {
  absl::Duration wait = absl::InfiniteDuration();
  if (!due_.empty()) wait = due_.front().first - SystemClock().Steady();
  if (accept_again_ != absl::ZeroDuration()) wait = std::min(wait, accept_again_ - SystemClock().Steady());
  if (wait == absl::InfiniteDuration()) return -1;
  return static_cast<int>(std::max<int64_t>(0, absl::ToInt64Milliseconds(absl::Ceil(wait, absl::Milliseconds(1)))));
}

void Listener::AcceptAll() {
  // Not without end: others are waiting for the peek. What is left wakes us again.
  for (int i = 0; i < 64; ++i) {
    Acceptor::Accepted accepted = acceptor_.Accept(socket_);
    if (accepted.fd.valid()) {
      Take(std::move(accepted));
      continue;
    }
    if (IsShortageErrno(accepted.error)) {
      FULMAR_LOG_EVERY(kLogPeriod, kError, "accept_failed", {{"error", DescribeShortage(accepted.error)}, {"connections", counters_->connections.load()}});
      accept_again_ = SystemClock().Steady() + kAcceptPause;
      Watch(epoll_, socket_.get(), kSocketId, 0, EPOLL_CTL_MOD);
    }
    if (accepted.error != EINTR && accepted.error != ECONNABORTED) return;
  }
}

absl::Status Listener::Enter() {
  if (counters_->connections >= options_.max_connections)
    return errors::TooManyRequests(absl::StrCat("this port already has ", options_.max_connections, " connections"));
  return options_.limit == nullptr ? absl::OkStatus() : options_.limit->Enter();
}

bool Listener::MakeRoomForExtra() {
  while (!extras_.empty() && !connections_.contains(extras_.front())) extras_.pop_front();
  if (counters_->extras < options_.extra_connections) return true;
  return !extras_.empty() && connections_.erase(extras_.front()) == 1;
}

void Listener::Cut(const absl::Status& why, int fd) const {
  if (options_.on_refused) options_.on_refused(why, PeerOf(fd));
}

void Listener::Take(Acceptor::Accepted accepted) {
  const int raw = accepted.fd.get();
  absl::Status refusal = accepted.shortage.ok() ? Enter() : WithReason(errors::TooManyRequests(accepted.shortage.message()), Reason::kShortage);
  if (!refusal.ok()) {
    counters_->full.Add();
    FULMAR_LOG_EVERY(kLogPeriod, kWarn, "connection_refused", {{"reason", "too many connections"}, {"why", refusal}, {"peer", PeerOf(raw)}});
    if (!MakeRoomForExtra()) return Cut(refusal, raw);
  }
  std::atomic<int>& count = refusal.ok() ? counters_->connections : counters_->extras;
  ++count;
  counters_->open.Add(1);
  std::shared_ptr<void> counted(&count, [counters = counters_, limit = refusal.ok() ? options_.limit : nullptr, loan = std::move(accepted.loan)](std::atomic<int>* its) {
    --*its;
    counters->open.Add(-1);
    if (limit != nullptr) limit->Leave();
  });
  const uint64_t id = ++last_id_;
  if (!refusal.ok()) extras_.push_back(id);
  const absl::Duration due = SystemClock().Steady() + options_.first_byte_timeout;
  connections_[id] = {.counted = std::move(counted), .fd = std::move(accepted.fd), .socket = nullptr, .refusal = std::move(refusal), .due = due};
  due_.emplace_back(due, id);
  Watch(epoll_, raw, id, EPOLLIN | EPOLLRDHUP | EPOLLONESHOT);
}

void Listener::OnReady(uint64_t id) {
  const auto found = connections_.find(id);
  if (found == connections_.end()) return;
  if (found->second.socket == nullptr) OnFirstByte(id, found->second);
  else if (found->second.is_agreed) AskProtocol(id, found->second);
  else ShakeHands(id, found->second);
}

void Listener::OnFirstByte(uint64_t id, Connection& connection) {
  uint8_t first = 0;
  const ssize_t got = recv(connection.fd.get(), &first, 1, MSG_PEEK | MSG_DONTWAIT);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
    Watch(epoll_, connection.fd.get(), id, EPOLLIN | EPOLLRDHUP | EPOLLONESHOT, EPOLL_CTL_MOD);
    return;
  }
  if (got != 1) return static_cast<void>(connections_.erase(id));  // gone before it said anything: a port check
  const bool tls = first == kTlsHandshake;
  // It has given up while the server was starting or frozen, so its handshake cannot end, and nobody is refused.
  if (tls && HasHungUp(connection.fd)) return static_cast<void>(connections_.erase(id));
  if (tls && options_.tls == TlsMode::kPlaintextOnly) return Refuse(id, counters_->tls_refused, "TLS on a plaintext listener");
  if (!tls && (options_.tls == TlsMode::kTlsOnly || options_.tls == TlsMode::kMutual)) return Refuse(id, counters_->plaintext_refused, "plaintext on a TLS listener");
  const int on = 1;
  setsockopt(connection.fd.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  connection.socket = std::make_unique<Socket>(std::move(connection.fd), tls ? AcceptTls() : nullptr);
  connection.socket->set_refusal(connection.refusal);
  if (!tls) return AskProtocol(id, connection);
  connection.due = SystemClock().Steady() + options_.first_byte_timeout;
  due_.emplace_back(connection.due, id);
  ShakeHands(id, connection);
}

void Listener::ShakeHands(uint64_t id, Connection& connection) {
  switch (connection.socket->ShakeHands()) {
    case Socket::Handshake::kDone:
      if (options_.tls == TlsMode::kMutual && !connection.socket->is_certified()) return Refuse(id, counters_->certificate, "no certificate");
      return AskProtocol(id, connection);
    case Socket::Handshake::kFailed: return Refuse(id, counters_->handshake, "TLS handshake failed");
    case Socket::Handshake::kGoesOn: WatchOnce(id, connection);
  }
}

void Listener::WatchOnce(uint64_t id, const Connection& connection) {
  const uint32_t more = connection.socket->HasUnsent() ? uint32_t{EPOLLOUT} : 0;
  Watch(epoll_, connection.socket->fd(), id, EPOLLIN | EPOLLRDHUP | EPOLLONESHOT | more, EPOLL_CTL_MOD);
}

void Listener::AskProtocol(uint64_t id, Connection& connection) {
  connection.is_agreed = true;
  if (on_classic_ == nullptr || (connection.socket->is_tls() && connection.socket->AgreedOnHttp2())) return HandOver(id, on_connection_);
  switch (const int first = connection.socket->PeekByte()) {
    case Socket::kNothingYet: return WatchOnce(id, connection);
    case Socket::kEnded: return static_cast<void>(connections_.erase(id));
    default:
      if (first >= kAboveClassicFrames) return HandOver(id, on_connection_);
      if (connection.refusal.ok()) return HandOver(id, on_classic_);
      Cut(connection.refusal, connection.socket->fd());
      connections_.erase(id);
  }
}

void Listener::Refuse(uint64_t id, Counter& counter, const char* reason) {
  const Connection& connection = connections_[id];
  counter.Add();
  const std::string peer = PeerOf(connection.socket != nullptr ? connection.socket->fd() : connection.fd.get());
  FULMAR_LOG_EVERY(kLogPeriod, kWarn, "connection_refused", {{"reason", reason}, {"peer", peer}});
  if (options_.on_refused && &counter != &counters_->silent) options_.on_refused(errors::Unauthorized(reason), peer);
  connections_.erase(id);
}

void Listener::HandOver(uint64_t id, const OnConnection& taker) {
  Connection connection = std::move(connections_[id]);
  connections_.erase(id);
  epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, connection.socket->fd(), nullptr);
  (connection.socket->is_tls() ? counters_->tls : counters_->plaintext).Add();
  taker(std::move(connection.socket), std::move(connection.counted));
}

void Listener::CloseLate() {
  while (!due_.empty() && due_.front().first <= SystemClock().Steady()) {
    const uint64_t id = due_.front().second;
    due_.pop_front();
    const auto found = connections_.find(id);
    if (found != connections_.end() && found->second.due <= SystemClock().Steady()) Refuse(id, counters_->silent, "silent");
  }
}

}  // namespace fulmar::common
