#ifndef FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_
#define FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_

#include <functional>

#include "services/classic/base/calls.h"
#include "services/common/grpc/open_calls.h"
#include "services/common/grpc/rpc_service.h"

namespace fulmar::gateway {

// The broker's end of the lines by which registries pass on classic clients (ClassicLine): for the classic handlers,
// each client is one that has connected to this broker itself.
// Borrows: the calls. Threads: any; a line is served on the loop of its connection.
// Outlives the server's Shutdown().
class ClassicLinesHandler final : public common::RpcService {
 public:
  // `calls_here` returns the calls of the loop that asks.
  explicit ClassicLinesHandler(std::function<classic::CallTable&()> calls_here);

  // After the shard, which answers whatever waits.
  void Stop() { open_.CancelAll(); }

 private:
  class Line;
  void Connect(common::ServerCall* call);

  const std::function<classic::CallTable&()> calls_here_;
  common::OpenCalls open_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_LINES_HANDLER_H_
