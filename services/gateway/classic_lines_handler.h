#ifndef FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_
#define FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_

#include "services/classic/base/calls.h"
#include "services/common/grpc/open_calls.h"
#include "services/common/grpc/rpc_service.h"

namespace fulmar::gateway {

// The broker's end of the lines by which registries pass on classic clients (ClassicLine): for the handlers in `calls`,
// each client is one that has connected to this broker itself.
// Borrows: the calls and their loop, on which all lines are served, whichever loop has their connection. Threads: any.
// Outlives the server's Shutdown().
class ClassicLinesHandler final : public common::RpcService {
 public:
  ClassicLinesHandler(classic::CallTable& calls, common::Executor& loop);

  // After the shard, which answers whatever waits.
  void Stop() { open_.CancelAll(); }

 private:
  class Line;
  void Connect(common::ServerCall* call);

  classic::CallTable& calls_;
  common::Executor& loop_;
  common::OpenCalls open_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_
