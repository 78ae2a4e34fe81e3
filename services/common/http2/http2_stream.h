#ifndef FULMAR_COMMON_HTTP2_HTTP2_STREAM_H_
#define FULMAR_COMMON_HTTP2_HTTP2_STREAM_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "services/common/base/out_bytes.h"
#include "services/common/http2/held_bytes.h"
#include "services/common/http2/http2_body.h"
#include "services/common/http2/placed_read.h"

namespace fulmar::common {

class Http2Connection;
struct Http2Callbacks;

struct Http2Field {
  std::string_view name, value;
};
using Http2Fields = absl::InlinedVector<Http2Field, 8>;

// One request and its answer on a connection. What derives from it says what the request means.
//
//   OnHeader()… ─► OnRequest() ─► OnData()… ─► OnDataEnd()                                       ─► OnClosed()
//                        SendHeaders() ─► SendBody()…, each followed by OnBodySent() ─► SendEnd()
//
// Owns:    what of the answer has not left yet. Borrows: the connection, until OnClosed().
// Threads: the connection's loop. What is asked for of a stream that is not open any more is dropped; nothing is told inside a call of these.
class Http2Stream {
 public:
  Http2Stream() { body_.CountIn(held_); }
  virtual ~Http2Stream() = default;
  Http2Stream(const Http2Stream&) = delete;
  Http2Stream& operator=(const Http2Stream&) = delete;

  // A second or so has passed since the last time: for deadlines.
  virtual void OnTick() {}
  // The server holds more for its clients than it may, and this stream is among those that it holds most for. It has to end, and to give back
  // what it can at once. The count of the server goes on without it.
  virtual void OnTooMuchHeld();
  // While this stream is open, its connection is closed after a few ticks of silence. Only for peers that answer pings at once.
  void WatchPeerClosely() { watches_peer_ = true; }

 protected:
  // Views last until the return.
  virtual void OnHeader(std::string_view name, std::string_view value) = 0;
  virtual void OnRequest() = 0;
  virtual void OnData(std::string_view bytes) = 0;
  // Where OnData() would copy the next bytes to. It may then get them right there.
  virtual Room RoomForData() { return {}; }
  virtual void OnDataEnd() = 0;
  // Everything that was given to SendBody() is on its way: flow control holds nothing back.
  virtual void OnBodySent() {}
  // Asked for once, when the end goes out. The texts stay until OnClosed(). Without any, the body alone is the answer.
  virtual void FillTrailers(Http2Fields& fields) = 0;
  // The last word about the stream, which may delete itself. `complete`: the whole answer was handed to the system; otherwise the client has
  // cancelled or vanished, or we have.
  virtual void OnClosed(bool complete) = 0;

  bool is_open() const { return connection_ != nullptr; }
  // Which connection it is, to tell its streams from those of others. Null when the stream is not open.
  const void* connection() const { return connection_; }
  // What the server holds because of this stream: unsent answers, which are counted here, and what is added by who derives from it.
  HeldBytes& held() { return held_; }
  // The server holds so much for all clients that it cannot even wait for the end of this round.
  bool IsTooMuchHeld() const;
  // Part of what was given to SendBody() has not left yet.
  bool HasUnsent() const { return !body_.empty(); }
  // The client's address, without a port. Of an open stream.
  const std::string& peer() const;
  // The same for all streams of a connection, and for no others, in this process or another. Of an open stream.
  uint64_t connection_id() const;
  // As Socket::is_certified(). Of an open stream.
  bool is_certified() const;
  bool is_tls() const;
  // As Socket::refusal(). Such a connection is closed after a few ticks, unless one of its streams keeps it. Of an open stream.
  const absl::Status& connection_refusal() const;
  void KeepConnection();
  // Ends its connection once all answers have left. Of an open stream.
  void EndConnectionWhenEmpty();
  // A mark that its connection keeps for whoever makes the streams. Of an open stream.
  bool& connection_mark();
  // The fields are used before the return.
  void SendHeaders(const Http2Fields& fields);
  // The same for an answer that has no body and no trailers.
  void SendHeadersOnly(const Http2Fields& fields);
  // `prefix` is copied.
  void SendBody(std::string_view prefix, OutBytes bytes);
  void SendEnd();
  // Ends the stream at once; `error` is a code of HTTP/2.
  void Reset(uint32_t error);
  // Ends its connection with all streams at once. Only in a task of its own, not in a reaction of any stream.
  void CloseConnection();
  // So many bytes of those that came need no room any more: the client may send others.
  void Consumed(size_t bytes);

 private:
  friend class Http2Connection;
  friend struct Http2Callbacks;

  HeldBytes held_;
  Http2Connection* connection_ = nullptr;
  int32_t id_ = 0;
  Http2Stream *next_ = nullptr, **at_ = nullptr;  // among the open streams of the connection
  Http2Body body_;
  bool answered_ = false;  // the end is on its way
  bool watches_peer_ = false;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_HTTP2_STREAM_H_
