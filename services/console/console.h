#ifndef FULMAR_CONSOLE_CONSOLE_H_
#define FULMAR_CONSOLE_CONSOLE_H_

#include <string>

#include "services/common/grpc/listener.h"
#include "services/common/system/clock.h"
#include "services/common/system/random.h"
#include "services/common/threads/event_loop.h"
#include "services/console/bridge.h"
#include "services/console/token_relay.h"
#include "services/http1/admission.h"
#include "services/http1/guards.h"
#include "services/http1/http_server.h"

namespace fulmar::console {

inline constexpr int kMaxConnections = 256;

// The web console's port.
//
//   request ─► guards ─┬─ a file ─► the page
//                      ├─ /session/token ─► relay ─► the issuer
//                      └─ a call ─► who calls? ─┬─ /session ─► name, rights and a token
//                                               └─ a method ─► bridge ─► "data-plane"
//
// Owns:    the thread "console". Borrows: Env. The dispatcher must have finished its calls before this is destroyed.
// Threads: the one that made it.
class Console {
 public:
  struct Options {
    http1::Guards guards;
    bool read_only = true;
    bool allow_plaintext = false;
    std::string version;
  };
  struct Env {
    common::Listener& listener;
    common::RpcDispatcher& dispatcher;
    security::AccessControl& access;
    common::Clock& clock;
    common::Random& random;
  };
  Console(Options options, Env env);
  ~Console();

  void Start();
  // Takes no new connections and calls. Those under way are still answered.
  void Stop();

 private:
  void OnRequest(const http1::ExchangePtr& exchange);
  void OnCall(const http1::ExchangePtr& exchange, const http1::Sender& sender);
  http1::Response SessionOf(const http1::RequestHead& head, const http1::Visitor& visitor);

  const Options options_;
  const Env env_;
  common::EventLoop loop_{"console"};
  http1::Admission admission_;
  Bridge bridge_;
  http1::HttpServer server_;
  TokenRelay token_relay_{loop_, env_.access};
};

}  // namespace fulmar::console

#endif  // FULMAR_CONSOLE_CONSOLE_H_
