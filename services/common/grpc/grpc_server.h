#ifndef FULMAR_COMMON_GRPC_GRPC_SERVER_H_
#define FULMAR_COMMON_GRPC_GRPC_SERVER_H_

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/grpc/grpc_options.h"
#include "services/common/grpc/health_handler.h"
#include "services/common/grpc/listener.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/http2/http2_server.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/threads/event_loops.h"

namespace fulmar::common {

// A gRPC server on one port: plaintext and TLS side by side, health (grpc.health.v1), reflection, and loops that read, serve and answer
// the calls. A new connection goes to the loop that has the fewest, and stays there.
// Owns:    listener, server, the threads "data-plane". Borrows: services and metrics; they outlive it.
// Threads: everything from the thread that made it, except SetServing() from any.
class GrpcServer {
 public:
  // Other servers and operators use the first port. Each further one needs only so many extra connections, to tell clients why it refuses them.
  static constexpr int kExtrasOfFurtherPort = 4;

  // Binds the port, so that its number is known and a conflict is found first; nothing is accepted yet. Errors as Listener::Bind;
  // InvalidArgument for TLS without a certificate.
  static absl::StatusOr<std::unique_ptr<GrpcServer>> Create(GrpcServerOptions options, Metrics& metrics);
  ~GrpcServer();  // Shutdown(0)
  GrpcServer(const GrpcServer&) = delete;
  GrpcServer& operator=(const GrpcServer&) = delete;

  // Before Start(): its methods run on the loops, as RpcService says. Several may serve methods of one name's service. Without effect for a service of
  // Fulmar's own processes, if the options say that they are not served.
  void AddService(const RpcService& service);
  // The services that are added from now on belong to this addressee, as RpcDispatcher::Add() says.
  void AddServicesFor(std::string addressee) { addressee_ = std::move(addressee); }
  // Before Start(): connections of RocketMQ's classic clients go to `take`, as Listener says. Without it the server speaks HTTP/2 only.
  void TakeClassic(Listener::OnConnection take) { take_classic_ = std::move(take); }
  // Where it listens, with the ports that it has got.
  std::vector<HostPort> Addresses() const;
  // As AlsoListenOn(), but see Listener::Borrow().
  absl::Status BorrowPort(const std::string& address);
  // Before Start(): everything is served on this address, too. Errors as Listener::Bind().
  absl::Status AlsoListenOn(const std::string& address);
  // Before Start(): a port for HTTP/1.1 with the TLS settings and certificates of this server. The server owns it, and the caller starts
  // and stops it. Errors as Listener::Bind().
  absl::StatusOr<Listener*> ListenForHttp1(const std::string& address, int max_connections = INT_MAX);
  // Health says NOT_SERVING for everything until told otherwise.
  absl::Status Start();
  // "" is the server as a whole. Services without a word of their own are unknown to health.
  void SetServing(std::string_view service, bool serving);
  // For all added services and the server as a whole.
  void SetAllServing(bool serving);

  // Where all calls are taken and answered. Their threads run from Start() to Shutdown().
  const EventLoops& loops() const { return loops_; }
  // The first of them. dispatcher() and connections() are that one's.
  EventLoop& data_plane() { return loops_.first(); }
  // For the calls that this process makes itself: they end with Shutdown().
  RpcClients& clients() { return clients_; }
  RpcDispatcher& dispatcher() { return parts_.first().dispatcher; }
  RpcDispatcher& dispatcher_of(const EventLoop& loop) { return parts_.of(loop).dispatcher; }
  int port() const { return listener_->port(); }
  // Connections, open streams, requests and answers, for metrics. Any thread.
  const Http2Server& connections() const { return parts_.first().connections; }
  Http2Server& connections() { return parts_.first().connections; }
  Http2Server& connections_of(const EventLoop& loop) { return parts_.of(loop).connections; }

  // A new certificate, for connections from now on. As Listener::UseIdentity().
  absl::Status UseIdentity(const TlsIdentity& identity);

  // Asks all clients to go elsewhere: one after the other, for at most two seconds, so that they do not all connect anew in the same instant. Their
  // calls go on, and new connections are taken until Shutdown(). Waits.
  void Drain();
  // Refuses new connections from now on. Twice is fine.
  void StopListening();

  // Takes no new connections and calls, gives those under way `grace`, then cancels them, and the calls of the clients, and waits for their
  // answers: whoever owes one must be able to give it until this returns. Twice is fine. Not on one of its loops.
  void Shutdown(absl::Duration grace);

 private:
  // What each loop has of its own.
  struct Part {
    Part(EventLoop& loop, const GrpcServerOptions& options, std::shared_ptr<RpcDispatcher::Shared> shared, Gauge& its_open);
    RpcDispatcher dispatcher;
    Http2Server connections;
    Gauge& open;  // connections, from the moment at which they are dealt
  };

  GrpcServer(GrpcServerOptions options, Metrics& metrics, std::unique_ptr<Listener> listener);
  PerLoop<Part> MakeParts();
  GrpcServerOptions OptionsOfFurtherPort(const std::string& address) const;
  void AddToEachLoop(const RpcService& service);
  void Deal(std::unique_ptr<Socket> socket, std::shared_ptr<void> counted);
  void WaitForCalls(absl::Duration patience);

  const GrpcServerOptions options_;
  Metrics& metrics_;
  const std::unique_ptr<Listener> listener_;
  std::vector<std::unique_ptr<Listener>> more_listeners_;
  std::vector<std::unique_ptr<Listener>> http1_listeners_;
  Listener::OnConnection take_classic_;
  std::string addressee_;
  std::vector<std::string> names_;   // of the services added here
  std::vector<std::string> listed_;  // the same and our own, for reflection
  std::unique_ptr<RpcService> reflection_v1_, reflection_v1alpha_;
  HealthHandler health_;
  RpcClients clients_{options_.access};
  EventLoops loops_{"data-plane", options_.loops};
  PerLoop<Part> parts_;
  bool started_ = false;
  bool stopped_ = false;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_GRPC_SERVER_H_
