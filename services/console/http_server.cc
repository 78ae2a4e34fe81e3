#include "services/console/http_server.h"

#include <sys/epoll.h>

#include <array>
#include <cstdint>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/console/request_reader.h"

namespace fulmar::console {
namespace {

constexpr absl::Duration kHeadTime = absl::Seconds(10);  // also how long an idle connection stays open
constexpr absl::Duration kBodyTime = absl::Seconds(30);  // in either direction
constexpr absl::Duration kHandlerTime = absl::Minutes(2);
constexpr absl::Duration kLingerTime = absl::Seconds(2);
constexpr size_t kMaxHeldBytes = 64 << 20;
constexpr size_t kSmallBody = 64 << 10;  // always has room, so that large ones cannot lock the page out

}  // namespace

//   kHead ─► kHandling ─► kWriting ─► kHead, for the next request
//              ▼   ▲          └─────► kLingering: discards input, since closing at once could destroy the answer on its
//              way kBody
class HttpServer::Connection final : public Exchange,
                                     public common::Watcher,
                                     public std::enable_shared_from_this<Connection> {
 public:
  Connection(HttpServer& server, std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted)
      : server_(server),
        all_held_(server.held_),
        held_(*all_held_),
        socket_(std::move(socket)),
        counted_(std::move(counted)) {}

  void Start() {
    if (!server_.loop_.Watch(socket_->fd(), 0, *this)) return Close();
    AwaitRequest();
  }

  // The callback may own this connection.
  void DropCallback() { on_body_ = nullptr; }

  const RequestHead& head() const override { return head_; }
  bool is_open() const override { return state_ == State::kHandling; }

  void ReadBody(size_t max_bytes, absl::AnyInvocable<void(std::string) &&> then) override {
    if (!is_open()) return;
    max_body_bytes_ = max_bytes;
    const size_t expected = head_.body_bytes.value_or(max_bytes);
    if (expected > max_bytes) return RefuseBody();
    if (!Hold(expected)) return Send(NoRoom());
    on_body_ = std::move(then);
    if (absl::EqualsIgnoreCase(head_.Header("expect"), "100-continue")) {
      output_.Copy("HTTP/1.1 100 Continue\r\n\r\n");
      if (!socket_->Write(output_)) return Close();
    }
    Enter(State::kBody, EPOLLIN, kBodyTime);
    ReadSoon();
  }

  void Answer(Response response) override {
    if (!is_open()) return;
    may_continue_ = head_.keep_alive && reader_->is_done();
    const bool has_room = Hold(response.body.size());
    Send(has_room ? std::move(response) : NoRoom());
  }

 private:
  enum class State : uint8_t { kHead, kHandling, kBody, kWriting, kLingering, kClosed };

  void OnReady(uint32_t events) override {
    if (state_ == State::kWriting) return Write();
    if (state_ == State::kHandling && (events & (EPOLLHUP | EPOLLERR)) != 0) return Close();
    Read();
  }

  void Enter(State state, uint32_t events, absl::Duration limit) {
    state_ = state;
    server_.loop_.Change(socket_->fd(), events, *this);
    server_.loop_.Cancel(timer_);
    timer_ = server_.loop_.After(limit, [this] { OnTimeout(); });
  }

  void OnTimeout() {
    if (state_ == State::kHandling)
      return Send(
          ErrorResponse(absl::DeadlineExceededError("the call has not ended in time, and may still take effect")));
    const bool has_begun = state_ == State::kBody || (state_ == State::kHead && !input_.empty());
    if (!has_begun) return Close();
    Send(ErrorResponse(absl::DeadlineExceededError("the request did not arrive in time"), 408));
  }

  void AwaitRequest() {
    reader_.emplace();
    may_continue_ = omits_body_ = false;
    Enter(State::kHead, EPOLLIN, kHeadTime);
    ReadSoon();
  }

  // For bytes that wait in `input_` or inside TLS, of which epoll knows nothing.
  void ReadSoon() {
    server_.loop_.Post([self = shared_from_this()] { self->Read(); });
  }

  void Read() {
    Parse();
    if (state_ != State::kHead && state_ != State::kBody && state_ != State::kLingering) return;
    std::array<char, RequestReader::kMaxHeadBytes> buffer;
    const ssize_t got = socket_->Read(buffer.data(), buffer.size());
    if (got < 0) return Close();
    if (got == 0 || state_ == State::kLingering) return;
    input_.append(buffer.data(), static_cast<size_t>(got));
    Parse();
    if (state_ != State::kClosed && socket_->HasMore()) ReadSoon();
  }

  void Parse() {
    if (state_ == State::kHead) ParseHead();
    if (state_ == State::kBody) ParseBody();
  }

  void ParseHead() {
    const RequestReader::Result result = reader_->ReadHead(input_);
    if (result == RequestReader::Result::kNeedsMore) return;
    if (result == RequestReader::Result::kMalformed) return RefuseMalformed();
    if (result == RequestReader::Result::kTooLarge)
      return Send(ErrorResponse(absl::ResourceExhaustedError("the headers may have at most 16 KiB"), 431));
    head_ = reader_->Head();
    head_.peer = common::PeerOf(socket_->fd());
    head_.is_tls = socket_->is_tls();
    omits_body_ = head_.method == "HEAD";
    Enter(State::kHandling, 0, kHandlerTime);
    server_.handler_(shared_from_this());
  }

  void ParseBody() {
    const RequestReader::Result result = reader_->ReadBody(input_, max_body_bytes_);
    if (result == RequestReader::Result::kNeedsMore) return;
    if (result == RequestReader::Result::kMalformed) return RefuseMalformed();
    if (result == RequestReader::Result::kTooLarge) return RefuseBody();
    Enter(State::kHandling, 0, kHandlerTime);
    std::exchange(on_body_, nullptr)(reader_->TakeBody());
  }

  void RefuseMalformed() {
    Send(ErrorResponse(absl::InvalidArgumentError("this is the port of the web console, which expects HTTP/1.1")));
  }
  void RefuseBody() {
    Send(ErrorResponse(
        absl::ResourceExhaustedError(absl::StrCat("this request may have at most ", max_body_bytes_, " bytes")), 413));
  }
  static Response NoRoom() {
    return ErrorResponse(
        absl::ResourceExhaustedError("the console has no memory for so much now; ask for less, or try again later"));
  }

  // Replaces what this connection holds. Returns false if there is no room.
  bool Hold(size_t bytes) {
    held_.Drop(held_.bytes());
    if (bytes > kSmallBody && all_held_->bytes() + bytes > kMaxHeldBytes) return false;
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
    Enter(State::kWriting, EPOLLOUT, kBodyTime);
    Write();
  }

  void Write() {
    if (!socket_->Write(output_)) return Close();
    if (!output_.empty() || socket_->HasUnsent()) return;
    Hold(0);
    if (may_continue_) return AwaitRequest();
    socket_->EndWriting();
    Enter(State::kLingering, EPOLLIN, kLingerTime);
  }

  // A handler may still have the exchange. It counts against the limits until the handler lets go.
  void Close() {
    state_ = State::kClosed;
    server_.loop_.Cancel(timer_);
    socket_->Close();
    server_.loop_.AtEndOfRound([self = shared_from_this()] {});  // further events of this round may name it
    server_.connections_.erase(shared_from_this());
    DropCallback();
  }

  HttpServer& server_;
  const std::shared_ptr<common::HeldBytes> all_held_;
  common::HeldBytes held_;
  const std::unique_ptr<common::Socket> socket_;
  const std::shared_ptr<void> counted_;
  State state_ = State::kHead;
  common::Executor::TimerId timer_ = 0;
  std::string input_;
  common::OutQueue output_;

  // Of the current request.
  std::optional<RequestReader> reader_;
  RequestHead head_;
  size_t max_body_bytes_ = 0;
  absl::AnyInvocable<void(std::string) &&> on_body_;
  bool may_continue_ = false, omits_body_ = false;
};

HttpServer::~HttpServer() {
  for (const std::shared_ptr<Connection>& connection : connections_) connection->DropCallback();
}

void HttpServer::Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted) {
  loop_.Post([this, socket = std::move(socket), counted = std::move(counted)]() mutable {
    const auto connection = std::make_shared<Connection>(*this, std::move(socket), std::move(counted));
    connections_.insert(connection);
    connection->Start();
  });
}

}  // namespace fulmar::console
