#ifndef FULMAR_COMMON_GRPC_LISTENER_H_
#define FULMAR_COMMON_GRPC_LISTENER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/grpc/grpc_options.h"
#include "services/common/http2/socket.h"
#include "services/common/http2/tls_context.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/net/acceptor.h"
#include "services/common/net/host_port.h"
#include "services/common/system/fd.h"

namespace fulmar::common {

// Accepts TCP connections on one address, tells TLS from plaintext by the first byte, and agrees on the keys of TLS. The first byte that a client sends
// then says which protocol it speaks: the frames of RocketMQ's classic clients begin with 0, HTTP/2 with 'P'.
// Its one thread ("acceptor") never waits for any single connection: they are all watched with epoll.
//
//   accept ─► watched ──first byte 0x16──► TLS handshake ──► first byte 0 ─► on_classic()
//                │    ──any other byte─────────────────────►  any other ───► on_connection()
//                └─ nothing for first_byte_timeout, or not allowed ─► closed
//
// Beyond the limits of connections, and without file descriptors, it still takes a few *extra* ones, whose sockets have a refusal(). Whoever gets
// such a socket serves other servers, health checks and operators on it, and tells clients why they are refused. The classic protocol has no way
// to say that, so those connections are closed. When all extra places are taken, the oldest connection that has not been handed over makes room.
//
// Owns:    the listening socket, the thread, connections that have not been handed over. Borrows: the metrics.
class Listener {
 public:
  // Takes over a connection that is ready to speak. It counts as open until `counted` is destroyed, which any thread may do at any time, before the
  // metrics go. On the acceptor thread; must not wait.
  using OnConnection = std::function<void(std::unique_ptr<Socket> socket, std::shared_ptr<void> counted)>;

  // Binds at once; nothing is accepted before Start(). Errors: InvalidArgument (not HOST:PORT, unknown host), Unavailable (in use, not
  // allowed, with the reason).
  static absl::StatusOr<std::unique_ptr<Listener>> Bind(const GrpcServerOptions& options, Metrics& metrics);
  ~Listener();  // Stop()
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // Before Start(): nobody has asked for this port. It goes to a server that is told to listen there (OfferPort), and until then only classic
  // clients are served, so that those who look for that server do not take this one for it.
  void Borrow();
  // Without `on_classic`, all connections are for HTTP/2.
  void Start(OnConnection on_connection, OnConnection on_classic = nullptr);
  // For connections from now on. Errors as TlsContext::Create(); then everything stays as it is. Any thread, if the listener takes TLS.
  absl::Status UseIdentity(const TlsIdentity& identity);
  // Nothing more is accepted or handed over. Twice is fine.
  void Stop();

  int port() const { return port_; }
  HostPort address() const { return {ParseHostPort(options_.listen)->host, port_}; }

 private:
  struct Connection {
    std::shared_ptr<void> counted;   // first, so that it ends after the descriptor
    Fd fd;                           // until its first byte has come
    std::unique_ptr<Socket> socket;  // then, while TLS is being agreed on
    absl::Status refusal;            // not OK: it is an extra one
    absl::Duration due;              // for its next step
    bool is_agreed = false;          // on the keys of TLS, or it has none
  };
  struct Counters;

  Listener(const GrpcServerOptions& options, Metrics& metrics, std::unique_ptr<TlsContext> tls, Fd socket, Fd epoll, Fd stop, int port);
  void Run();
  void AcceptAll();
  void GiveBack();
  void Take(Acceptor::Accepted accepted);
  // Counts a connection against the limits. An error says which one is reached.
  absl::Status Enter();
  bool MakeRoomForExtra();
  void Cut(const absl::Status& why, int fd) const;
  void OnReady(uint64_t id);
  SslPtr AcceptTls();
  void OnFirstByte(uint64_t id, Connection& connection);
  void ShakeHands(uint64_t id, Connection& connection);
  void AskProtocol(uint64_t id, Connection& connection);
  void WatchOnce(uint64_t id, const Connection& connection);
  void Refuse(uint64_t id, Counter& counter, const char* reason);
  void HandOver(uint64_t id, const OnConnection& taker);
  void CloseLate();
  int EpollTimeoutMs() const;

  const GrpcServerOptions options_;
  absl::Mutex tls_mutex_;
  std::unique_ptr<TlsContext> tls_ ABSL_GUARDED_BY(tls_mutex_);  // null: plaintext only
  const Fd socket_, epoll_, stop_;
  const int port_;
  bool is_borrowed_ = false;
  Fd offer_;  // of a borrowed port
  const std::shared_ptr<Counters> counters_;
  OnConnection on_connection_, on_classic_;

  // Of the thread only. Ids, not descriptors, name connections: numbers of descriptors are used again at once.
  absl::flat_hash_map<uint64_t, Connection> connections_;
  std::deque<std::pair<absl::Duration, uint64_t>> due_;  // when a connection is to be looked at; in order
  std::deque<uint64_t> extras_;  // oldest first; some have left connections_
  Acceptor acceptor_;
  uint64_t last_id_ = 3;         // 1 to 3 are the listening socket, the stop event and the offer
  absl::Duration accept_again_ = absl::ZeroDuration();

  std::thread thread_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_LISTENER_H_
