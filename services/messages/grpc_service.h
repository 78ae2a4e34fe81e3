#ifndef FULMAR_MESSAGES_GRPC_SERVICE_H_
#define FULMAR_MESSAGES_GRPC_SERVICE_H_

#include "services/common/grpc/rpc_service.h"
#include "services/common/system/clock.h"

namespace fulmar::messages {

// Serves fulmar.messages.v1 over gRPC, in a process that serves the official protocol.
// Borrows: the clock. Threads: each call stays on the loop of its connection.
class GrpcService final : public common::RpcService {
 public:
  explicit GrpcService(common::Clock& clock);

  void Refuse(common::ServerCall& call, const absl::Status& why) const override;
};

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_GRPC_SERVICE_H_
