#ifndef FULMAR_BROKER_STREAM_STREAM_SESSION_H_
#define FULMAR_BROKER_STREAM_STREAM_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "services/broker/api/stream_calls.h"
#include "services/common/base/out_bytes.h"
#include "services/common/threads/executor.h"

namespace fulmar::broker {

// The transport of one stream. It never calls the session from inside one of these.
class StreamLine {
 public:
  virtual ~StreamLine() = default;
  // OnRequest() or OnRequestsEnd() follows. Until this is called, flow control holds the client back.
  virtual void Read() = 0;
  // Inside OnRequest(), once: the request, to keep it. Earlier views of it are void.
  virtual common::SharedBytes OwnRequest() = 0;
  // OnWritten() follows when all that was written has left.
  virtual void Write(common::OutBytes response) = 0;
  virtual void Close(const absl::Status& status) = 0;
};

// What all streams share, in brokers and gateways: when to read, clients that do not read, and the end.
// Borrows: the line, until it is closed or broken; the loop. Threads: the loop's.
class StreamSession : public std::enable_shared_from_this<StreamSession> {
 public:
  StreamSession(StreamLine& line, common::Executor& loop) : line_(&line), loop_(loop) {}
  virtual ~StreamSession() = default;

  // For the transport.
  void Begin();
  void OnRequest(std::string_view request);
  void OnRequestsEnd();
  void OnWritten();
  void OnBroken();
  // The server stops, or the client's token ends.
  virtual void Stop(const absl::Status& why) { End(why); }

 protected:
  // None of these is called after OnEnd().
  virtual void Take(std::string_view request) = 0;
  virtual bool HasRoomForRequest() const = 0;
  // Does what the last event has made possible.
  virtual void Advance() = 0;
  // Every ten seconds.
  virtual void OnTick() {}
  virtual void OnEnd(StreamEnd how) = 0;

  // To be called after each event that does not come from the transport.
  void GoOn();
  // The response to a request. While too many of them are unread, no request is read.
  void Answer(std::string response);
  // Any other response.
  void Write(common::OutBytes response);
  // The client gets the status after all that was written.
  void End(absl::Status status);

  // A callback for any thread that runs `react` on the loop, also after the end, and keeps the session until then.
  template <class React>
  auto OnLoop(React react) {
    return [self = shared_from_this(), react = std::move(react)](auto result) mutable {
      common::Executor& loop = self->loop_;
      loop.Post([self = std::move(self), react = std::move(react), result = std::move(result)]() mutable {
        react(std::move(result));
        self->GoOn();
      });
    };
  }

  common::SharedBytes OwnRequest() { return line_->OwnRequest(); }
  bool has_ended() const { return end_.has_value(); }
  bool requests_ended() const { return requests_ended_; }
  size_t unwritten_bytes() const { return unwritten_bytes_; }

 private:
  void TickLater();
  void Leave(absl::Status status, StreamEnd how);

  StreamLine* line_;  // null: closed or broken
  common::Executor& loop_;
  std::optional<absl::Status> end_;
  bool reading_ = false, requests_ended_ = false;
  size_t unwritten_bytes_ = 0, unwritten_answer_bytes_ = 0;
  int stalled_ticks_ = 0;
  common::Executor::TimerId tick_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_STREAM_SESSION_H_
