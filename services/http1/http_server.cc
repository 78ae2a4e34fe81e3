#include "services/http1/http_server.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/http1/request_reader.h"

namespace fulmar::http1 {
namespace {

constexpr absl::Duration kHeadTime = absl::Seconds(10);
constexpr absl::Duration kBodyTime = absl::Seconds(30);  // in either direction
constexpr absl::Duration kHandlerTime = absl::Minutes(2);
constexpr absl::Duration kStopTime = absl::Seconds(2);
constexpr size_t kMaxHeaders = 100;
constexpr uint32_t kInputEvents = EPOLLIN | EPOLLRDHUP;

// The parser has a copy of its own.
size_t MemoryOf(const RequestHead& head) {
  size_t bytes = head.path.size() + head.query.size();
  for (const auto& [name, value] : head.headers) bytes += sizeof name + name.size() + sizeof value + value.size();
  return 2 * bytes;
}

// An idle connection may stay for long. With the system's nine probes, a vanished client is noticed after 105 s.
void ProbeWhileIdle(int fd) {
  constexpr int kOn = 1, kIdleSeconds = 60, kPauseSeconds = 5;
  (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &kIdleSeconds, sizeof kIdleSeconds);
  (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &kPauseSeconds, sizeof kPauseSeconds);
  (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &kOn, sizeof kOn);
}

}  // namespace

//   kIdle ─► kHead ─► kHandling ─► kWriting ─► kIdle
//                       ▼   ▲          └─────► kLingering
//                       kBody
//
// A lingering connection discards its input, since closing at once could destroy the answer on its way. Many
// clients look for an answer, such as a challenge, only after their whole body, so they get the time for that. The
// socket stays watched for input until that is in the way, so an ordinary request changes nothing in epoll.
class HttpServer::Connection final : public Exchange,
                                     public common::Watcher,
                                     public std::enable_shared_from_this<Connection> {
 public:
  Connection(HttpServer& server, std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted)
      : server_(server),
        id_(++server.last_id_),
        all_held_(server.held_),
        held_(*all_held_),
        socket_(std::move(socket)),
        peer_(common::PeerOf(socket_->fd())),
        counted_(std::move(counted)) {}

  void Start() {
    server_.connections_[id_] = shared_from_this();
    if (server_.connections_.size() > server_.options_.max_connections) server_.connections_.begin()->second->Close();
    if (!server_.loop_.Watch(socket_->fd(), watched_, *this)) return Close();
    ProbeWhileIdle(socket_->fd());
    AwaitRequest(State::kHead, kHeadTime);
  }

  void Stop() {
    may_continue_ = false;
    if (state_ == State::kIdle) return Close();
    if (state_ == State::kWriting || state_ == State::kLingering) Enter(state_, kStopTime);
  }

  // The callbacks may own this connection.
  void DropCallbacks() {
    on_body_ = nullptr;
    End(/*has_left=*/false);
  }

  const RequestHead& head() const override { return head_; }
  bool is_open() const override { return state_ == State::kHandling; }

  void ReadBody(size_t max_bytes, absl::AnyInvocable<void(std::string) &&> then) override {
    if (!is_open()) return;
    max_body_bytes_ = max_bytes;
    const size_t expected = head_.body_bytes.value_or(0);  // chunks count as they arrive
    if (expected > max_bytes) return RefuseBody();
    if (!Hold(expected)) return RefuseForMemory();
    on_body_ = std::move(then);
    if (absl::EqualsIgnoreCase(head_.Header("expect"), "100-continue")) {
      output_.Copy("HTTP/1.1 100 Continue\r\n\r\n");
      if (!socket_->Write(output_)) return Close();
    }
    Enter(State::kBody, kBodyTime);
    WatchFor(kInputEvents);
    ReadSoon();
  }

  void Answer(Response response) override {
    if (!is_open()) return;
    // The client may have gone since the loop last looked.
    if (ends_on_half_close_ && socket_->PeekByte() == common::Socket::kEnded) return Close();
    may_continue_ = head_.keep_alive && reader_->is_done() && !server_.is_stopping_;
    if (!Hold(response.body.size())) return RefuseForMemory();
    Send(std::move(response));
  }

  void Refuse(const absl::Status& why, std::optional<int> http_status) override {
    Answer(ErrorResponse(why, http_status));
  }

  void EndOnHalfClose() override {
    ends_on_half_close_ = true;
    WatchFor(watched_ | EPOLLRDHUP);
  }

  void AtEnd(absl::AnyInvocable<void(bool) &&> then) override { at_end_ = std::move(then); }

 private:
  enum class State : uint8_t { kIdle, kHead, kHandling, kBody, kWriting, kLingering, kClosed };

  void OnReady(uint32_t events) override {
    if (state_ == State::kWriting) return Write();
    if (state_ != State::kHandling) return Read();
    const uint32_t gone = EPOLLHUP | EPOLLERR | (ends_on_half_close_ ? uint32_t{EPOLLRDHUP} : 0);
    if ((events & gone) != 0) return Close();
    WatchFor(gone);
  }

  void WatchFor(uint32_t events) {
    if (std::exchange(watched_, events) != events) server_.loop_.Change(socket_->fd(), events, *this);
  }

  void Enter(State state, absl::Duration limit) {
    state_ = state;
    server_.loop_.Cancel(timer_);
    timer_ = server_.loop_.After(limit, [this] { OnTimeout(); });
  }

  void OnTimeout() {
    if (state_ == State::kHandling)
      return Fail(absl::DeadlineExceededError("the call has not ended in time, and may still take effect"), 504);
    const bool has_begun = state_ == State::kBody || (state_ == State::kHead && !input_.empty());
    if (!has_begun) return Close();
    Fail(absl::DeadlineExceededError("the request did not arrive in time"), 408);
  }

  void AwaitRequest(State state, absl::Duration limit) {
    reader_.emplace();
    may_continue_ = omits_body_ = ends_on_half_close_ = false;
    Enter(state, limit);
    WatchFor(kInputEvents);
    if (!input_.empty() || socket_->HasMore()) ReadSoon();
  }

  // For bytes that wait in `input_` or inside TLS, of which epoll knows nothing.
  void ReadSoon() {
    server_.loop_.Post([self = shared_from_this()] { self->Read(); });
  }

  void Read() {
    Parse();
    if (state_ == State::kHandling || state_ == State::kWriting || state_ == State::kClosed) return;
    if (state_ == State::kIdle && !input_.empty()) return;  // requests that have come already are first
    std::array<char, RequestReader::kMaxHeadBytes> buffer;
    const ssize_t got = socket_->Read(buffer.data(), buffer.size());
    if (got < 0) return Close();
    if (got == 0 || state_ == State::kLingering) return;
    input_.append(buffer.data(), static_cast<size_t>(got));
    Parse();
    if (input_.empty()) input_.shrink_to_fit();
    if (state_ != State::kClosed && socket_->HasMore()) ReadSoon();
  }

  void Parse() {
    if (state_ == State::kIdle && !input_.empty()) Enter(State::kHead, kHeadTime);
    if (state_ == State::kHead) ParseHead();
    if (state_ == State::kBody) ParseBody();
  }

  void ParseHead() {
    const RequestReader::Result result = reader_->ReadHead(input_);
    if (result == RequestReader::Result::kMalformed) return RefuseMalformed();
    if (result == RequestReader::Result::kDone) head_ = reader_->Head();
    if (result == RequestReader::Result::kTooLarge || head_.headers.size() > kMaxHeaders)
      return Fail(absl::ResourceExhaustedError("a request may have at most 100 headers, with 32 KiB together"), 431);
    if (!Hold(0)) return RefuseForMemory();
    if (result == RequestReader::Result::kNeedsMore) return;
    head_.peer = peer_;
    head_.is_tls = socket_->is_tls();
    omits_body_ = head_.method == "HEAD";
    if (!socket_->refusal().ok()) return Fail(socket_->refusal(), 429);
    Enter(State::kHandling, kHandlerTime);
    server_.handler_(shared_from_this());
  }

  void ParseBody() {
    const RequestReader::Result result = reader_->ReadBody(input_, max_body_bytes_);
    if (result == RequestReader::Result::kMalformed) return RefuseMalformed();
    if (result == RequestReader::Result::kTooLarge) return RefuseBody();
    if (!head_.body_bytes.has_value() && !Hold(reader_->body_bytes())) return RefuseForMemory();
    if (result == RequestReader::Result::kNeedsMore) return;
    Enter(State::kHandling, kHandlerTime);
    std::exchange(on_body_, nullptr)(reader_->TakeBody());
  }

  void RefuseMalformed() {
    Fail(absl::InvalidArgumentError(
             absl::StrCat("this is the port of ", server_.options_.name, ", which expects HTTP/1.1")),
         400);
  }
  void RefuseBody() {
    Fail(absl::ResourceExhaustedError(absl::StrCat("this request may have at most ", max_body_bytes_, " bytes")), 413);
  }
  void RefuseForMemory() {
    Fail(absl::ResourceExhaustedError(
             absl::StrCat(server_.options_.name, " has no memory for so much now; ask for less, or try again later")),
         429);
  }
  Response ErrorResponse(const absl::Status& why, std::optional<int> http_status) {
    Response response = server_.options_.error_response(why, http_status);
    if (server_.options_.on_refusal != nullptr) server_.options_.on_refusal(head_, why, response.status);
    return response;
  }

  // The server answers in the handler's place.
  void Fail(const absl::Status& why, int http_status) {
    End(/*has_left=*/false);
    Send(ErrorResponse(why, http_status));
  }

  void End(bool has_left) {
    if (at_end_ != nullptr) std::exchange(at_end_, nullptr)(has_left);
  }

  // Replaces what this connection holds by its head, its input and a body. Returns false if there is no room.
  bool Hold(size_t body_bytes) {
    const Options& options = server_.options_;
    const size_t bytes = MemoryOf(head_) + input_.size() + body_bytes;
    held_.Drop(held_.bytes());
    if (bytes > options.small_bytes && all_held_->bytes() + bytes > options.max_held_bytes) return false;
    held_.Add(bytes);
    return true;
  }

  void Send(Response response) {
    std::string head = absl::StrCat("HTTP/1.1 ", response.status, " ", ReasonPhrase(response.status),
                                    "\r\nX-Content-Type-Options: nosniff\r\n");
    if (response.status != 304) absl::StrAppend(&head, "Content-Length: ", response.body.size(), "\r\n");
    for (const auto& [name, value] : response.headers) absl::StrAppend(&head, name, ": ", value, "\r\n");
    output_.Add(absl::StrCat(head, may_continue_ ? "" : "Connection: close\r\n", "\r\n"));
    if (!omits_body_) output_.Add(std::move(response.body));
    reader_.reset();
    Enter(State::kWriting, server_.is_stopping_ ? kStopTime : kBodyTime);
    Write();
  }

  void Write() {
    if (!socket_->Write(output_)) return Close();
    if (!output_.empty() || socket_->HasUnsent()) return WatchFor(EPOLLOUT);
    End(/*has_left=*/true);
    if (Hold(0) && may_continue_) return AwaitRequest(State::kIdle, server_.options_.idle_time);
    std::string().swap(input_);
    socket_->EndWriting();
    Enter(State::kLingering, server_.is_stopping_ ? kStopTime : kBodyTime);
    WatchFor(kInputEvents);
  }

  // A handler may still have the exchange. It counts against the limits until the handler lets go.
  void Close() {
    state_ = State::kClosed;
    server_.loop_.Cancel(timer_);
    socket_->Close();
    server_.loop_.AtEndOfRound([self = shared_from_this()] {});  // further events of this round may name it
    server_.connections_.erase(id_);
    DropCallbacks();
  }

  HttpServer& server_;
  const uint64_t id_;
  const std::shared_ptr<common::HeldBytes> all_held_;
  common::HeldBytes held_;
  const std::unique_ptr<common::Socket> socket_;
  const std::string peer_;
  const std::shared_ptr<void> counted_;
  uint32_t watched_ = kInputEvents;
  State state_ = State::kHead;
  common::Executor::TimerId timer_ = 0;
  std::string input_;
  common::OutQueue output_;

  // Of the current request.
  std::optional<RequestReader> reader_;
  RequestHead head_;
  size_t max_body_bytes_ = 0;
  absl::AnyInvocable<void(std::string) &&> on_body_;
  absl::AnyInvocable<void(bool) &&> at_end_;
  bool may_continue_ = false, omits_body_ = false, ends_on_half_close_ = false;
};

HttpServer::~HttpServer() {
  for (const auto& [id, connection] : connections_) connection->DropCallbacks();
}

void HttpServer::Stop() {
  is_stopping_ = true;
  for (const auto& [id, connection] : auto(connections_)) connection->Stop();
}

void HttpServer::Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted) {
  loop_.Post([this, socket = std::move(socket), counted = std::move(counted)]() mutable {
    std::make_shared<Connection>(*this, std::move(socket), std::move(counted))->Start();
  });
}

}  // namespace fulmar::http1
