#ifndef FULMAR_COMMON_HTTP2_TLS_CONTEXT_H_
#define FULMAR_COMMON_HTTP2_TLS_CONTEXT_H_

#include <openssl/types.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace fulmar::common {

// PEM texts, not file names. See grpc/tls_certificate.h.
struct TlsIdentity {
  std::string certificate_chain;
  std::string private_key;
  std::string authority = {};  // certificates that those of others must come from; empty: no client is asked for one, and no server believed
};

struct FreeSsl {
  void operator()(SSL* ssl) const;
};
using SslPtr = std::unique_ptr<SSL, FreeSsl>;

// What a server agrees on by ALPN.
enum class HttpVersion { k1, k2 };

// What the TLS connections of a process have in common: who it is, TLS 1.2 at least, HTTP/2 by ALPN. A client need not show a certificate, but one of
// another authority ends the handshake. A server must show one of the authority, for the name that it is called by. Threads: any.
class TlsContext {
 public:
  // Errors: InvalidArgument, with what OpenSSL says of the identity.
  static absl::StatusOr<std::unique_ptr<TlsContext>> Create(const TlsIdentity& identity, HttpVersion version = HttpVersion::k2);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  // The server's side of a connection, not yet connected to anything.
  SslPtr Accept() const;
  // The client's. `host`: the name or address that the server's certificate must have; not empty.
  SslPtr Connect(const std::string& host) const;

 private:
  explicit TlsContext(SSL_CTX* context) : context_(context) {}
  SSL_CTX* const context_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_TLS_CONTEXT_H_
