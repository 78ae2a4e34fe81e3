#ifndef FULMAR_COMMON_HTTP2_SOCKET_H_
#define FULMAR_COMMON_HTTP2_SOCKET_H_

#include <sys/socket.h>
#include <sys/types.h>

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/common/http2/out_queue.h"
#include "services/common/http2/tls_context.h"
#include "services/common/net/host_port.h"
#include "services/common/system/fd.h"

namespace fulmar::common {

// The address of the other end, without a port.
std::string PeerOf(int fd);

struct SocketAddress {
  sockaddr_storage bytes;
  socklen_t size;
};
bool operator==(const SocketAddress& left, const SocketAddress& right);
// Whether a server on this machine could listen there. The port does not matter.
bool IsOfThisMachine(SocketAddress address);
// The addresses of a server, to be tried in this order; at least one. Asks the system, which may take seconds: not for a thread that must not
// wait. Unavailable if there are none.
absl::StatusOr<std::vector<SocketAddress>> Resolve(const HostPort& server);
// Begins a TCP connection, which is ready for writing when it is made or has failed: SO_ERROR says which. Not valid: errno says why.
Fd BeginToConnect(const SocketAddress& address);

// A TCP connection that never waits, plaintext or TLS. One thread at a time.
class Socket {
 public:
  enum class Handshake { kDone, kGoesOn, kFailed };

  // `ssl` null: plaintext.
  Socket(Fd fd, SslPtr ssl);
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  int fd() const { return fd_.get(); }
  bool is_tls() const { return ssl_ != nullptr; }
  // The other end has shown a certificate of the authority that this one trusts. After the handshake.
  bool is_certified() const;

  // Why the server has no room for a client on this connection, which it has accepted as an extra one; OK: it has room.
  const absl::Status& refusal() const { return refusal_; }
  void set_refusal(absl::Status why) { refusal_ = std::move(why); }

  // TLS only, before anything else: once when it begins and whenever the socket is ready for what it waits for.
  Handshake ShakeHands();
  // Right after one that has failed: why, as far as that is known here.
  std::string HandshakeProblem() const;

  // The first byte that came, which stays where it is; kNothingYet, or kEnded: the connection.
  static constexpr int kNothingYet = -1, kEnded = -2;
  int PeekByte();
  // TLS only, after the handshake: the client has asked for HTTP/2 there.
  bool AgreedOnHttp2() const;

  // How many bytes came; 0: none at the moment; below 0: the connection has ended.
  ssize_t Read(char* out, size_t size);
  // The same into several pieces of memory, one after the other. Not with TLS.
  ssize_t Read(std::span<iovec> pieces);
  // More may be there although the socket has nothing.
  bool HasMore() const;

  // Sends what the system takes of the queue. False: the connection has ended.
  bool Write(OutQueue& queue);
  // Bytes that have left the queue but not this process.
  bool HasUnsent() const { return !encrypted_.empty(); }

  // Says that nothing more will come from here; what the other side sends can still be read.
  void EndWriting();
  void Close() { fd_.Close(); }

 private:
  friend struct SocketBio;
  bool Encrypt(OutQueue& queue);
  bool SendEncrypted();

  Fd fd_;
  std::string encrypted_;  // on its way out
  SslPtr ssl_;
  absl::Status refusal_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_SOCKET_H_
