#ifndef FULMAR_CLASSIC_CONNECTION_H_
#define FULMAR_CLASSIC_CONNECTION_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/classic/base/session.h"
#include "services/classic/server.h"
#include "services/classic/wire/frame.h"
#include "services/common/http2/held_bytes.h"
#include "services/common/http2/out_queue.h"
#include "services/common/http2/read_size.h"
#include "services/common/http2/socket.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::classic {

// Cuts what comes from a client into frames, and sends what is for it. What there is to send is gathered within a round
// of the loop.
//
// Memory that the client makes us hold is the frame that is not complete, requests that are not answered, and answers
// that it does not read. Above kMostHeld nothing more is read until some of it is done; a client that takes no answers
// for as long as a silent one may stay is cut off. Owns: the socket. Borrows: the server. Threads: the loop's.
class Connection final : public common::Watcher {
 public:
  // For one that does nothing: the socket, the session, its table of events.
  static constexpr size_t kIdleBytes = 4 * 1024;
  static constexpr size_t kMostHeld = 32 << 20;

  Connection(Server& server, Server::Part& part, std::unique_ptr<common::Socket> socket);

  void Begin();
  void OnReady(uint32_t events) override;
  void OnTick();  // once a second

  // Once the last answer has left, the connection is closed.
  void EndWhenEmpty();
  void Close();
  // The same, although the client waits for an answer, so it counts as a refusal. `why` is an error of base/errors.h.
  void Cut(const absl::Status& why);

  size_t held_bytes() const { return held_->bytes(); }  // any thread may ask
  Session& session() { return *session_; }

 private:
  void Read();
  void Receive(std::string_view bytes);
  // Takes from the front what belongs to the frame that is being read. After an error, the connection is of no use.
  absl::Status TakePart(std::string_view& bytes);
  absl::Status TakeFrame();
  void Serve(Frame request, size_t bytes);
  void CountKept();
  void Write(const Frame& frame);
  void FlushLater();
  void Flush();
  void WatchAsNeeded();

  Server& server_;
  Server::Part& part_;
  const std::unique_ptr<common::Socket> socket_;
  std::shared_ptr<common::HeldBytes> held_;  // also of requests that are answered after the end
  std::shared_ptr<Session> session_;
  std::string in_;          // of an incomplete frame, its length included
  size_t frame_bytes_ = 0;  // of that frame; 0: not known yet
  size_t kept_bytes_ = 0;   // of what the session keeps, as counted
  common::ReadSize read_size_;
  common::OutQueue out_;
  uint32_t events_ = 0;  // that the loop watches for
  bool flush_later_ = false;
  bool unread_ = false;  // the socket object still has bytes that the loop cannot see
  int silent_ticks_ = 0;
  int unfinished_ticks_ = 0;  // since the incomplete frame has begun
  int stuck_ticks_ = 0;       // since the client took some of what there is for it
  bool ending_ = false;
  bool closed_ = false;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONNECTION_H_
