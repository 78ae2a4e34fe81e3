#ifndef FULMAR_COMMON_HTTP2_HTTP2_CONNECTION_H_
#define FULMAR_COMMON_HTTP2_HTTP2_CONNECTION_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "services/common/http2/http2_stream.h"
#include "services/common/http2/read_size.h"
#include "services/common/http2/socket.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

class Http2Server;

// One client's connection: nghttp2 speaks HTTP/2, this brings it bytes and takes bytes from it.
//
// Within a round of the loop it only reads and answers; what there is to send is gathered and leaves at the round's end, if it can in one call
// of the system. A client that does not read holds back at most kMostOut bytes here and, for each of its streams, one answer.
// Owns:    the socket, the state of HTTP/2. Borrows: the server and the streams.
// Threads: the loop's.
class Http2Connection final : public Watcher {
 public:
  Http2Connection(Http2Server& server, std::unique_ptr<Socket> socket);
  ~Http2Connection() override;

  // Says hello and reads what has come already.
  void Begin();
  void OnReady(uint32_t events) override;
  // At the end of a round in which there was something to send.
  void Flush();
  // Once a second or so: finds clients that have vanished without a word, and tells the streams.
  void OnTick();

  // New streams are refused, those under way go on. Clients are told first, so that none of their calls fails.
  void Drain();
  void CancelStreams();
  // Once the last answer has left, this side of the connection is closed, and the other by the client.
  void EndWhenEmpty();
  // Ends it now, and all its streams.
  void Close();

  // Of memory, for a connection that does nothing: nghttp2's state, its tables of headers, the socket. TLS takes some more.
  static constexpr size_t kIdleBytes = 16 * 1024;
  // Memory that the server holds for this client.
  size_t held_bytes() const { return held_.bytes(); }
  // Ends the streams that hold most, until no more than `most` is left. A client that takes nothing at all is cut off.
  void GiveBack(size_t most);

 private:
  friend class Http2Stream;
  friend struct Http2Callbacks;
  friend class Http2Server;

  // A stream that has ended with a whole answer, until that has left.
  struct Answered {
    static constexpr uint64_t kGathering = ~uint64_t{0};
    Http2Stream* stream;
    uint64_t bytes_out = kGathering;  // up to which byte that ever was in out_ the answer goes
  };

  // The function may end the stream that it gets.
  template <class Function>
  void ForEachStream(Function function) {
    for (Http2Stream *stream = streams_, *next = nullptr; stream != nullptr; stream = next) {
      next = stream->next_;
      function(*stream);
    }
  }
  void Read();
  // One call of the system. True: it has got all that it asked for, so more may wait.
  bool ReadOnce();
  // Of the stream that has got the last data.
  Room RoomForData() const;
  void Receive(std::string_view bytes);
  // Takes from nghttp2 what it has to send, up to kMostOut. False: the connection is of no use any more.
  bool Gather();
  // Counts what nghttp2 keeps until it can leave.
  void CountQueued();
  // The client caused work that serves nobody, as much as `faults` streams that it makes us reset. False: it has done so too often.
  bool BearFaults(size_t faults);
  void TellSent();
  void TellEnded();
  // Sends what was gathered. False as above.
  bool Write();
  void FlushLater();
  // For many bytes: they leave while they are in the processor's cache, and the next answer can use their buffer.
  void FlushSoon();
  void Add(Http2Stream& stream, int32_t id);
  void Remove(Http2Stream& stream);

  Http2Server& server_;
  HeldBytes held_;
  const std::unique_ptr<Socket> socket_;
  const std::string peer_;
  const bool is_certified_;
  const uint64_t id_;
  bool mark_ = false;                  // Http2Stream::connection_mark()
  nghttp2_session* session_ = nullptr;
  Http2Stream* streams_ = nullptr;
  Http2Stream* in_headers_ = nullptr;  // whose headers are being read
  bool unfinished_ = true;             // the greeting, or the headers of a request, have begun and not ended
  int unfinished_ticks_ = 0;
  ReadSize read_size_;
  int32_t data_id_ = 0;                // the stream of the last frame with data
  size_t data_left_ = 0;               // of that frame, if it has no padding
  bool expects_long_ = false;          // the next message is probably long, so only its beginning is read before it has a room
  size_t most_data_ = 0;               // that the client has put into one frame
  OutQueue out_;
  uint64_t bytes_out_ = 0;             // that ever were in out_
  size_t queued_bytes_ = 0;            // part of held_: frames that nghttp2 has not given out
  uint64_t faults_left_;               // until BearFaults() fails
  size_t open_streams_ = 0;
  std::vector<Http2Stream*> sent_;     // are to be told so
  std::vector<Answered> answered_;
  std::vector<Http2Stream*> broken_;   // streams that have ended without a whole answer, until they are told
  bool flush_later_ = false;           // Flush() comes at the end of the round
  bool wants_write_ = false;           // the loop watches for room in the socket
  bool unread_ = false;                // the socket object still has bytes that the loop cannot see
  bool heard_ = true;                  // something since the last tick
  bool took_ = false;                  // the client has taken something since then
  bool is_stuck_ = false;              // it had taken nothing in the whole time before the last tick, though there was something
  int silent_ticks_ = 0;
  bool is_kept_ = false;               // Http2Stream::KeepConnection()
  int extra_ticks_ = 0;                // of an extra connection that is not kept
  bool draining_ = false;
  bool ending_ = false;                // EndWhenEmpty()
  bool half_closed_ = false;           // only waits for the client's end
  bool closed_ = false;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_HTTP2_CONNECTION_H_
