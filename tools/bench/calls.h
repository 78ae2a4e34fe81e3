#ifndef FULMAR_TOOLS_BENCH_CALLS_H_
#define FULMAR_TOOLS_BENCH_CALLS_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/grpc/message_reader.h"
#include "services/common/http2/http2_client.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::bench {

// Several connections to one server and the one thread that handles every answer.
// On a machine that client and server share, what the client burns is missing at the server: requests are bytes made beforehand, and the
// transport is the servers' own, so that what is ready together leaves together.
class Engine {
 public:
  // Without `tls`, connections are plaintext. Several endpoints, with commas between them, get the connections in turn.
  Engine(const std::string& endpoint, int connections, const std::shared_ptr<const common::TlsContext>& tls = nullptr);
  ~Engine();  // the calls have ended before
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  // Runs `task` soon on the engine's thread. Any thread.
  void Post(absl::AnyInvocable<void() &&> task) { loop_.Post(std::move(task)); }
  // The same, and returns when it has run. Any other thread.
  void Run(absl::FunctionRef<void()> task);
  // Opens all connections. False when the server cannot be reached within `timeout`.
  bool WaitConnected(absl::Duration timeout);

 private:
  friend class Call;
  const std::string endpoint_, client_id_;
  common::EventLoop loop_{"bench"};
  std::vector<std::unique_ptr<common::Http2Client>> clients_;
};

// A call of gRPC. Statuses are those of the server, or say why it has none.
class Call : private common::Http2Call {
 protected:
  // `path`: "/package.Service/Method", stays. From any thread; what follows comes on the engine's.
  void Begin(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout);
  // Instead of Begin(), for a call with many requests. On the engine's thread.
  void Open(Engine& engine, int connection, const char* path, absl::Duration timeout);
  void Write(common::OutBytes request);
  void WritesDone() { SendEnd(); }
  // The call ends soon with CANCELLED. Any thread, but not before Begin() has returned.
  void Cancel();
  // The next calls come from this client. Empty: from the engine's own.
  void ActAs(std::string client_id) { client_id_ = std::move(client_id); }

 private:
  virtual void OnMessage(std::string_view message) = 0;
  virtual void OnStatus(const absl::Status& status) = 0;

  void Send(int connection, const char* path, std::string request, absl::Duration timeout);
  void OnHeader(std::string_view name, std::string_view value) final;
  void OnData(std::string_view bytes) final;
  void OnEnd(const absl::Status& status) final;

  Engine* engine_ = nullptr;
  std::optional<common::MessageReader> reader_;
  std::string client_id_, http_status_, message_;
  int code_ = 0;  // below 0: none has come
};

// One unary call at a time, again and again.
class UnaryCall : private Call {
 protected:
  using Call::ActAs;
  // Done() follows on the engine's thread.
  void Start(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout);
  virtual void Done(const absl::Status& status, std::string_view answer) = 0;

 private:
  void OnMessage(std::string_view message) final { answer_.assign(message); }
  void OnStatus(const absl::Status& status) final { Done(status, answer_); }

  std::string answer_;
};

// One call with a stream of answers at a time, again and again.
class StreamCall : private Call {
 public:
  using Call::Cancel;

 protected:
  using Call::ActAs;
  void Start(Engine& engine, int connection, const char* path, std::string request);
  virtual void Answer(std::string_view answer) = 0;
  virtual void Done(const absl::Status& status) = 0;

 private:
  void OnMessage(std::string_view message) final { Answer(message); }
  void OnStatus(const absl::Status& status) final { Done(status); }
};

// A unary call that is waited for. Not on the engine's thread.
absl::Status CallAndWait(Engine& engine, int connection, const char* path, std::string request, absl::Duration timeout, std::string& answer);

// False when the bytes are not a `Message`.
template <class Message>
bool Parse(std::string_view bytes, Message& message) {
  return message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_CALLS_H_
