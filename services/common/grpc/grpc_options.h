#ifndef FULMAR_COMMON_GRPC_GRPC_OPTIONS_H_
#define FULMAR_COMMON_GRPC_GRPC_OPTIONS_H_

#include <climits>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/http2/tls_context.h"
#include "services/common/net/connection_limit.h"
#include "services/common/security/access_control.h"

namespace fulmar::common {

// What a listener takes. kBoth tells the two apart by the first byte of a connection; kMutual takes TLS of clients with a certificate.
enum class TlsMode { kBoth, kTlsOnly, kMutual, kPlaintextOnly };

struct GrpcServerOptions {
  std::string listen = "127.0.0.1:8081";  // HOST:PORT; port 0 takes a free one
  TlsMode tls = TlsMode::kPlaintextOnly;
  TlsIdentity identity;                   // for all but kPlaintextOnly; with an authority for kMutual
  absl::Duration first_byte_timeout = absl::Seconds(5);  // a connection silent for so long is closed, and one whose TLS takes longer
  int max_connections = INT_MAX;          // of this port
  std::shared_ptr<ConnectionLimit> limit = nullptr;  // of all ports together; null: none
  int extra_connections = 0;              // beyond these limits, as Listener says; further ones are closed at once
  int loops = 1;                          // among which the connections are dealt
  int max_receive_message_bytes = 64 << 20;
  size_t max_held_bytes = SIZE_MAX;       // of memory for its clients, as Http2Server::Options says; one request has at most a quarter of it
  bool serves_processes = true;           // as in RpcDispatcher::Options
  std::function<std::optional<security::Need>(std::string_view path)> need_of = nullptr;  // the same
  int request_ticks = 120;                // seconds that a client may take for the one request of a call; its own deadline may be earlier
  security::AccessControl* access = nullptr;  // who knows the users; borrowed. Null: everybody may do everything
  HttpVersion http_version = HttpVersion::k2;  // of a Listener
  // Hears of each connection that is turned away before its first call, unless it was only silent. On the acceptor thread; must not wait.
  std::function<void(const absl::Status& why, const std::string& address)> on_refused = nullptr;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_GRPC_OPTIONS_H_
