#ifndef FULMAR_COMMON_HTTP2_HTTP2_CLIENT_H_
#define FULMAR_COMMON_HTTP2_HTTP2_CLIENT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/out_bytes.h"
#include "services/common/http2/http2_body.h"
#include "services/common/http2/http2_stream.h"
#include "services/common/http2/socket.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

class Http2ClientConnection;

// One request to a server and its answer. What derives from it says what they mean. It may be used again after its end.
//
//   Http2Client::Start() ─► SendBody()…, each followed by OnBodySent() ─► SendEnd()
//                           OnHeader()… ─► OnData()… ─► OnHeader()…, the trailers                    ─► OnEnd()
//
// Owns:    what of the request has not left yet. Borrows: the client, until OnEnd().
// Threads: the client's loop. What is asked for of a call that is not open is dropped; nothing is told inside a call of these.
class Http2Call {
 public:
  Http2Call() = default;
  virtual ~Http2Call() = default;  // not while it is open
  Http2Call(const Http2Call&) = delete;
  Http2Call& operator=(const Http2Call&) = delete;

 protected:
  // Views last until the return.
  virtual void OnHeader(std::string_view name, std::string_view value) = 0;
  virtual void OnData(std::string_view bytes) = 0;
  // Everything that was given to SendBody() is on its way: flow control holds nothing back.
  virtual void OnBodySent() {}
  // The last word about the call, which may delete itself or begin anew. OK: the whole answer has come, whatever it says. Otherwise
  //   Unavailable        there is no connection, it was lost, or the server refused the stream; see was_refused()
  //   DeadlineExceeded   its time is over
  //   Cancelled          by Cancel(), by the client's CancelCalls(), or by the server
  //   ResourceExhausted  the server wants less of us
  //   Internal           the server has ended it with another error of HTTP/2, or without an answer
  virtual void OnEnd(const absl::Status& status) = 0;

  bool is_open() const { return connection_ != nullptr; }
  // From OnEnd(): no handler has seen the request, so that it may be sent again whatever it does.
  bool was_refused() const { return refused_; }
  // `prefix` is copied. At least one byte together.
  void SendBody(std::string_view prefix, OutBytes bytes);
  void SendEnd();
  // OnEnd() follows with this error, unless the call has ended otherwise.
  void Cancel(absl::Status status);
  // So many bytes of those that came need no room any more: the server may send others.
  void Consumed(size_t bytes);
  // Gives this call a larger window than Options::window_bytes. After the first OnHeader().
  void WidenWindow(uint32_t window_bytes);
  // How much of what was given to SendBody() has not left yet.
  size_t unsent_bytes() const { return unsent_bytes_; }

 private:
  friend class Http2ClientConnection;
  friend struct Http2ClientCallbacks;

  Http2ClientConnection* connection_ = nullptr;
  int32_t id_ = 0;
  size_t place_ = 0;  // among the connection's calls
  absl::Duration deadline_;
  Http2Body body_;
  size_t unsent_bytes_ = 0;
  bool answered_ = false;  // the whole answer has come
  bool refused_ = false;
};

// A server to which calls are made, over one connection: the first call opens it, and the first after its loss, or after the server has said
// that it goes away, opens another. What calls say in one round of the loop leaves in one call of the system, if the socket takes it.
// Nothing is repeated by itself; who repeats calls that failed makes pauses.
// Owns:    its connections. Borrows: the loop, which outlives it, and the calls.
// Threads: the loop's; the destructor also after the loop has stopped.
class Http2Client {
 public:
  struct Options {
    uint32_t window_bytes = 1 << 20;  // that a server may send on a stream without being read
    // Of silence: then the server is asked for a sign of life, and without one the connection counts as lost, two to three of these after the
    // last word. The same time is given for connecting. Infinite: TCP notices after a minute or so.
    absl::Duration ping_after = absl::InfiniteDuration();
    std::shared_ptr<const TlsContext> tls = nullptr;  // null: plaintext
    std::string host = {};                            // for TLS: what the server's certificate must say
    // The time that each address has until the server's greeting. If it is finite, no request leaves before the greeting.
    absl::Duration connect_timeout = absl::InfiniteDuration();
    // If set, each new connection calls it and waits for SetServer(). Neither this nor the next may use the client before it returns.
    std::function<void()> locate = nullptr;
    // Hears of each connection that the server has greeted it, or why it has ended before that.
    std::function<void(const absl::Status&)> on_connect = nullptr;
    // The grace() of an earlier client to the same server.
    absl::Duration grace = absl::ZeroDuration();
  };

  // `name` is for texts of errors: "broker-0:8081".
  Http2Client(EventLoop& loop, std::string name, std::vector<SocketAddress> addresses, Options options);
  Http2Client(EventLoop& loop, std::string name, std::vector<SocketAddress> addresses) : Http2Client(loop, std::move(name), std::move(addresses), {}) {}
  ~Http2Client();  // all calls have ended; not in a reaction
  Http2Client(const Http2Client&) = delete;
  Http2Client& operator=(const Http2Client&) = delete;

  // Begins a call that is not open. The fields, those of HTTP/2 (":path") first, are used before the return.
  // After `timeout` it ends, or up to 10 ms later when there are many.
  void Start(Http2Call& call, const Http2Fields& fields, absl::Duration timeout);
  // Opens a connection ahead of the next call, unless there is one.
  void Connect();
  // Whether the newest connection still waits for the server's greeting. Options::on_connect hears how that ends.
  bool is_connecting() const;
  // What is added to both time limits once TCP has connected, because the server or this machine may be starved of CPU time. It grows with each
  // attempt that times out after that point, and shrinks while the server answers.
  absl::Duration grace() const { return options_.grace; }
  // The answer to Options::locate. An error ends the waiting connection and its calls. Does nothing if none waits. Not in a reaction.
  void SetServer(const absl::StatusOr<std::vector<SocketAddress>>& addresses, std::shared_ptr<const TlsContext> tls);
  // Ends all calls, which hear of it at the end of the round.
  void CancelCalls();
  // Ends the connections and all calls, which hear of it before the return and begin no others. Not in a reaction; also after the loop has stopped.
  void Close();

 private:
  friend class Http2ClientConnection;
  void Remove(Http2ClientConnection& connection);

  EventLoop& loop_;
  const std::string name_;
  std::vector<SocketAddress> addresses_;
  Options options_;
  std::vector<std::unique_ptr<Http2ClientConnection>> connections_;  // the last takes new calls, if any does; the others end with theirs
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_HTTP2_CLIENT_H_
