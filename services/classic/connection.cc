#include "services/classic/connection.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::classic {
namespace {

// Of one connection before the others get their turn; what is left is told again.
constexpr int kReadsInARow = 4;
constexpr size_t kSmallBytes = 4096;
constexpr absl::Duration kLogPeriod = absl::Seconds(10);

Host HostOf(const sockaddr_storage& address) {
  Host host;
  if (address.ss_family == AF_INET) {
    sockaddr_in v4;
    std::memcpy(&v4, &address, sizeof v4);
    std::memcpy(host.address.data() + Host::kPrefixBytes, &v4.sin_addr, 4);
    host.port = ntohs(v4.sin_port);
  } else if (address.ss_family == AF_INET6) {
    sockaddr_in6 v6;
    std::memcpy(&v6, &address, sizeof v6);
    std::memcpy(host.address.data(), &v6.sin6_addr, host.address.size());
    host.port = ntohs(v6.sin6_port);
  }
  return host;
}

// One end of the connection: `name` is getpeername or getsockname.
Host EndOf(int fd, int (*name)(int, sockaddr*, socklen_t*)) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  if (name(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return {};
  return HostOf(address);
}

Host ToldEndOf(int fd, const std::vector<int>& vip_ports) {
  Host local = EndOf(fd, getsockname);
  if (std::find(vip_ports.begin(), vip_ports.end(), local.port) != vip_ports.end()) local.port += kVipPortDistance;
  return local;
}

// Whether the system resets the connection when it is closed, also by the death of this process. Java 4.9 gives up its
// open requests at once after a reset. After an orderly end it waits for their timeouts, 30 s for a pull.
void ResetAtEnd(int fd, bool resets) {
  const linger how = {.l_onoff = resets ? 1 : 0, .l_linger = 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &how, sizeof how);
}

bool SystemHoldsAnswers(int fd) {
  int unsent = 0;
  return ioctl(fd, SIOCOUTQNSD, &unsent) != 0 || unsent > 0;
}

// Only what reads has a large answer, so the client loses nothing by asking again.
Frame BusyInsteadOf(const Frame& answer) {
  return {.code = kSystemBusy,
          .opaque = answer.opaque,
          .is_answer = true,
          .remark = "the server has no memory left for this answer, try again later",
          .form = answer.form};
}

// Memory of a request that is not answered yet.
class HeldRequest {
 public:
  HeldRequest(std::shared_ptr<common::HeldBytes> held, size_t bytes) : held_(std::move(held)), bytes_(bytes) {
    held_->Add(bytes_);
  }
  ~HeldRequest() { held_->Drop(bytes_); }
  HeldRequest(const HeldRequest&) = delete;
  HeldRequest& operator=(const HeldRequest&) = delete;

 private:
  const std::shared_ptr<common::HeldBytes> held_;
  const size_t bytes_;
};

}  // namespace

Connection::Connection(Server& server, Server::Part& part, std::unique_ptr<common::Socket> socket)
    : server_(server),
      part_(part),
      socket_(std::move(socket)),
      held_(std::make_shared<common::HeldBytes>(part.held)),
      session_(std::make_shared<Session>(EndOf(socket_->fd(), getpeername), ToldEndOf(socket_->fd(), server.vip_ports_),
                                         part.loop, [this](const Frame& frame) { Write(frame); })) {
  if (socket_->is_tls()) session_->SetTls();
  session_->DisconnectBy([this] { Close(); });
  held_->Add(kIdleBytes);
  out_.CountIn(*held_);
}

void Connection::Begin() {
  events_ = EPOLLIN;
  ResetAtEnd(socket_->fd(), true);
  if (!part_.loop.Watch(socket_->fd(), events_, *this)) return Close();
  Read();
}

void Connection::OnReady(uint32_t events) {
  if (closed_) return;
  if ((events & EPOLLOUT) != 0) FlushLater();
  if ((events & ~uint32_t{EPOLLOUT}) != 0 || unread_) Read();
}

void Connection::Read() {
  for (int i = 0; i < kReadsInARow && !closed_; ++i) {
    char* const buffer = part_.buffer.get();
    const size_t wanted = read_size_.next();
    const ssize_t size = socket_->Read(buffer, wanted);
    if (size < 0) return Close();
    unread_ = size > 0 && socket_->HasMore();
    if (size > 0) Receive({buffer, static_cast<size_t>(size)});
    if (!unread_ && static_cast<size_t>(size) < wanted) break;
  }
  if (unread_ || held_->bytes() > kMostHeld) FlushLater();
}

void Connection::Receive(std::string_view bytes) {
  silent_ticks_ = 0;
  const size_t before = in_.capacity(), received = bytes.size();
  while (!bytes.empty() && !closed_) {
    if (const absl::Status taken = TakePart(bytes); !taken.ok()) return Cut(errors::BadRequest(taken.message()));
  }
  if (closed_) return;
  read_size_.Adapt(received);
  held_->Add(in_.capacity() - before);  // wraps round where it is less
  server_.CheckHeld(part_);
}

absl::Status Connection::TakePart(std::string_view& bytes) {
  const auto take = [&](size_t wanted) {
    const std::string_view part = bytes.substr(0, wanted - in_.size());
    in_.append(part);
    bytes.remove_prefix(part.size());
    return in_.size() == wanted;
  };
  if (frame_bytes_ == 0) {
    if (!take(kLengthBytes)) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(const size_t size, FrameBytesIn(in_));
    frame_bytes_ = kLengthBytes + size;
  }
  return take(frame_bytes_) ? TakeFrame() : absl::OkStatus();
}

absl::Status Connection::TakeFrame() {
  const common::SharedBytes bytes(std::exchange(in_, {}));
  frame_bytes_ = 0;
  unfinished_ticks_ = 0;
  read_size_.CountRequest();
  absl::StatusOr<Frame> frame = ParseFrame(bytes.Sub(kLengthBytes, bytes.size() - kLengthBytes));
  if (!frame.ok()) return frame.status();
  frame->is_mostly_body = frame->body.size() >= bytes.size() / 2;
  if (frame->is_answer)
    session_->TakeAnswer(*std::move(frame));
  else
    Serve(*std::move(frame), bytes.size());
  return absl::OkStatus();
}

void Connection::Serve(Frame request, size_t bytes) {
  session_->TakeForm(request);
  auto held = std::make_shared<HeldRequest>(held_, bytes);
  if (request.is_one_way) part_.requests->CameOneWay(request.code);
  // The answer may come later than the server's end.
  auto answer = [session = session_, held = std::move(held), requests = part_.requests, code = request.code,
                 &clock = part_.calls.clock(), came = part_.calls.clock().Steady()](Frame frame) {
    requests->Answered(code, frame.code, clock.Steady() - came);
    session->Answer(std::move(frame));
  };
  part_.calls.Serve(session_, std::move(request), std::move(answer));
  if (!closed_) CountKept();
}

void Connection::CountKept() {
  const size_t now = session_->kept_bytes();
  held_->Add(now);
  held_->Drop(std::exchange(kept_bytes_, now));
}

void Connection::Write(const Frame& frame) {
  // Room is made at the end of the round, and one message can answer thousands of waiting pulls before that.
  if (frame.is_answer && frame.body.size() > kSmallBytes && server_.IsFull()) return Write(BusyInsteadOf(frame));
  if (out_.empty()) stuck_ticks_ = 0;
  common::OutBytes bytes = EncodeFrame(frame);
  out_.Add(std::move(bytes.head));
  if (bytes.body.size() < common::OutQueue::kBorrowBytes)
    out_.Copy(bytes.body.view());
  else
    out_.Add(std::move(bytes.body));
  server_.CheckHeld(part_);
  FlushLater();
}

void Connection::FlushLater() {
  if (closed_ || std::exchange(flush_later_, true)) return;
  part_.loop.AtEndOfRound([this] { Flush(); });
}

void Connection::Flush() {
  flush_later_ = false;
  if (closed_) return;
  const size_t before = out_.size();
  if (!socket_->Write(out_)) return Close();
  if (out_.size() < before) stuck_ticks_ = 0;
  if (ending_ && out_.empty() && !socket_->HasUnsent()) return Close();
  WatchAsNeeded();
}

void Connection::WatchAsNeeded() {
  const bool reads = held_->bytes() <= kMostHeld, writes = !out_.empty() || socket_->HasUnsent() || (unread_ && reads);
  const uint32_t events = (reads ? uint32_t{EPOLLIN} : 0) | (writes ? uint32_t{EPOLLOUT} : 0);
  if (events != events_) part_.loop.Change(socket_->fd(), events_ = events, *this);
}

void Connection::OnTick() {
  const bool is_reading = (events_ & EPOLLIN) != 0;
  if (is_reading && ++silent_ticks_ >= server_.options_.close_after_ticks) return Close();
  if (is_reading && !in_.empty() && ++unfinished_ticks_ >= server_.options_.finish_after_ticks)
    return Cut(errors::BadRequest("a request has not arrived in full in time"));
  if (!out_.empty() && ++stuck_ticks_ >= server_.options_.close_after_ticks) return Close();
  if (!is_reading) FlushLater();  // requests may have been done without an answer
}

void Connection::EndWhenEmpty() {
  ending_ = true;
  FlushLater();
}

void Connection::Cut(const absl::Status& why) {
  if (closed_) return;
  FULMAR_LOG_EVERY(kLogPeriod, kWarn, "classic_connection_closed", {{"peer", session_->peer().ToText()}, {"why", why}});
  part_.calls.CountCut(*session_, why);
  Close();
}

void Connection::Close() {
  if (std::exchange(closed_, true)) return;
  session_->End();
  out_.Clear();
  held_->Leave();  // requests under way may end later than the server
  // A reset would drop the last answers. A client that is so far behind gets one with its next request.
  if (SystemHoldsAnswers(socket_->fd())) ResetAtEnd(socket_->fd(), false);
  socket_->Close();
  server_.Remove(part_, *this);
}

}  // namespace fulmar::classic
