#ifndef FULMAR_BROKER_EDGE_HOT_CALLS_HANDLER_H_
#define FULMAR_BROKER_EDGE_HOT_CALLS_HANDLER_H_

#include <string_view>

#include "services/broker/edge/data_plane.h"
#include "services/common/grpc/rpc_call.h"

namespace fulmar::broker {

// SendMessage, AckMessage and ReceiveMessage between the server and the data plane: bytes in, bytes out.
// Borrows: the data plane, until the last call is over. Threads: that one's loop.
class HotCalls {
 public:
  explicit HotCalls(DataPlane& data_plane) : data_plane_(data_plane) {}

  void Send(common::ServerCall& call, std::string_view request);
  void Ack(common::ServerCall& call, std::string_view request);
  void Receive(common::ServerCall& call, std::string_view request);

 private:
  DataPlane& data_plane_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_HOT_CALLS_HANDLER_H_
