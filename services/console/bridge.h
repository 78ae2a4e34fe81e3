#ifndef FULMAR_CONSOLE_BRIDGE_H_
#define FULMAR_CONSOLE_BRIDGE_H_

#include <string>

#include "services/common/grpc/rpc_service.h"
#include "services/common/security/audit_trail.h"
#include "services/common/threads/executor.h"
#include "services/http1/admission.h"
#include "services/http1/http_server.h"

namespace fulmar::console {

// Offers gRPC methods as unary calls of the Connect protocol: POST /package.Service/Method, with JSON or protobuf. It
// knows methods only by their descriptors, so a new method of the admin API needs no code here. Borrows: Env. Threads:
// `loop`.
class Bridge {
 public:
  struct Env {
    common::Executor& loop;
    common::RpcDispatcher& dispatcher;
    security::AuditTrail& audit;
  };
  Bridge(bool read_only, Env env) : read_only_(read_only), env_(env) {}

  // Whether the method is marked as free of side effects, so that clients may also call it with GET.
  static bool TakesGet(const std::string& path);

  void Serve(const http1::ExchangePtr& exchange, const http1::Visitor& visitor);
  // No further call reaches the dispatcher.
  void Stop() { stopped_ = true; }

 private:
  struct Call;
  void Dispatch(const Call& call, const std::string& body);

  const bool read_only_;
  const Env env_;
  bool stopped_ = false;
};

}  // namespace fulmar::console

#endif  // FULMAR_CONSOLE_BRIDGE_H_
