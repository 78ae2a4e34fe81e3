#include "services/offset/ledger_client.h"

#include <utility>

#include "services/offset/offset_convert.h"

namespace fulmar::offset {
namespace {

namespace pb = ledger::v1;

constexpr char kService[] = "fulmar.ledger.v1.LedgerService";
constexpr absl::Duration kTimeout = absl::Seconds(10);  // for an offset service that hangs; one that starts answers sooner

}  // namespace

LedgerForwarder::LedgerForwarder(common::RpcClients& clients, const common::ReplicaChannels& offset_replicas,
                                 common::Executor& timers)
    : RpcService(kService, For::kUsers), offset_(std::make_shared<common::ReplicasClient>(clients, offset_replicas, kService, timers)) {
  AddUnary("Begin", &LedgerForwarder::Begin);
  AddUnary("Complete", &LedgerForwarder::Complete);
  AddUnary("Abandon", &LedgerForwarder::Abandon);
  AddUnary("Get", &LedgerForwarder::Get);
}

template <class Request, class Response>
void LedgerForwarder::Pass(const char* method, common::UnaryCall* call, const Request& request, Response* response) {
  // The offset service will see this process as the caller.
  if (const absl::Status allowed = call->context().caller().CheckGroup(request.group()); !allowed.ok()) return call->Finish(ToGrpc(allowed, call->context()));
  offset_->Unary<Response>(method, request, kTimeout, common::ReplicasClient::Patience::kUntilTimeout, [call, response](const grpc::Status& status, const grpc::ClientContext& context, Response& answer) {
    *response = std::move(answer);
    call->Finish(ToGrpc(FromGrpc(status, context), call->context()));
  });
}

void LedgerForwarder::Begin(common::UnaryCall* call, const pb::BeginRequest* request, pb::BeginResponse* response) {
  Pass("Begin", call, *request, response);
}
void LedgerForwarder::Complete(common::UnaryCall* call, const pb::CompleteRequest* request, pb::CompleteResponse* response) {
  Pass("Complete", call, *request, response);
}
void LedgerForwarder::Abandon(common::UnaryCall* call, const pb::AbandonRequest* request, pb::AbandonResponse* response) {
  Pass("Abandon", call, *request, response);
}
void LedgerForwarder::Get(common::UnaryCall* call, const pb::GetRequest* request, pb::GetResponse* response) { Pass("Get", call, *request, response); }

}  // namespace fulmar::offset
