#ifndef FULMAR_FULMAR_MESSAGE_CALLS_H_
#define FULMAR_FULMAR_MESSAGE_CALLS_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "services/fulmar/process/process.h"
#include "services/messages/grpc_service.h"
#include "services/messages/http_port.h"

namespace fulmar {

// The calls of fulmar.messages.v1 in a process: over gRPC, and over HTTP if http.listen asks for that. Outlives
// process.Shutdown().
class MessageCalls {
 public:
  // Binds the port. Before process.Serve().
  absl::Status Open(Process& process);
  // After process.Serve().
  void Start();
  // Before process.Shutdown(), which waits for the calls under way.
  void Stop();
  // HOST:PORT; empty if there is no port for HTTP.
  const std::string& address() const { return address_; }

 private:
  std::string address_;
  std::unique_ptr<messages::GrpcService> service_;
  std::unique_ptr<messages::HttpPort> port_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_MESSAGE_CALLS_H_
