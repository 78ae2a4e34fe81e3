#ifndef FULMAR_COMMON_GRPC_LOCAL_CALLER_H_
#define FULMAR_COMMON_GRPC_LOCAL_CALLER_H_

#include <grpcpp/support/status.h>

#include "services/common/base/bytes.h"
#include "services/common/base/out_bytes.h"
#include "services/common/grpc/call_context.h"

namespace fulmar::common {

// Makes a call within this process, in the place of a connection. Messages pass by reference in both directions.
//
// These methods run on the call's loop, inside the handler's operations. So they must not use the call before they
// return. The caller answers later with ServerCall::OnTakenLocally() and CloseLocally().
class LocalCaller {
 public:
  virtual ~LocalCaller() = default;
  virtual void OnMessage(OutBytes message) = 0;
  // As ServerCall::WriteFramed() gets them.
  virtual void OnFramed(SharedBytes messages) = 0;
  // Nothing follows it. `context` has the trailing metadata.
  virtual void OnEnd(const grpc::Status& status, const CallContext& context) = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_LOCAL_CALLER_H_
