#ifndef FULMAR_COMMON_GRPC_RPC_SERVICE_H_
#define FULMAR_COMMON_GRPC_RPC_SERVICE_H_

#include <google/protobuf/message.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "services/common/grpc/rpc_call.h"
#include "services/common/security/guess_turns.h"
#include "services/common/system/system_clock.h"
#include "services/common/threads/event_loops.h"

namespace fulmar::common {

// A service whose methods run on the server's loops, where none may wait. They take generated messages, or bytes where a message is not worth
// its price. Streams and raw methods run on the loop of their connection, so several can run at once. Unary ones all run on the first loop,
// unless the service calls AnswerOnEveryLoop().
//
//   class Greeter final : public RpcService {
//    public:
//     Greeter() : RpcService("a.b.Greeter") {
//       AddUnary("Greet", &Greeter::Greet);
//       AddServerStream("Watch", &Greeter::Watch);
//       AddBidi("Talk", &Greeter::Talk);
//       AddRaw("Shout", [this](ServerCall& call, std::string_view request) { ... });
//     }
//     void Greet(UnaryCall* call, const GreetRequest* request, GreetResponse* response);  // both stay until call->Finish()
//     void Watch(ServerCall* call, const WatchRequest* request);  // makes a ServerWriter<WatchResponse>; the request stays until OnDone()
//     void Talk(ServerCall* call);                                // makes a ServerStream<TalkRequest, TalkResponse>
//   };
//
// A request that cannot be parsed never reaches the method: UNIMPLEMENTED, as gRPC's callback services answer it.
// Borrowed by the server that it is added to; outlives its Shutdown().
class RpcService {
 public:
  // Begins one method's call; `request` is empty for a method that reads for itself. False: the request cannot be parsed.
  struct Method {
    bool reads_request = true;
    std::function<bool(ServerCall& call, std::string_view request)> begin;
  };

  // Whom a service answers, where the server knows its users. One that says nothing is for Fulmar's own processes.
  enum class For {
    kEverybody,  // health and the like
    kUsers,      // its methods ask for the rights on topics and groups: context().caller()
    kAdmins,     // what they ask for is told in the audit log
    kServices,
  };

  explicit RpcService(std::string name, For whom = For::kServices) : name_(std::move(name)), for_(whom) {}
  virtual ~RpcService() = default;
  RpcService(const RpcService&) = delete;
  RpcService& operator=(const RpcService&) = delete;

  // The full one, "apache.rocketmq.v2.MessagingService".
  const std::string& name() const { return name_; }
  // What its callers must be allowed, unless a table says it for each method.
  security::Need need() const;
  For whom() const { return for_; }
  // Ends a call that is not let in; its method never hears of it. On the loop. By gRPC's status, unless the protocol has others.
  virtual void Refuse(ServerCall& call, const absl::Status& why) const;
  // By the last part of their path.
  const absl::flat_hash_map<std::string, Method>& methods() const { return methods_; }

 protected:
  // A service can put a `Guard` of its own before all its unary methods.
  struct Guard {
    // An error ends the call before the method runs.
    static grpc::Status Check(const CallContext& /*context*/, const google::protobuf::Message& /*request*/) { return {}; }
    // Sees each response before it leaves, on the thread that finishes the call.
    static void Narrow(const CallContext& /*context*/, google::protobuf::Message& /*response*/) {}
  };

  // In the constructor.
  void AnswerOnEveryLoop() { answers_on_every_loop_ = true; }
  template <class Self, class Request, class Response>
  void AddUnary(const std::string& method, void (Self::*handler)(UnaryCall*, const Request*, Response*)) {
    methods_[method] = {.begin = [this, self = static_cast<Self*>(this), handler](ServerCall& call, std::string_view request) {
      auto typed = std::make_unique<TypedUnaryCall<Request, Response, typename Self::Guard>>(call);
      if (request.size() > kWorthWeighing && !call.MayParse(*Request::descriptor(), request)) return false;
      if (!typed->request.ParseFromArray(request.data(), static_cast<int>(request.size()))) return false;
      auto* const kept = typed.get();
      call.Keep(std::move(typed));
      Audit(call.context(), kept->request);
      if (grpc::Status allowed = Self::Guard::Check(call.context(), kept->request); !allowed.ok()) {
        kept->Finish(std::move(allowed));
        return true;
      }
      RunOrPost(answers_on_every_loop_ ? call.loop() : call.first_loop(), [self, handler, kept] { (self->*handler)(kept, &kept->request, &kept->response); });
      return true;
    }};
  }
  template <class Self, class Request>
  void AddServerStream(const std::string& method, void (Self::*handler)(ServerCall*, const Request*)) {
    methods_[method] = {.begin = [this, self = static_cast<Self*>(this), handler](ServerCall& call, std::string_view request) {
      auto typed = std::make_unique<KeptRequest<Request>>();
      if (request.size() > kWorthWeighing && !call.MayParse(*Request::descriptor(), request)) return false;
      if (!typed->request.ParseFromArray(request.data(), static_cast<int>(request.size()))) return false;
      auto* const kept = typed.get();
      call.Keep(std::move(typed));
      Audit(call.context(), kept->request);
      (self->*handler)(&call, &kept->request);
      return true;
    }};
  }
  template <class Self>
  void AddBidi(const std::string& method, void (Self::*handler)(ServerCall*)) {
    methods_[method] = {.reads_request = false, .begin = [self = static_cast<Self*>(this), handler](ServerCall& call, std::string_view) {
      (self->*handler)(&call);
      return true;
    }};
  }
  // `handler` gets the bytes of the one request, which last until it returns, and answers with `call`, which stays until its end is asked for.
  void AddRaw(const std::string& method, std::function<void(ServerCall& call, std::string_view request)> handler) {
    methods_[method] = {.begin = [handler = std::move(handler)](ServerCall& call, std::string_view request) {
      handler(call, request);
      return true;
    }};
  }

 private:
  // Smaller requests count as part of their call, whatever they hold.
  static constexpr size_t kWorthWeighing = 256;
  template <class Request>
  struct KeptRequest final : ServerCall::Kept {
    Request request;
  };
  template <class Request, class Response_, class ItsGuard>
  struct TypedUnaryCall final : UnaryCall {
    explicit TypedUnaryCall(ServerCall& call) : UnaryCall(call), seen(call.context()) {}
    OutBytes Response() const override {
      ItsGuard::Narrow(seen, response);
      return ToOutBytes(response);
    }
    const CallContext& seen;
    Request request;
    mutable Response_ response;
  };

  void Audit(const CallContext& context, const google::protobuf::Message& request) const;

  const std::string name_;
  const For for_;
  bool answers_on_every_loop_ = false;
  absl::flat_hash_map<std::string, Method> methods_;
};

// A request for the audit log, on one line, without bodies, properties and keys.
std::string AuditText(const google::protobuf::Message& request);

// A call with one request that has reached this process by another protocol.
struct LocalCall {
  std::string path;  // "/package.Service/Method"
  std::vector<CallContext::Field> headers;
  std::string address;
  security::Caller caller;
  std::string request;  // serialized
};

// Finds the method of each call, lets in who may call it, and knows which calls are open.
// Borrows: the loop, the services, and who knows the users. Threads: Add() before the server starts; the loop's, unless said otherwise.
class RpcDispatcher {
 public:
  struct Options {
    size_t max_message_bytes = 64 << 20;          // between Fulmar's own processes
    size_t max_client_message_bytes = 64 << 20;   // of everybody else
    size_t max_parsed_bytes = 256 << 20;          // of memory that a message may take once it is parsed
    size_t max_header_bytes = 32 << 10;           // room for the largest token
    int max_calls = 200'000;                // further ones are refused; clients try them again
    int request_ticks = 120;                // as in GrpcServerOptions
    bool services_are_certified = false;    // who shows no certificate is none of Fulmar's own processes, whatever he signs
    bool serves_processes = true;           // false: services for Fulmar's own processes are not served at all
    security::AccessControl* access = nullptr;  // null: everybody may do everything
    // What a method ("/package.Service/Method") asks of its callers at least. Every method must have an answer, so that none is forgotten. Null:
    // what its service says of itself.
    std::function<std::optional<security::Need>(std::string_view path)> need_of = nullptr;
  };
  // Of services that are open to everybody: health and reflection.
  static constexpr size_t kMaxOpenMessageBytes = 4096;
  static constexpr int kMaxOpenCalls = 16;  // of one connection, at once
  static constexpr size_t kMaxClientIdBytes = 255;

  // Each loop has a dispatcher. This is what those of one server have in common.
  struct Shared {
    Shared(EventLoop& loop, const security::AccessControl* access) : first_loop(loop), guess_turns(loop, clock, access) {}
    EventLoop& first_loop;
    SystemClock clock;
    security::GuessTurns guess_turns;
    std::atomic<bool> any_awaits_renewal = false;
    absl::Mutex mutex;
    std::set<std::pair<std::string_view, ServerCall*>> awaiting_renewal ABSL_GUARDED_BY(mutex);  // each after its client id
    alignas(64) std::atomic<int> calls = 0;  // every call writes it, so it has a cache line of its own
  };

  RpcDispatcher(EventLoop& loop, Options options, std::shared_ptr<Shared> shared = nullptr)
      : loop_(loop), options_(std::move(options)), shared_(shared != nullptr ? std::move(shared) : std::make_shared<Shared>(loop, options_.access)) {}

  // With an `addressee` (addressee.h), several services may have the same method. A call that names none of them goes to the one that was added last.
  void Add(const RpcService& service, const std::string& addressee = "");
  // The stream of a call that begins. Null: too many are open.
  Http2Stream* Accept();
  // Runs the call as if it had come over HTTP/2, with the same check of rights. Finding out who calls, and the audit log, are left to the other
  // protocol. Any thread; `done` gets the serialized response, on the loop, or inside this call if too many are open.
  void CallLocally(LocalCall local, ServerCall::LocalDone done);
  // The same on the loop, also for a stream of responses: `done` gets each after its prefix of 5 bytes, never inside this call. The call stays open
  // until ServerCall::CloseLocally(), which cancels it if it comes before `done`. Errors: TooManyRequests.
  absl::StatusOr<std::shared_ptr<ServerCall>> OpenLocally(const LocalCall& local, ServerCall::LocalDone done);
  // The same for a call of any kind to `addressee`, whose requests and responses `caller` handles one by one. `context` says what is called, and by whom.
  // No clock ends such a call, and it does not notice when its user loses rights: both are left to the caller.
  absl::StatusOr<std::shared_ptr<ServerCall>> OpenLocally(CallContext context, std::string_view addressee, std::shared_ptr<LocalCaller> caller);
  // Any other thread: until every call has been answered by whoever owes it and is gone, but no longer than `patience`.
  void WaitUntilEmpty(absl::Duration patience);

  // Before the server starts: a local call counts there if its handler keeps it after its caller has gone. Borrows `held`.
  void CountAbandonedCallsIn(HeldBytes& held) { abandoned_ = &held; }

  EventLoop& loop() { return loop_; }
  const Options& options() const { return options_; }

 private:
  friend class ServerCall;
  struct Served {
    const RpcService* service;
    const RpcService::Method* method;
    security::Need need;
  };

  // Null: no service has the method.
  const Served* Find(std::string_view path, std::string_view addressee) const;
  void Begin(ServerCall& call);
  void BeginLocally(ServerCall& call, std::string_view addressee, std::shared_ptr<LocalCaller> caller);
  void BeginLocally(ServerCall& call, const LocalCall& local, ServerCall::LocalDone done);
  // For a call on an extra connection (Listener), once its caller is known. False: it is a client's, and has been refused.
  bool AdmitAsExtra(ServerCall& call);
  bool MayBeService(const CallContext& context) const { return !options_.services_are_certified || context.is_certified(); }
  // The call may have to wait: for the key of its token, or for its turn after wrong signatures.
  void IdentifyAndStart(ServerCall& call, const Served& served);
  // As GuessTurns::Tell.
  bool TellTurn(const std::weak_ptr<ServerCall>& waiting, const Served& served, bool in_time);
  void Start(ServerCall& call, const Served& served);
  // Finds out who calls. False: the call has been refused already.
  bool Identify(ServerCall& call, const Served& served);
  // False: whoever calls may not, and will be told.
  bool Admit(ServerCall& call, const Served& served);
  // False: the connection has too many calls of services for everybody, and the call has been told.
  bool EnterOpenService(ServerCall& call);
  void LeaveOpenService(const void* connection);
  // Another call of the same client with a later token renews the token of this stream: Go and Python would need minutes to open a new one.
  void AwaitRenewal(ServerCall& stream);
  void EndAwaitingRenewal(ServerCall& stream);
  void RenewStreamsBy(const CallContext& later);
  void OnOver();

  EventLoop& loop_;
  const Options options_;
  absl::flat_hash_map<std::string, Served> methods_;  // by path
  absl::flat_hash_map<std::string, absl::flat_hash_map<std::string, Served>> addressed_;  // by addressee and path
  absl::flat_hash_map<const void*, int> open_calls_;  // of services for everybody, by connection
  const std::shared_ptr<Shared> shared_;
  HeldBytes* abandoned_ = nullptr;

  absl::Mutex mutex_;
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;  // open, or owed an answer
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_RPC_SERVICE_H_
