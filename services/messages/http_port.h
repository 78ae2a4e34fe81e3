#ifndef FULMAR_MESSAGES_HTTP_PORT_H_
#define FULMAR_MESSAGES_HTTP_PORT_H_

#include <cstddef>
#include <string>

#include "services/common/grpc/grpc_server.h"
#include "services/common/system/clock.h"
#include "services/http1/guards.h"
#include "services/v2/refusals.h"

namespace fulmar::messages {

// Serves fulmar.messages.v1 over HTTP and JSON, and its description.
//
//   request ─► from a web page? ─► who calls? ─► body ─► JSON ─► Call ─► JSON ─► has the answer left?
//
// Borrows: Env. The server must have shut down before this is destroyed.
// Threads: the one that made it. Connections are dealt to the server's loops, so a call needs no other thread.
class HttpPort {
 public:
  struct Options {
    http1::Guards guards;  // only for their proxies
    bool allow_plaintext = false;
    size_t max_held_bytes = 0;
    std::string version;
  };
  struct Env {
    common::Listener& listener;
    common::GrpcServer& server;
    security::AccessControl& access;
    common::Clock& clock;
    v2edge::Refusals& refusals;
  };
  HttpPort(Options options, Env env);
  ~HttpPort();

  // After the server has started.
  void Start();
  // Takes no new connections and calls. Those under way are still answered.
  void Stop();

 private:
  class OnLoop;

  const Options options_;
  const Env env_;
  const std::string description_;
  const common::PerLoop<OnLoop> parts_;
};

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_HTTP_PORT_H_
