#ifndef FULMAR_COMMON_GRPC_RPC_CALL_H_
#define FULMAR_COMMON_GRPC_RPC_CALL_H_

#include <grpcpp/support/status.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/common/grpc/call_context.h"
#include "services/common/grpc/local_caller.h"
#include "services/common/grpc/message_reader.h"
#include "services/common/http2/http2_stream.h"
#include "services/common/threads/event_loop.h"

namespace google::protobuf {
class Descriptor;
}

namespace fulmar::common {

class RpcDispatcher;
class RpcService;
class ServerReactor;

// One call of a method that an RpcService serves, from its first header to the last byte of its answer. It is what a reactor is made for;
// handlers otherwise meet it only as `call.context()`.
//
//   headers ─► (the one request is read) ─► handler ─► operations and their reactions ─► the end was asked for, and the stream has ended ─► OnDone
//
// Owns:    itself, until it is over; a reactor keeps it as well. Borrows: the dispatcher.
// Threads: operations from any thread: those that come from elsewhere than its loop are posted to it, so an operation never reacts
//          inside its own call. What is asked for after the end was asked for is dropped.
class ServerCall final : public Http2Stream, public std::enable_shared_from_this<ServerCall> {
 public:
  // What lives as long as the call: a request, or a unary method's request, response and how to answer.
  class Kept {
   public:
    virtual ~Kept() = default;
  };

  // Gets the answer of a call that has no connection.
  using LocalDone = absl::AnyInvocable<void(absl::StatusOr<std::string>) &&>;

  explicit ServerCall(RpcDispatcher& dispatcher);

  CallContext& context() { return context_; }
  // That of its connection, and the first one of its server.
  EventLoop& loop() const { return loop_; }
  EventLoop& first_loop() const;
  RpcDispatcher& dispatcher() const { return dispatcher_; }
  // While a raw handler has the request: the same bytes, to keep them beyond. As MessageReader::Own().
  SharedBytes OwnRequest() { return local_ != nullptr ? local_->last_request : reader_.Own(); }

  // One read at a time. Writes, and the end, go out in order; what waits counts as memory for clients.
  void SendInitialMetadata();
  void Read();
  void Write(OutBytes message);
  void WriteFramed(SharedBytes messages);  // each after its prefix of 5 bytes; the next write may continue the last one. On the loop
  void Finish(grpc::Status status);
  // The end of a unary call. `answer` runs on the loop, just before its bytes leave.
  void FinishWith(std::function<OutBytes()> answer);
  // The whole answer at once, each part one message. On the loop.
  void Answer(std::vector<OutBytes> parts);
  void Answer(OutBytes message);
  // Ends the call as if the client had: OnCancel() follows, later.
  void Cancel();
  // The same for all calls of its connection, which is closed.
  void Disconnect();

  // For the LocalCaller, on the loop. The handler may react inside these. A message is not copied.
  void WriteLocally(SharedBytes request);
  void EndWritingLocally() { OnDataEnd(); }
  size_t unread_bytes() const { return local_->unread_bytes; }
  // It has taken all messages so far, and the handler may write more.
  void OnTakenLocally() { OnBodySent(); }
  // Nobody waits for the call any more, which cancels it unless it has ended. `complete`: its whole answer was taken. Twice is fine.
  void CloseLocally(bool complete);

  void Keep(std::unique_ptr<Kept> kept) { kept_ = std::move(kept); }
  // On the loop: the client has gone. A reactor that is made only now would get no OnCancel().
  bool is_closed() const { return closed_; }
  // Once, on the loop, before the handler runs. Other threads learn from the token that the call is closed.
  std::stop_token WatchClosing() { return (closing_ = std::stop_source()).get_token(); }
  // From OnDone(): whether all of the answer has left.
  bool is_complete() const { return complete_; }
  // Counts what `message` takes once it is parsed, for as long as the call lasts. False: it is too much, and the call has been ended.
  bool MayParse(const google::protobuf::Descriptor& type, std::string_view message);

 private:
  friend class RpcDispatcher;
  friend class ServerReactor;
  enum class Wanted { kNothing, kRequest, kMessage };
  // Takes the place of the connection.
  struct Local {
    std::shared_ptr<LocalCaller> caller;  // null: the call is closed
    std::list<SharedBytes> requests;      // that are not read yet
    size_t unread_bytes = 0;
    SharedBytes last_request;  // while the handler has it
  };

  // Http2Stream.
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnRequest() override;
  void OnData(std::string_view bytes) override;
  Room RoomForData() override { return reader_.RoomForRest(); }
  void OnDataEnd() override;
  void OnBodySent() override;
  void FillTrailers(Http2Fields& fields) override;
  void OnClosed(bool complete) override;
  void OnTick() override;
  void OnTooMuchHeld() override;

  // Of the dispatcher: reads the request of a method that has one.
  void ReadRequest(std::function<bool(std::string_view request)> begin);
  // The same when it is called later than with the headers.
  void TakeWhatCame();
  // An answer that is no answer of gRPC, for what is no call of it.
  void EndAsHttp(std::string_view http_status);

  // Runs on the loop, at once if this is its thread.
  template <class Operation>
  void OnLoop(Operation operation);
  // Runs `reaction` on the loop, not inside the operation that makes it due.
  void React(void (ServerCall::*reaction)());
  void Deliver();
  MessageReader::Result NextRequest(std::string_view& message);
  void EndReading();
  void EndWriting();
  // Sends the headers. False: there is no memory for so many bytes, and the call is being reset.
  bool PrepareToSend(size_t bytes);
  void SendHeadersOnce();
  void SendMessage(OutBytes message);
  void SendStatus(grpc::Status status);
  void MaybeRelease();
  // Brings the count of what is held for this call's requests up to date, and ends it if that is much and there is no room for it.
  void CountRequest();
  // The service says why the call ends; its reactor then learns it as if the client had gone.
  void EndByRefusal(const absl::Status& why);
  // Ends it when its user has lost rights.
  void CheckRights();

  RpcDispatcher& dispatcher_;
  EventLoop& loop_;
  CallContext context_;
  std::unique_ptr<Kept> kept_;
  ServerReactor* reactor_ = nullptr;
  std::unique_ptr<Local> local_;  // null: the call came over HTTP/2

  // Of the loop.
  MessageReader reader_;
  std::function<bool(std::string_view)> begin_;
  size_t unread_ = 0;          // bytes that the client gets no new room for yet
  const RpcService* service_ = nullptr;   // once it is found
  const void* counted_on_ = nullptr;      // the connection whose calls to services for everybody are counted
  std::atomic<uint64_t> acl_version_ = 0;  // at which the caller's rights were looked at last; any loop may reset it
  bool has_awaited_renewal_ = false, knows_token_ends_ = false;
  size_t parsed_ = 0;          // memory of what was parsed, about
  size_t charged_ = 0;         // the part of held() that requests have
  Wanted wanted_ = Wanted::kNothing;
  int request_ticks_ = 0;      // that the client has taken for its request
  bool begun_ = false;         // a handler has the call, and owes its end
  bool writing_ = false;       // a write whose end is to be told
  bool data_ended_ = false;    // the client says nothing more
  bool headers_sent_ = false;
  bool status_sent_ = false;
  bool finishing_ = false;     // the end was asked for
  bool is_plain_http_ = false;  // EndAsHttp()
  bool refusing_ = false;      // in EndByRefusal(): what is said now is not the handler's
  bool gave_way_ = false;      // OnTooMuchHeld() has come
  bool is_refused_ = false;    // though the answer may be held back
  bool closed_ = false;        // OnClosed() has come
  bool complete_ = false;
  std::stop_source closing_{std::nostopstate};
  grpc::Status status_;
  std::string status_text_;    // as it is sent
  std::shared_ptr<ServerCall> self_;
};

// A unary call that is owed an answer. The handler gets it with request and response, which stay until Finish().
class UnaryCall : public ServerCall::Kept {
 public:
  CallContext& context() { return call_.context(); }
  // Asks to stop when the client has cancelled or vanished, or its deadline has passed. Finish() is still owed. The token may outlive the call.
  const std::stop_token& caller_gone() const { return caller_gone_; }
  // Once, from any thread: sends the response, or the status alone if it is an error. The call is gone afterwards.
  void Finish(grpc::Status status) {
    if (!status.ok()) return call_.Finish(std::move(status));
    call_.FinishWith([this] { return Response(); });
  }

 protected:
  explicit UnaryCall(ServerCall& call) : call_(call), caller_gone_(call.WatchClosing()) {}

 private:
  virtual OutBytes Response() const = 0;
  ServerCall& call_;
  const std::stop_token caller_gone_;
};

// What happens to a streaming call. Reactions come on the loop, one at a time, never inside an operation.
class ServerReactor {
 public:
  explicit ServerReactor(ServerCall& call) : call_(call.shared_from_this()) { call.reactor_ = this; }
  virtual ~ServerReactor() = default;
  ServerReactor(const ServerReactor&) = delete;
  ServerReactor& operator=(const ServerReactor&) = delete;

  // ok == false: nothing more will come (the client is done or gone), or what came is no such message.
  virtual void OnReadDone(bool /*ok*/) {}
  // ok == false: nothing more will go out.
  virtual void OnWriteDone(bool /*ok*/) {}
  // The call has ended by itself: the client cancelled or vanished, its deadline passed, the server stops. Finish() is still owed. Comes at
  // most once, and not after the end was asked for on the loop.
  virtual void OnCancel() {}
  // The caller's token is about to end, and the call with it. A stream may end in good order before that, with this status. Comes at most once.
  virtual void OnTokenEnds(const absl::Status& /*why*/) {}
  // The last reaction, after Finish() and once everything has left or cannot any more. The reactor may delete itself.
  virtual void OnDone() = 0;

  // Any thread, like the other operations.
  void StartSendInitialMetadata() { call_->SendInitialMetadata(); }
  void Finish(grpc::Status status) { call_->Finish(std::move(status)); }
  // Ends the call as if the client had: OnCancel() follows.
  void Cancel() { call_->Cancel(); }
  CallContext& context() const { return call_->context(); }
  EventLoop& loop() const { return call_->loop(); }

 protected:
  ServerCall& call() const { return *call_; }
  // Inside Take() only: the message, to keep it beyond. As MessageReader::Own().
  SharedBytes Own() { return call_->OwnRequest(); }

 private:
  friend class ServerCall;
  virtual bool Take(std::string_view /*message*/) { return false; }  // parses what was read
  const std::shared_ptr<ServerCall> call_;
};

// A generated message as bytes.
template <class Message>
OutBytes ToOutBytes(const Message& message) {
  return {.head = message.SerializeAsString(), .body = {}};
}

// A method that answers one request with a stream.
template <class Response>
class ServerWriter : public ServerReactor {
 public:
  using ServerReactor::ServerReactor;
  // OnWriteDone() follows when all that was written has left. `response` is not used after the return.
  void StartWrite(const Response& response) { call().Write(ToOutBytes(response)); }
};

// A method with streams in both directions.
template <class Request, class Response>
class ServerStream : public ServerWriter<Response> {
 public:
  using ServerWriter<Response>::ServerWriter;
  // One at a time. `request` is written before OnReadDone(true).
  void StartRead(Request* request) {
    request_ = request;
    this->call().Read();
  }

 private:
  bool Take(std::string_view message) final {
    return this->call().MayParse(*Request::descriptor(), message) && request_->ParseFromArray(message.data(), static_cast<int>(message.size()));
  }
  Request* request_ = nullptr;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_RPC_CALL_H_
