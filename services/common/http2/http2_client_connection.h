#ifndef FULMAR_COMMON_HTTP2_HTTP2_CLIENT_CONNECTION_H_
#define FULMAR_COMMON_HTTP2_HTTP2_CLIENT_CONNECTION_H_

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/http2/http2_client.h"
#include "services/common/http2/out_queue.h"
#include "services/common/http2/socket.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

// One TCP connection of a client: nghttp2 speaks HTTP/2, this brings it bytes and takes bytes from it. Calls may be begun before it is made.
// Owns:    the socket, the state of HTTP/2. Borrows: the client and the calls.
// Threads: the loop's.
class Http2ClientConnection final : public Watcher {
 public:
  explicit Http2ClientConnection(Http2Client& client);
  ~Http2ClientConnection() override { nghttp2_session_del(session_); }

  bool TakesCalls() const { return !closed_ && nghttp2_session_check_request_allowed(session_) != 0; }
  bool is_locating() const { return locating_; }
  bool is_attempting() const { return attempting_; }
  // To the next address of the server. `problem`: an error of the system, why the one before was none.
  void Connect(int problem);
  void Start(Http2Call& call, const Http2Fields& fields, absl::Duration timeout);
  void CancelCalls();
  void OnReady(uint32_t events) override;
  // Ends it now, and all its calls.
  void Close(const absl::Status& status);

 private:
  friend class Http2Call;
  friend struct Http2ClientCallbacks;
  struct Ended {
    Http2Call* call;
    absl::Status status;
  };

  void Locate();
  void OnConnectTimeout();
  // Zero until TCP has connected: the kernel does that without the server's process, so a machine that is gone gets no more time.
  absl::Duration Grace() const;
  // Ends the connection because `limit` has passed without a word of the server.
  void GiveUp(absl::Duration limit);
  void LengthenGrace(absl::Duration limit);
  // The server has greeted, or never will. Only the first call counts.
  void EndAttempt(const absl::Status& status);
  void ShakeHands();
  // What the loop watches the socket for, beside what can be read.
  void WantWrite(bool wants);
  void LookForSilence();
  void Read();
  void FlushLater();
  void Flush();
  // Takes from nghttp2 what it has to send, up to kMostOut. False: the connection is of no use any more.
  bool Gather();
  void TellSent();
  void TellEnded();
  // Ends a call before its answer is there.
  void End(Http2Call& call, absl::Status status);
  // The call is no longer one of this connection, and will hear so.
  void Remove(Http2Call& call, absl::Status status);
  void EndUnsent();
  void WakeAt(absl::Duration deadline, absl::Duration now);
  absl::Status Overdue() const;
  void EndOverdue();

  Http2Client& client_;
  EventLoop& loop_;
  nghttp2_session* session_ = nullptr;
  std::unique_ptr<Socket> socket_;  // null before Connect()
  size_t next_address_ = 0;
  std::vector<Http2Call*> calls_;
  Http2Call* in_headers_ = nullptr;  // whose headers are being read
  std::vector<Http2Call*> sent_;     // are to be told so
  std::vector<Ended> ended_, telling_;
  OutQueue out_;
  Executor::TimerId timer_ = 0;
  absl::Duration wake_at_ = absl::InfiniteDuration();  // when it runs
  Executor::TimerId silence_timer_ = 0;
  Executor::TimerId connect_timer_ = 0;
  bool locating_ = false;       // waits for Http2Client::SetServer()
  bool attempting_ = true;      // until EndAttempt()
  bool connecting_ = true;      // until TLS is agreed on, too
  bool shaking_hands_ = false;
  bool got_grace_ = false;      // for the present address
  bool flush_later_ = false;    // Flush() comes at the end of the round
  bool wants_write_ = true;     // the loop watches for room in the socket
  bool unread_ = false;         // the socket object still has bytes that the loop cannot see
  bool heard_ = false;          // something since the last look
  bool pinged_ = false;         // without an answer
  bool closed_ = false;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_HTTP2_CLIENT_CONNECTION_H_
