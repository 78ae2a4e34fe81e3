#ifndef FULMAR_OFFSET_LEDGER_CLIENT_H_
#define FULMAR_OFFSET_LEDGER_CLIENT_H_

#include <memory>
#include <vector>

#include "fulmar/ledger/v1/ledger.pb.h"
#include "services/common/grpc/replicas_client.h"
#include "services/common/grpc/rpc_service.h"

namespace fulmar::offset {

// fulmar.ledger.v1.LedgerService where the ledger is not: passes every call on to the offset service, and its answer back.
// Borrows: the data plane behind `clients`, which is also that of the server that this is added to; `timers`. Threads: the data plane's.
class LedgerForwarder final : public common::RpcService {
 public:
  LedgerForwarder(common::RpcClients& clients, const common::ReplicaChannels& offset_replicas, common::Executor& timers);
  ~LedgerForwarder() override { offset_->Close(); }

 private:
  void Begin(common::UnaryCall* call, const ledger::v1::BeginRequest* request, ledger::v1::BeginResponse* response);
  void Complete(common::UnaryCall* call, const ledger::v1::CompleteRequest* request, ledger::v1::CompleteResponse* response);
  void Abandon(common::UnaryCall* call, const ledger::v1::AbandonRequest* request, ledger::v1::AbandonResponse* response);
  void Get(common::UnaryCall* call, const ledger::v1::GetRequest* request, ledger::v1::GetResponse* response);

  template <class Request, class Response>
  void Pass(const char* method, common::UnaryCall* call, const Request& request, Response* response);

  const std::shared_ptr<common::ReplicasClient> offset_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_LEDGER_CLIENT_H_
