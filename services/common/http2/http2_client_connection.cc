#include "services/common/http2/http2_client_connection.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/http2/nv.h"
#include "services/common/system/system_clock.h"

// As in http2_connection.cc, nghttp2 calls back while it reads and while it says what is to be sent. That a call has ended is only noted then
// (ended_) and told when nghttp2 has returned, because the reaction may be anything.

namespace fulmar::common {
namespace {

// Of one connection before the others get their turn; what is left is told again.
constexpr int kAnswersInARow = 4;
constexpr size_t kReadBytes = 64 * 1024;
// Of bytes that wait for a server to take them.
constexpr size_t kMostUnsent = 256 * 1024;
constexpr int32_t kClientWindow = 16 << 20;
// Between two looks at all deadlines.
constexpr absl::Duration kDeadlinePause = absl::Milliseconds(10);
// A machine whose steps take 2 s needs about half of this for TLS and the greeting.
constexpr absl::Duration kMostGrace = absl::Seconds(16);

absl::Duration Now() { return SystemClock().Steady(); }

absl::Status StatusOf(uint32_t error) {
  const std::string text = absl::StrCat("the server has ended the call: ", nghttp2_http2_strerror(error));
  switch (error) {
    case NGHTTP2_NO_ERROR: return absl::InternalError("the server has ended the call without an answer");
    case NGHTTP2_REFUSED_STREAM: return absl::UnavailableError(text);
    case NGHTTP2_CANCEL: return absl::CancelledError(text);
    case NGHTTP2_ENHANCE_YOUR_CALM: return absl::ResourceExhaustedError(text);
    default: return absl::InternalError(text);
  }
}

}  // namespace

// What nghttp2 calls. `user` is the connection.
struct Http2ClientCallbacks {
  static Http2ClientConnection& Of(void* user) { return *static_cast<Http2ClientConnection*>(user); }
  static Http2Call* CallOf(nghttp2_session* session, int32_t id) { return static_cast<Http2Call*>(nghttp2_session_get_stream_user_data(session, id)); }

  static int OnBeginHeaders(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
    Of(user).in_headers_ = CallOf(session, frame->hd.stream_id);
    return 0;
  }

  static int OnHeader(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, size_t name_size, const uint8_t* value, size_t value_size, uint8_t, void* user) {
    const auto text = [](const uint8_t* data, size_t size) { return std::string_view(reinterpret_cast<const char*>(data), size); };
    if (Http2Call* const call = Of(user).in_headers_) call->OnHeader(text(name, name_size), text(value, value_size));
    return 0;
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
    if (frame->hd.type == NGHTTP2_SETTINGS) Of(user).EndAttempt(absl::OkStatus());
    if (frame->hd.type == NGHTTP2_GOAWAY) Of(user).EndUnsent();
    if ((frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
    Http2Call* const call = CallOf(session, frame->hd.stream_id);
    if (call == nullptr) return 0;
    call->answered_ = true;
    // Nobody wants to hear the rest of the request.
    if (nghttp2_session_get_stream_local_close(session, call->id_) == 0) return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, call->id_, NGHTTP2_CANCEL);
    return 0;
  }

  static int OnData(nghttp2_session* session, uint8_t, int32_t id, const uint8_t* data, size_t size, void*) {
    // Only streams hold a server back, not the connection as a whole: none can keep the others waiting.
    if (nghttp2_session_consume_connection(session, size) != 0) return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (Http2Call* const call = CallOf(session, id)) call->OnData({reinterpret_cast<const char*>(data), size});
    return 0;
  }

  static int OnStreamClose(nghttp2_session* session, int32_t id, uint32_t error, void* user) {
    Http2Call* const call = CallOf(session, id);
    if (call == nullptr) return 0;
    call->refused_ = !call->answered_ && error == NGHTTP2_REFUSED_STREAM;
    if (call->answered_) Of(user).Remove(*call, absl::OkStatus());
    else Of(user).Remove(*call, call->deadline_ <= Now() ? Of(user).Overdue() : StatusOf(error));  // the server may notice it first
    return 0;
  }

  static ssize_t FrameBytes(nghttp2_session* session, uint8_t, int32_t id, int32_t, int32_t, uint32_t, void*) {
    const Http2Call* const call = CallOf(session, id);
    return call == nullptr ? 1 : call->body_.WantedFrameBytes();
  }

  // How many bytes of the body the next frame takes; they are fetched by WriteData().
  static ssize_t ReadBody(nghttp2_session* session, int32_t id, uint8_t*, size_t most, uint32_t* flags, nghttp2_data_source*, void*) {
    Http2Call* const call = CallOf(session, id);
    if (call == nullptr) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // has ended, and its reset waits to leave
    return call->body_.NextFrame(most, *flags);
  }

  static int WriteData(nghttp2_session* session, nghttp2_frame* frame, const uint8_t* head, size_t size, nghttp2_data_source*, void* user) {
    Http2ClientConnection& connection = Of(user);
    Http2Call& call = *CallOf(session, frame->hd.stream_id);
    call.body_.MoveFrame(head, size, connection.out_);
    call.unsent_bytes_ -= size;
    if (call.body_.wants_more()) connection.sent_.push_back(&call);
    return connection.out_.size() < kMostUnsent ? 0 : NGHTTP2_ERR_PAUSE;
  }
};

Http2ClientConnection::Http2ClientConnection(Http2Client& client) : client_(client), loop_(client.loop_) {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_option* options = nullptr;
  FULMAR_CHECK(nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&options) == 0, "no memory for nghttp2");
  nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, Http2ClientCallbacks::OnBeginHeaders);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, Http2ClientCallbacks::OnHeader);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, Http2ClientCallbacks::OnFrame);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, Http2ClientCallbacks::OnData);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, Http2ClientCallbacks::OnStreamClose);
  nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks, Http2ClientCallbacks::FrameBytes);
  nghttp2_session_callbacks_set_send_data_callback(callbacks, Http2ClientCallbacks::WriteData);
  nghttp2_option_set_no_auto_window_update(options, 1);
  // Until the greeting. Otherwise a frozen server would later find requests in its socket that we have given up.
  if (client.options_.connect_timeout != absl::InfiniteDuration()) nghttp2_option_set_peer_max_concurrent_streams(options, 0);
  FULMAR_CHECK(nghttp2_session_client_new2(&session_, callbacks, this, options) == 0, "no memory for a connection");
  nghttp2_option_del(options);
  nghttp2_session_callbacks_del(callbacks);

  const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
                                             {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, Http2Body::kMostFrameBytes},
                                             {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, client.options_.window_bytes}};
  (void)nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
  (void)nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kClientWindow);
  if (client.options_.ping_after != absl::InfiniteDuration()) silence_timer_ = loop_.After(client.options_.ping_after, [this] { LookForSilence(); });
  FlushLater();
}

void Http2ClientConnection::Locate() {
  if (client_.options_.locate == nullptr) return Connect(0);
  if (!std::exchange(locating_, true)) client_.options_.locate();
}

void Http2ClientConnection::OnConnectTimeout() {
  if (Grace() > absl::ZeroDuration() && !std::exchange(got_grace_, true)) {
    connect_timer_ = loop_.After(Grace(), [this] { OnConnectTimeout(); });
    return;
  }
  if (!connecting_) return GiveUp(client_.options_.connect_timeout);
  LengthenGrace(client_.options_.connect_timeout);
  Connect(ETIMEDOUT);
}

absl::Duration Http2ClientConnection::Grace() const { return connecting_ && !shaking_hands_ ? absl::ZeroDuration() : client_.options_.grace; }

void Http2ClientConnection::GiveUp(absl::Duration limit) {
  LengthenGrace(limit);
  Close(absl::UnavailableError(absl::StrCat(client_.name_, " gives no sign of life")));
}

void Http2ClientConnection::LengthenGrace(absl::Duration limit) {
  if (attempting_ && (!connecting_ || shaking_hands_)) client_.options_.grace = std::min(2 * client_.options_.grace + limit, kMostGrace);
}

void Http2ClientConnection::EndAttempt(const absl::Status& status) {
  if (!std::exchange(attempting_, false)) return;
  loop_.Cancel(connect_timer_);
  if (client_.options_.on_connect != nullptr) client_.options_.on_connect(status);
}

void Http2ClientConnection::Connect(int problem) {
  locating_ = shaking_hands_ = got_grace_ = false;
  wants_write_ = true;
  loop_.Cancel(connect_timer_);
  if (client_.options_.connect_timeout != absl::InfiniteDuration()) connect_timer_ = loop_.After(client_.options_.connect_timeout, [this] { OnConnectTimeout(); });
  while (next_address_ < client_.addresses_.size()) {
    Fd fd = BeginToConnect(client_.addresses_[next_address_++]);
    if (!fd.valid()) {
      problem = errno;
      continue;
    }
    socket_ = std::make_unique<Socket>(std::move(fd), client_.options_.tls == nullptr ? nullptr : client_.options_.tls->Connect(client_.options_.host));
    if (loop_.Watch(socket_->fd(), EPOLLIN | EPOLLOUT, *this)) return;
  }
  Close(absl::UnavailableError(absl::StrCat("nothing answers at ", client_.name_, ": ", std::strerror(problem))));
}

void Http2ClientConnection::OnReady(uint32_t events) {
  if (closed_) return;
  if (connecting_ && !shaking_hands_) {
    int problem = 0;
    socklen_t size = sizeof problem;
    if (getsockopt(socket_->fd(), SOL_SOCKET, SO_ERROR, &problem, &size) != 0 || problem != 0) return Connect(problem);
    shaking_hands_ = socket_->is_tls();
    connecting_ = shaking_hands_;
  }
  if (connecting_) return ShakeHands();
  if ((events & EPOLLOUT) != 0) FlushLater();
  if ((events & ~uint32_t{EPOLLOUT}) != 0 || unread_) Read();
}

void Http2ClientConnection::ShakeHands() {
  switch (socket_->ShakeHands()) {
    case Socket::Handshake::kGoesOn: return WantWrite(socket_->HasUnsent());
    case Socket::Handshake::kFailed: return Close(absl::UnavailableError(absl::StrCat("no TLS with ", client_.name_, ": ", socket_->HandshakeProblem())));
    case Socket::Handshake::kDone: break;
  }
  connecting_ = false;
  FlushLater();
  Read();  // what came with the last of it
}

void Http2ClientConnection::WantWrite(bool wants) {
  if (std::exchange(wants_write_, wants) != wants) loop_.Change(socket_->fd(), wants ? EPOLLIN | EPOLLOUT : EPOLLIN, *this);
}

void Http2ClientConnection::LookForSilence() {
  if (std::exchange(heard_, false)) {
    pinged_ = false;
    client_.options_.grace /= 2;
  } else if (std::exchange(pinged_, true)) {
    silence_timer_ = 0;
    return GiveUp(client_.options_.ping_after);
  } else {
    (void)nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr);
    FlushLater();
  }
  silence_timer_ = loop_.After(client_.options_.ping_after + (pinged_ ? Grace() : absl::ZeroDuration()), [this] { LookForSilence(); });
}

void Http2ClientConnection::Read() {
  std::array<char, kReadBytes> buffer;
  for (int i = 0; i < kAnswersInARow; ++i) {
    const ssize_t size = socket_->Read(buffer.data(), buffer.size());
    if (size < 0) return Close(absl::UnavailableError(absl::StrCat("the connection to ", client_.name_, " was lost")));
    unread_ = size > 0 && socket_->HasMore();
    if (size == 0) return;
    heard_ = true;
    const ssize_t used = nghttp2_session_mem_recv(session_, reinterpret_cast<const uint8_t*>(buffer.data()), static_cast<size_t>(size));
    TellEnded();
    if (used < 0) return Close(absl::UnavailableError(absl::StrCat(client_.name_, " does not speak HTTP/2: ", nghttp2_strerror(static_cast<int>(used)))));
    FlushLater();
    if (!unread_ && static_cast<size_t>(size) < buffer.size()) return;
  }
}

void Http2ClientConnection::FlushLater() {
  if (closed_ || std::exchange(flush_later_, true)) return;
  loop_.AtEndOfRound([this] { Flush(); });
}

void Http2ClientConnection::Flush() {
  if (closed_) return;
  TellEnded();
  flush_later_ = false;
  if (socket_ == nullptr) return Locate();
  if (connecting_) return;
  if (!Gather() || !socket_->Write(out_)) return Close(absl::UnavailableError(absl::StrCat("the connection to ", client_.name_, " was lost")));
  const bool more = nghttp2_session_want_write(session_) != 0;  // than kMostUnsent
  const bool useless = nghttp2_session_want_read(session_) == 0 || (calls_.empty() && !TakesCalls());
  if (useless && !more) return Close(absl::UnavailableError(absl::StrCat(client_.name_, " violates HTTP/2")));
  if ((more && out_.empty()) || !ended_.empty()) FlushLater();
  WantWrite(!out_.empty() || socket_->HasUnsent() || unread_);
}

bool Http2ClientConnection::Gather() {
  while (out_.size() < kMostUnsent) {
    const uint8_t* data = nullptr;
    const ssize_t size = nghttp2_session_mem_send(session_, &data);
    if (size < 0) return false;
    if (size > 0) {
      out_.Copy({reinterpret_cast<const char*>(data), static_cast<size_t>(size)});
      continue;
    }
    if (sent_.empty()) break;
    TellSent();  // who may have more
  }
  TellSent();
  return true;
}

void Http2ClientConnection::TellSent() {
  for (Http2Call* const call : std::exchange(sent_, {})) {
    if (call->is_open() && call->body_.empty()) call->OnBodySent();
  }
}

void Http2ClientConnection::TellEnded() {
  telling_.swap(ended_);
  for (const Ended& ended : telling_) ended.call->OnEnd(ended.status);
  telling_.clear();
}

void Http2ClientConnection::Start(Http2Call& call, const Http2Fields& fields, absl::Duration timeout) {
  FULMAR_CHECK(!call.is_open(), "the call is under way");
  nghttp2_data_provider body = {};
  body.read_callback = Http2ClientCallbacks::ReadBody;
  const auto nvs = ToNvs(fields);
  call.id_ = nghttp2_submit_request(session_, nullptr, nvs.data(), nvs.size(), &body, &call);
  FULMAR_CHECK(call.id_ > 0, nghttp2_strerror(call.id_));
  call.connection_ = this;
  call.place_ = calls_.size();
  calls_.push_back(&call);
  call.body_.Clear();
  call.unsent_bytes_ = 0;
  call.answered_ = call.refused_ = false;
  const absl::Duration now = Now();
  call.deadline_ = now + timeout;
  WakeAt(call.deadline_, now);
  FlushLater();
}

void Http2ClientConnection::CancelCalls() {
  while (!calls_.empty()) End(*calls_.back(), absl::CancelledError("the client ends"));
}

void Http2ClientConnection::End(Http2Call& call, absl::Status status) {
  (void)nghttp2_session_set_stream_user_data(session_, call.id_, nullptr);
  (void)nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, call.id_, NGHTTP2_CANCEL);
  Remove(call, std::move(status));
  FlushLater();
}

void Http2ClientConnection::Remove(Http2Call& call, absl::Status status) {
  if (in_headers_ == &call) in_headers_ = nullptr;
  call.connection_ = nullptr;
  calls_.back()->place_ = call.place_;
  calls_[call.place_] = calls_.back();
  calls_.pop_back();
  ended_.push_back({&call, std::move(status)});
}

// The server goes away: what waits because too many streams are open will never be sent.
void Http2ClientConnection::EndUnsent() {
  for (size_t i = calls_.size(); i-- > 0;) {
    Http2Call& call = *calls_[i];
    if (nghttp2_session_find_stream(session_, call.id_) != nullptr) continue;
    call.refused_ = true;
    End(call, absl::UnavailableError(absl::StrCat(client_.name_, " is shutting down")));
  }
}

void Http2ClientConnection::WakeAt(absl::Duration deadline, absl::Duration now) {
  if (deadline >= wake_at_) return;
  if (timer_ != 0) loop_.Cancel(timer_);
  wake_at_ = deadline;
  timer_ = loop_.After(deadline - now, [this] { EndOverdue(); });
}

absl::Status Http2ClientConnection::Overdue() const { return absl::DeadlineExceededError(absl::StrCat(client_.name_, " has not answered in time")); }

void Http2ClientConnection::EndOverdue() {
  timer_ = 0;
  wake_at_ = absl::InfiniteDuration();
  const absl::Duration now = Now();
  absl::Duration next = absl::InfiniteDuration();
  for (size_t i = calls_.size(); i-- > 0;) {
    if (calls_[i]->deadline_ <= now) End(*calls_[i], Overdue());
    else next = std::min(next, calls_[i]->deadline_);
  }
  WakeAt(std::max(next, now + kDeadlinePause), now);
}

void Http2ClientConnection::Close(const absl::Status& status) {
  FULMAR_CHECK(!status.ok() || (calls_.empty() && ended_.empty()), "calls outlive their connection");
  closed_ = true;
  if (timer_ != 0) loop_.Cancel(timer_);
  if (silence_timer_ != 0) loop_.Cancel(silence_timer_);
  socket_.reset();
  EndAttempt(status);
  // A request has no stream until it leaves, which is only after the server's greeting.
  for (Http2Call* const call : calls_) call->refused_ = nghttp2_session_find_stream(session_, call->id_) == nullptr;
  while (!calls_.empty()) Remove(*calls_.back(), status);
  TellEnded();
  client_.Remove(*this);
}

// --- Calls.

void Http2Call::SendBody(std::string_view prefix, OutBytes bytes) {
  if (!is_open()) return;
  unsent_bytes_ += prefix.size() + bytes.size();
  body_.Add(prefix, std::move(bytes), connection_->session_, id_);
  connection_->FlushLater();
}

void Http2Call::SendEnd() {
  if (!is_open()) return;
  body_.End(connection_->session_, id_);
  connection_->FlushLater();
}

void Http2Call::Cancel(absl::Status status) {
  if (is_open()) connection_->End(*this, std::move(status));
}

void Http2Call::WidenWindow(uint32_t window_bytes) {
  if (!is_open()) return;
  (void)nghttp2_session_set_local_window_size(connection_->session_, NGHTTP2_FLAG_NONE, id_, static_cast<int32_t>(window_bytes));
  connection_->FlushLater();
}

void Http2Call::Consumed(size_t bytes) {
  if (!is_open() || bytes == 0) return;
  (void)nghttp2_session_consume_stream(connection_->session_, id_, bytes);
  connection_->FlushLater();
}

}  // namespace fulmar::common
