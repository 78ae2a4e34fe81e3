#ifndef FULMAR_HTTP1_HTTP_SERVER_H_
#define FULMAR_HTTP1_HTTP_SERVER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "services/common/http2/held_bytes.h"
#include "services/common/http2/socket.h"
#include "services/common/threads/event_loop.h"
#include "services/http1/http_message.h"

namespace fulmar::http1 {

// A request whose head has arrived, and which is owed an answer. Its body is read only on demand, so a refused request
// costs no memory. Threads: the server's loop. If the client has gone, the calls do nothing.
class Exchange {
 public:
  virtual ~Exchange() = default;
  virtual const RequestHead& head() const = 0;
  virtual bool is_open() const = 0;
  // If the body is too large, too slow or malformed, the server answers by itself and `then` does not run.
  virtual void ReadBody(size_t max_bytes, absl::AnyInvocable<void(std::string) &&> then) = 0;
  virtual void Answer(Response response) = 0;
  // Answers with the error, in the form of this server. The HTTP status follows from the code, unless it is given.
  virtual void Refuse(const absl::Status& why, std::optional<int> http_status = std::nullopt) = 0;
  // For an open exchange whose answer must not get lost unnoticed. From now on, a client that closes its side counts as
  // gone, since the server cannot tell whether it still reads.
  virtual void EndOnHalfClose() = 0;
  // For an open exchange. `then` runs once, perhaps inside Answer(), and learns whether the system has taken the whole
  // answer.
  virtual void AtEnd(absl::AnyInvocable<void(bool has_left) &&> then) = 0;
};
using ExchangePtr = std::shared_ptr<Exchange>;

// Speaks HTTP/1.1 on connections that others have accepted, one request at a time on each.
// Owns: the connections. Borrows: the loop, which must have stopped before this is destroyed.
class HttpServer {
 public:
  using Handler = std::function<void(const ExchangePtr&)>;
  struct Options {
    std::string name;  // of the port, in errors
    Response (*error_response)(const absl::Status& why, std::optional<int> http_status);
    absl::Duration idle_time;  // between two requests of a connection
    size_t max_held_bytes;     // of all requests and answers
    size_t small_bytes;        // a connection that holds no more always has room, so that large ones lock nobody out
    size_t max_connections = SIZE_MAX;  // Of more, the oldest is closed.
    // Is told of each error that a request is answered with through `error_response`.
    std::function<void(const RequestHead&, const absl::Status& why, int http_status)> on_refusal = nullptr;
  };
  HttpServer(common::EventLoop& loop, Options options, Handler handler)
      : loop_(loop), options_(std::move(options)), handler_(std::move(handler)) {}
  ~HttpServer();

  // As Listener::OnConnection. Any thread.
  void Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted);
  // Closes idle connections, and gives the others only a moment to take their answers. On the loop.
  void Stop();
  bool is_stopping() const { return is_stopping_; }

 private:
  class Connection;

  common::EventLoop& loop_;
  const Options options_;
  const Handler handler_;
  bool is_stopping_ = false;
  const std::shared_ptr<common::HeldBytes> held_ = std::make_shared<common::HeldBytes>();
  std::map<uint64_t, std::shared_ptr<Connection>> connections_;  // in the order of their coming
  uint64_t last_id_ = 0;
};

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_HTTP_SERVER_H_
