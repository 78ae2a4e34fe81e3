#ifndef FULMAR_COMMON_GRPC_RPC_CLIENT_H_
#define FULMAR_COMMON_GRPC_RPC_CLIENT_H_

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/support/status.h>

#include <atomic>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/grpc/client_queue.h"
#include "services/common/grpc/rpc_bytes.h"
#include "services/common/security/access_control.h"

namespace fulmar::common {

class RpcClient;
class ClientStreamCall;

// Keys in lower case, with their values.
using RpcMetadata = std::vector<std::pair<std::string, std::string>>;

// The calls of one client that are under way. Shared with them.
class ClientCalls {
 public:
  ClientCalls(ClientQueue& queue, security::AccessControl* access) : queue_(queue), access_(access) {}

  // Signs the call as one of this process. False: the client is closed, and the call must not begin.
  bool Begin(grpc::ClientContext& context);
  void End(grpc::ClientContext& context);
  // Refuses further calls and cancels those under way.
  void CancelAll();
  // Until the callbacks of all calls have run.
  void WaitUntilEmpty();
  ClientQueue& queue() { return queue_; }

 private:
  ClientQueue& queue_;
  security::AccessControl* const access_;
  absl::Mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  absl::flat_hash_set<grpc::ClientContext*> under_way_ ABSL_GUARDED_BY(mutex_);
};

// All clients of a process, so that one can close them together. Owns: the queue that they share, which a process without clients has not; they
// have gone, or are closed, before it goes. Borrows: who signs the calls; null: nobody. Threads: any.
class RpcClients {
 public:
  explicit RpcClients(security::AccessControl* access) : access_(access) {}
  // As ClientCalls, for all of them. A client that is made later is closed from the beginning.
  void CancelAll();
  void WaitUntilEmpty();

 private:
  friend class RpcClient;
  std::shared_ptr<ClientCalls> MakeCalls();

  security::AccessControl* const access_;
  absl::Mutex mutex_;
  std::unique_ptr<ClientQueue> queue_ ABSL_GUARDED_BY(mutex_);  // since the first client
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<ClientCalls>> calls_ ABSL_GUARDED_BY(mutex_);
};

// Calls one service at the other end of a channel.
// Owns:    its calls; the destructor cancels them and waits until their callbacks have run. Borrows: the queue behind `clients`.
// Threads: any, except the destructor: not the queue's. Callbacks run on the queue's thread and must not wait; only those of a client that is
//          closed already run inside the call, with CANCELLED.
class RpcClient {
 public:
  // The end of a call. The context has the trailing metadata.
  template <class Response>
  using Done = absl::AnyInvocable<void(const grpc::Status& status, const grpc::ClientContext& context, Response& response) &&>;

  // `service` is the full name, "fulmar.offset.v1.OffsetService".
  RpcClient(RpcClients& clients, const std::shared_ptr<grpc::Channel>& channel, std::string service);
  ~RpcClient();
  RpcClient(const RpcClient&) = delete;
  RpcClient& operator=(const RpcClient&) = delete;

  // What the destructor does, for clients that are shared. Twice is fine.
  void Close();

  // One request, one response. `done` exactly once. TryCancel() of the result ends the call; after its end it does nothing.
  template <class Response, class Request>
  std::shared_ptr<grpc::ClientContext> Unary(const std::string& method, const Request& request, absl::Duration timeout, Done<Response> done) {
    return StartUnary(method, ToBytes(request), timeout,
                      [done = std::move(done)](const grpc::Status& status, const grpc::ClientContext& context, grpc::ByteBuffer& bytes) mutable {
                        Response response;
                        if (status.ok() && !FromBytes(bytes, response)) return std::move(done)(NoResponse(), context, response);
                        std::move(done)(status, context, response);
                      });
  }
  // The same for one who passes a call on: bytes, and what its own caller said of itself.
  std::shared_ptr<grpc::ClientContext> UnaryBytes(const std::string& method, grpc::ByteBuffer request, const RpcMetadata& metadata,
                                                  absl::Duration timeout, Done<grpc::ByteBuffer> done) {
    return StartUnary(method, std::move(request), timeout, std::move(done), metadata);
  }

 private:
  friend class ClientStreamCall;
  static grpc::Status NoResponse() { return {grpc::StatusCode::INTERNAL, "the response cannot be parsed"}; }
  std::shared_ptr<grpc::ClientContext> StartUnary(const std::string& method, grpc::ByteBuffer request, absl::Duration timeout,
                                                  Done<grpc::ByteBuffer> done, const RpcMetadata& metadata = {});
  std::string Path(const std::string& method) const;

  const std::string service_;
  const std::shared_ptr<grpc::GenericStub> stub_;
  const std::shared_ptr<ClientCalls> calls_;
};

// One streaming call. It reads by itself until the other side has ended.
//   Start() ─► OnHeaders() once the other side has accepted the call ─► OnMessage() each ─► OnEnd() always, once
// Owns:    itself between Start() and OnEnd(). Borrows: nothing; it may outlive its client, which then has cancelled it.
// Threads: operations from any; reactions on the queue's.
class ClientStreamCall : public std::enable_shared_from_this<ClientStreamCall> {
 public:
  virtual ~ClientStreamCall() = default;
  ClientStreamCall(const ClientStreamCall&) = delete;
  ClientStreamCall& operator=(const ClientStreamCall&) = delete;

  // To be set before Start().
  grpc::ClientContext& context() { return context_; }
  void SetTimeout(absl::Duration timeout);
  // Once. On a client that is closed OnEnd() comes inside, with CANCELLED.
  void Start();
  // Nothing more will be written.
  void WritesDone();
  // OnEnd() follows with CANCELLED, unless the call has ended otherwise. After the end nothing happens.
  void Cancel() { context_.TryCancel(); }
  // How many writes have not gone out yet.
  int unwritten() const { return unwritten_.load(); }

 protected:
  ClientStreamCall(RpcClient& client, const std::string& method);
  void WriteBytes(grpc::ByteBuffer bytes, bool last);

 private:
  virtual void OnHeaders() {}
  virtual bool Take(grpc::ByteBuffer& bytes) = 0;
  virtual void OnEnd(const grpc::Status& status) = 0;

  struct Waiting {
    grpc::ByteBuffer bytes;
    bool last = false;
  };
  template <class Operation>
  void OnLoop(Operation operation);
  void OnStarted(bool ok);
  void OnHeadersRead(bool ok);
  void OnRead(bool ok);
  void OnWritten(bool ok);
  void OnWritesDone(bool ok);
  void OnFinished(bool ok);
  void ReadNext();
  void WriteNext();
  void Finish();
  void MaybeEnd();

  const std::string path_;
  const std::shared_ptr<grpc::GenericStub> stub_;
  const std::shared_ptr<ClientCalls> calls_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
  grpc::ByteBuffer read_;
  grpc::Status status_;

  OpTag<ClientStreamCall, &ClientStreamCall::OnStarted> start_tag_{*this};
  OpTag<ClientStreamCall, &ClientStreamCall::OnHeadersRead> headers_tag_{*this};
  OpTag<ClientStreamCall, &ClientStreamCall::OnRead> read_tag_{*this};
  OpTag<ClientStreamCall, &ClientStreamCall::OnWritten> write_tag_{*this};
  OpTag<ClientStreamCall, &ClientStreamCall::OnWritesDone> writes_done_tag_{*this};
  OpTag<ClientStreamCall, &ClientStreamCall::OnFinished> finish_tag_{*this};

  std::atomic<int> unwritten_ = 0;
  // Of the queue's thread.
  std::deque<Waiting> waiting_;  // the front may be being written
  bool started_ = false;
  bool writing_ = false;         // a write, or their end, is out
  bool writes_done_ = false;     // to be told, or told
  bool finishing_ = false;
  int under_way_ = 0;
  std::shared_ptr<ClientStreamCall> self_;
};

// To be derived from and made with std::make_shared.
template <class Request, class Response>
class ClientStream : public ClientStreamCall {
 public:
  ClientStream(RpcClient& client, const std::string& method) : ClientStreamCall(client, method) {}
  // In the order of their calls. Nothing holds a caller back: unwritten() tells one that wants to know.
  void Write(const Request& request) { WriteBytes(ToBytes(request), false); }
  // The same with WritesDone(), in one packet.
  void WriteLast(const Request& request) { WriteBytes(ToBytes(request), true); }

 private:
  virtual void OnMessage(Response& response) = 0;
  bool Take(grpc::ByteBuffer& bytes) final {
    Response response;
    if (!FromBytes(bytes, response)) return false;
    OnMessage(response);
    return true;
  }
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_RPC_CLIENT_H_
