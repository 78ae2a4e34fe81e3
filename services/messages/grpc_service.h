#ifndef FULMAR_MESSAGES_GRPC_SERVICE_H_
#define FULMAR_MESSAGES_GRPC_SERVICE_H_

#include "services/common/grpc/rpc_service.h"
#include "services/common/system/clock.h"
#include "services/v2/refusals.h"

namespace fulmar::messages {

// Serves fulmar.messages.v1 over gRPC, in a process that serves the official protocol.
// Borrows: the clock and the refusals. Threads: each call stays on the loop of its connection.
class GrpcService final : public common::RpcService {
 public:
  GrpcService(common::Clock& clock, v2edge::Refusals& refusals);

  void Refuse(common::ServerCall& call, const absl::Status& why) const override;

 private:
  v2edge::Refusals& refusals_;
};

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_GRPC_SERVICE_H_
