#include "services/common/grpc/rpc_service.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "google/protobuf/text_format.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/grpc/addressee.h"
#include "services/common/grpc/grpc_status.h"
#include "services/common/security/audit_trail.h"

namespace fulmar::common {
namespace {

// Takes out what messages hold, and what they are looked for by: neither belongs into a log.
void DropContents(google::protobuf::Message& request) {
  const google::protobuf::Reflection& reflection = *request.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(request, &fields);
  for (const google::protobuf::FieldDescriptor* field : fields) {
    if (field->type() == field->TYPE_BYTES || field->is_map() || absl::StrContains(field->name(), "key")) {
      reflection.ClearField(&request, field);
    } else if (field->type() == field->TYPE_MESSAGE && field->is_repeated()) {
      for (int i = 0; i < reflection.FieldSize(request, field); ++i) DropContents(*reflection.MutableRepeatedMessage(&request, field, i));
    } else if (field->type() == field->TYPE_MESSAGE) {
      DropContents(*reflection.MutableMessage(&request, field));
    }
  }
}

// Collects the responses of a local call, each after its prefix.
class WholeAnswer final : public LocalCaller {
 public:
  WholeAnswer(ServerCall& call, ServerCall::LocalDone done) : call_(call), done_(std::move(done)) {}

  void OnMessage(OutBytes message) override {
    const size_t size = message.size();
    responses_ += {0, static_cast<char>(size >> 24), static_cast<char>(size >> 16), static_cast<char>(size >> 8), static_cast<char>(size)};
    responses_ += message.head;
    OnFramed(std::move(message.body));
  }
  void OnFramed(SharedBytes messages) override {
    responses_ += messages.view();
    call_.loop().Post([call = call_.shared_from_this()] { call->OnTakenLocally(); });
  }
  void OnEnd(const grpc::Status& status, const CallContext& /*context*/) override {
    absl::StatusOr<std::string> answer = std::move(responses_);
    if (!status.ok()) answer = FromGrpc(status.error_code(), status.error_message(), status.error_details());
    call_.loop().Post([call = call_.shared_from_this(), done = std::move(done_), answer = std::move(answer)]() mutable {
      if (!call->is_closed()) std::move(done)(std::move(answer));
    });
  }

 private:
  ServerCall& call_;
  ServerCall::LocalDone done_;
  std::string responses_;
};

absl::Status TooManyOpenCalls() { return errors::TooManyRequests("the server has too many open calls, try again later"); }

}  // namespace

void RpcService::Refuse(ServerCall& call, const absl::Status& why) const {
  call.Finish(ToGrpc(why));
}

std::string AuditText(const google::protobuf::Message& request) {
  const std::unique_ptr<google::protobuf::Message> shown(request.New());
  shown->CopyFrom(request);
  DropContents(*shown);
  // Not ShortDebugString(), to which newer versions of protobuf add a marker.
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  (void)printer.PrintToString(*shown, &text);
  absl::StripTrailingAsciiWhitespace(&text);
  return text;
}

void RpcService::Audit(const CallContext& context, const google::protobuf::Message& request) const {
  const security::Caller& caller = context.caller();
  security::AuditTrail* const trail = context.audit_trail();
  if (for_ != For::kAdmins || trail == nullptr || context.is_local()) return;
  // An open server cannot tell people's reads from those that its processes repeat all the time.
  if (!caller.is_limited() && context.only_views()) return;
  const std::string text = AuditText(request);
  const std::string_view address = caller.is_limited() ? caller.address() : context.peer();
  const security::AuditedCall call{caller.name(), address, context.Header(":path"), text};
  if (!context.only_views()) return trail->LogAndKeep(call);
  // While a console is open, its registry asks the other processes every few seconds.
  if (caller.rights()->service) return trail->LogOncePerMinute(call, request.SerializeAsString());
  security::AuditTrail::Log(call);
}

security::Need RpcService::need() const {
  switch (for_) {
    case For::kEverybody: return security::Need::kNothing;
    case For::kUsers: return security::Need::kKnown;
    case For::kAdmins: return security::Need::kAdmin;
    case For::kServices: break;
  }
  return security::Need::kService;
}

void RpcDispatcher::Add(const RpcService& service, const std::string& addressee) {
  if (service.whom() == RpcService::For::kServices && !options_.serves_processes) return;
  for (const auto& [name, method] : service.methods()) {
    const std::string path = absl::StrCat("/", service.name(), "/", name);
    const std::optional<security::Need> need = options_.need_of ? options_.need_of(path) : service.need();
    FULMAR_CHECK(need.has_value(), absl::StrCat("nothing says who may call ", path));
    const Served served{&service, &method, *need};
    const bool is_new = (addressee.empty() ? methods_ : addressed_[addressee]).emplace(path, served).second;
    FULMAR_CHECK(is_new, "a method is served twice");
    methods_.insert_or_assign(path, served);
  }
}

const RpcDispatcher::Served* RpcDispatcher::Find(std::string_view path, std::string_view addressee) const {
  if (const auto own = addressed_.empty() ? addressed_.end() : addressed_.find(addressee); own != addressed_.end()) {
    if (const auto found = own->second.find(path); found != own->second.end()) return &found->second;
  }
  const auto found = methods_.find(path);
  return found == methods_.end() ? nullptr : &found->second;
}

Http2Stream* RpcDispatcher::Accept() {
  if (++shared_->calls > options_.max_calls) {
    --shared_->calls;
    return nullptr;
  }
  {
    absl::MutexLock lock(&mutex_);
    ++calls_;
  }
  auto call = std::make_shared<ServerCall>(*this);
  call->self_ = call;
  return call.get();
}

void RpcDispatcher::CallLocally(LocalCall local, ServerCall::LocalDone done) {
  auto* const call = static_cast<ServerCall*>(Accept());
  if (call == nullptr) return std::move(done)(TooManyOpenCalls());
  loop_.Post([this, call, local = std::move(local), done = std::move(done)]() mutable {
    BeginLocally(*call, local, [call, done = std::move(done)](absl::StatusOr<std::string> response) mutable {
      constexpr size_t kPrefixBytes = 5;
      if (response.ok()) response->erase(0, kPrefixBytes);
      std::move(done)(std::move(response));
      call->CloseLocally(/*complete=*/true);
    });
  });
}

absl::StatusOr<std::shared_ptr<ServerCall>> RpcDispatcher::OpenLocally(const LocalCall& local, ServerCall::LocalDone done) {
  auto* const call = static_cast<ServerCall*>(Accept());
  if (call == nullptr) return TooManyOpenCalls();
  BeginLocally(*call, local, std::move(done));
  return call->shared_from_this();
}

absl::StatusOr<std::shared_ptr<ServerCall>> RpcDispatcher::OpenLocally(CallContext context, std::string_view addressee, std::shared_ptr<LocalCaller> caller) {
  auto* const call = static_cast<ServerCall*>(Accept());
  if (call == nullptr) return TooManyOpenCalls();
  call->context() = std::move(context);
  BeginLocally(*call, addressee, std::move(caller));
  return call->shared_from_this();
}

void RpcDispatcher::BeginLocally(ServerCall& call, const LocalCall& local, ServerCall::LocalDone done) {
  CallContext& context = call.context();
  context.AddHeader(":path", local.path);
  for (const auto& [name, value] : local.headers) context.AddHeader(name, value);
  context.Begin(local.address);
  context.SetCaller(local.caller);
  BeginLocally(call, /*addressee=*/"", std::make_shared<WholeAnswer>(call, std::move(done)));
  call.WriteLocally(SharedBytes(local.request));
  call.EndWritingLocally();
}

void RpcDispatcher::BeginLocally(ServerCall& call, std::string_view addressee, std::shared_ptr<LocalCaller> caller) {
  call.local_ = std::make_unique<ServerCall::Local>();
  call.local_->caller = std::move(caller);
  CallContext& context = call.context();
  context.is_local_ = true;
  const Served* const served = Find(context.Header(":path"), addressee);
  if (served == nullptr) return call.Finish({grpc::StatusCode::UNIMPLEMENTED, absl::StrCat("this server does not offer ", context.Header(":path"))});
  call.service_ = served->service;
  Start(call, *served);
}

void RpcDispatcher::Begin(ServerCall& call) {
  const CallContext& context = call.context();
  if (context.Header(":method") != "POST") return call.EndAsHttp("405");
  if (!absl::StartsWith(context.Header("content-type"), "application/grpc")) return call.EndAsHttp("415");
  if (context.header_bytes() > options_.max_header_bytes)
    return call.Finish({grpc::StatusCode::RESOURCE_EXHAUSTED, absl::StrCat("the metadata of a call have at most ", options_.max_header_bytes, " bytes")});
  const std::string_view agent = addressed_.empty() ? "" : context.Header("user-agent");
  const Served* const served = Find(context.Header(":path"), agent.substr(0, agent.find(' ')));
  if (served == nullptr) return call.Finish({grpc::StatusCode::UNIMPLEMENTED, ""});
  const RpcService& service = *served->service;
  call.service_ = &service;
  if (service.whom() == RpcService::For::kEverybody) {
    if (!EnterOpenService(call)) return;
    call.reader_.SetMax(std::min(kMaxOpenMessageBytes, options_.max_message_bytes));
  } else if (service.whom() != RpcService::For::kServices) {
    call.reader_.SetMax(std::min(options_.max_client_message_bytes, options_.max_message_bytes));
  }
  IdentifyAndStart(call, *served);
}

bool RpcDispatcher::AdmitAsExtra(ServerCall& call) {
  const CallContext& context = call.context();
  // A health check is answered, but anybody can make one, so it earns no lasting connection.
  if (call.service_->whom() == RpcService::For::kEverybody) return true;
  // A gateway passes on the calls of its clients.
  const bool is_of_gateway = NamesAddressee(context.Header("user-agent")) && MayBeService(context) && context.caller().MayBeServer();
  if (call.service_->whom() != RpcService::For::kUsers || is_of_gateway) {
    call.KeepConnection();
    return true;
  }
  call.EndConnectionWhenEmpty();
  call.service_->Refuse(call, call.connection_refusal());
  return false;
}

void RpcDispatcher::IdentifyAndStart(ServerCall& call, const Served& served) {
  if (!Identify(call, served)) {
    call.is_refused_ = true;
    return;
  }
  const security::Caller& caller = call.context().caller();
  if (caller.awaits_keys_since()) {
    loop_.After(security::Caller::kKeysPause, [this, &served, waiting = call.weak_from_this()] {
      const std::shared_ptr<ServerCall> open = waiting.lock();
      if (open == nullptr || open->closed_ || open->status_sent_) return;
      IdentifyAndStart(*open, served);
      open->TakeWhatCame();
    });
    return;
  }
  if (shared_->any_awaits_renewal) RenewStreamsBy(call.context());
  if (shared_->guess_turns.MayKnow(caller, call.connection_mark())) return Start(call, served);
  shared_->guess_turns.Wait(caller, [this, &served, waiting = call.weak_from_this()](bool in_time) {
    if (loop_.IsCurrent()) return TellTurn(waiting, served, in_time);
    const bool is_there = !waiting.expired();
    loop_.Post([this, &served, waiting, in_time] { TellTurn(waiting, served, in_time); });
    return is_there;
  });
}

bool RpcDispatcher::TellTurn(const std::weak_ptr<ServerCall>& waiting, const Served& served, bool in_time) {
  const std::shared_ptr<ServerCall> open = waiting.lock();
  if (open == nullptr || open->closed_ || open->status_sent_) return false;
  if (!in_time) {
    served.service->Refuse(*open, errors::TooManyRequests("too many calls with this access key had a wrong signature; try again later"));
    return true;
  }
  open->connection_mark() = open->context().caller().credentials() == security::Caller::Credentials::kWrong;
  Start(*open, served);
  open->TakeWhatCame();
  return true;
}

void RpcDispatcher::Start(ServerCall& call, const Served& served) {
  CallContext& context = call.context();
  const bool is_extra = call.connection() != nullptr && !call.connection_refusal().ok();
  if (!Admit(call, served) || (is_extra && !AdmitAsExtra(call))) {
    call.is_refused_ = true;
    return;
  }
  context.only_views_ = served.need == security::Need::kView || served.need == security::Need::kViewOwn || served.need == security::Need::kKnown;
  if (options_.access != nullptr) context.audit_trail_ = options_.access->TrailOf(context.caller());
  const RpcService::Method& method = *served.method;
  if (!method.reads_request) {
    call.begun_ = true;
    method.begin(call, {});
    return;
  }
  call.ReadRequest([&call, &method](std::string_view request) { return method.begin(call, request); });
}

bool RpcDispatcher::EnterOpenService(ServerCall& call) {
  int& open = open_calls_[call.connection()];
  if (open >= kMaxOpenCalls) {
    call.Finish({grpc::StatusCode::RESOURCE_EXHAUSTED, absl::StrCat("a connection has at most ", kMaxOpenCalls, " calls of this kind at once")});
    return false;
  }
  ++open;
  call.counted_on_ = call.connection();
  return true;
}

void RpcDispatcher::LeaveOpenService(const void* connection) {
  const auto found = open_calls_.find(connection);
  if (--found->second == 0) open_calls_.erase(found);
}

// The one place that all calls pass, whatever their method takes and gives. Of headers that come twice the first ones count, which belong together:
// Go adds a new pair with each try.
bool RpcDispatcher::Identify(ServerCall& call, const Served& served) {
  CallContext& context = call.context();
  const RpcService& service = *served.service;
  const bool may_be_service = MayBeService(context);
  if (service.whom() == RpcService::For::kServices && !may_be_service) {
    service.Refuse(call, absl::UnauthenticatedError("only Fulmar's own servers may call this, with a certificate issued by server.tls.authority"));
    return false;
  }
  if (const size_t size = context.Header("x-mq-client-id").size(); size > kMaxClientIdBytes) {
    service.Refuse(call, errors::BadRequest(absl::StrCat("the header x-mq-client-id has ", size, " bytes, at most ", kMaxClientIdBytes, " are allowed")));
    return false;
  }
  if (options_.access == nullptr || !options_.access->is_on() || served.need == security::Need::kNothing) return true;
  call.acl_version_ = options_.access->version();
  context.SetCaller(options_.access->Admit({.authorization = context.Header("authorization"),
                                            .date_time = context.Header("x-mq-date-time"),
                                            .address = context.peer(),
                                            .passed_for = context.Header(security::kPassedForHeader),
                                            .may_be_service = may_be_service,
                                            .session_token = context.Header(security::kSessionTokenHeader),
                                            .is_private = call.is_tls() || context.is_certified(),
                                            .awaits_keys_since = context.caller().awaits_keys_since()}));
  return true;
}

// What nobody with these rights could ask for is refused here, before the request has come.
bool RpcDispatcher::Admit(ServerCall& call, const Served& served) {
  const RpcService& service = *served.service;
  const security::Caller& caller = call.context().caller();
  if (!caller.is_limited()) return true;
  const absl::Status allowed = caller.CheckNeed(served.need, call.context().Header(":path"));
  if (allowed.ok()) return true;
  // Who guesses secrets waits for his answers; nobody else does. The client may be gone by then, and the call with him.
  loop_.After(caller.penalty(), [&service, allowed, waiting = call.weak_from_this()] {
    if (const std::shared_ptr<ServerCall> open = waiting.lock(); open != nullptr) service.Refuse(*open, allowed);
  });
  return false;
}

void RpcDispatcher::AwaitRenewal(ServerCall& stream) {
  const std::string_view client_id = stream.context().Header("x-mq-client-id");
  if (client_id.empty() || stream.closed_) return;
  stream.has_awaited_renewal_ = true;
  absl::MutexLock lock(&shared_->mutex);
  shared_->awaiting_renewal.emplace(client_id, &stream);
  shared_->any_awaits_renewal = true;
}

void RpcDispatcher::EndAwaitingRenewal(ServerCall& stream) {
  absl::MutexLock lock(&shared_->mutex);
  shared_->awaiting_renewal.erase({stream.context().Header("x-mq-client-id"), &stream});
  if (shared_->awaiting_renewal.empty()) shared_->any_awaits_renewal = false;
}

// A stream awaits renewal again from its next tick on, so a client with thousands of waiting receives does not make each of its calls slow.
void RpcDispatcher::RenewStreamsBy(const CallContext& later) {
  constexpr int kMostOfOtherUsers = 64;
  const std::string_view client_id = later.Header("x-mq-client-id");
  absl::MutexLock lock(&shared_->mutex);  // keeps the streams of other loops from ending
  auto& awaiting = shared_->awaiting_renewal;
  auto next = awaiting.lower_bound({client_id, nullptr});
  for (int others = 0; others < kMostOfOtherUsers && next != awaiting.end() && next->first == client_id;) {
    ServerCall& stream = *next->second;
    if (stream.context().caller().name() != later.caller().name()) {
      ++others;
      ++next;
      continue;
    }
    if (stream.context().caller().RenewBy(later.caller())) stream.acl_version_ = 0;  // the new token may give fewer rights
    next = awaiting.erase(next);
  }
  if (awaiting.empty()) shared_->any_awaits_renewal = false;
}

void RpcDispatcher::OnOver() {
  --shared_->calls;
  absl::MutexLock lock(&mutex_);
  --calls_;
}

void RpcDispatcher::WaitUntilEmpty(absl::Duration patience) {
  absl::MutexLock lock(&mutex_);
  mutex_.AwaitWithTimeout(absl::Condition(+[](int* calls) { return *calls == 0; }, &calls_), patience);
}

}  // namespace fulmar::common
