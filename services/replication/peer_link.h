#ifndef FULMAR_REPLICATION_PEER_LINK_H_
#define FULMAR_REPLICATION_PEER_LINK_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/http2/http2_client.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/threads/executor.h"
#include "services/replication/replica_transport.h"

namespace fulmar::replication {

class PeerLink;

// One of the two streams to a peer, and what waits for it. Threads: the loop's, but for Reserve().
class PeerStream final : public common::Http2Call {
 public:
  PeerStream(PeerLink& link, int64_t max_waiting_bytes) : link_(link), max_waiting_bytes_(max_waiting_bytes) {}

  // Any thread: takes room for a message that Add() follows for. False: there is none.
  bool Reserve(int64_t bytes);
  void Add(log::ReplicaMessage message, int64_t bytes);
  // Begins to send what waits, on a call that was just started.
  void Begin();
  // How many messages waited, or had not left.
  uint64_t DropAll();

 private:
  struct Waiting {
    log::ReplicaMessage message;
    int64_t bytes = 0;
  };
  void SendWaiting();
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnData(std::string_view bytes) override;
  void OnBodySent() override;
  void OnEnd(const absl::Status& status) override;

  PeerLink& link_;
  const int64_t max_waiting_bytes_;
  std::atomic<int64_t> waiting_bytes_ = 0;  // those in HTTP/2's hands included
  std::deque<Waiting> waiting_;
  // Given to HTTP/2, which has not said yet that they have left.
  uint64_t given_messages_ = 0;
  int64_t given_bytes_ = 0;
  std::string code_, text_;  // of gRPC's status
};

// The way to one peer: a connection that is made anew whenever it is lost, with a stream for entries and one for what may overtake them.
// A long message holds up others of its stream only: HTTP/2 mixes the two frame by frame.
//
//   look up the name ─► connect ─► send ─► a stream ends, and the other with it; what waits is dropped ─► pause ─► look up …
//
// Borrows: the environment and the resolver, until Close(). Threads: the loop's, but for the constructor and Send().
class PeerLink final : public std::enable_shared_from_this<PeerLink> {
 public:
  // `resolver`: where looking up a name may take its time.
  PeerLink(const ReplicaTransport::Options& options, const ReplicaTransport::Env& env, common::Executor& resolver, Peer peer,
           std::shared_ptr<const common::TlsContext> tls);

  const Peer& peer() const { return peer_; }
  void Send(log::ReplicaMessage message);

  void LookUp();
  // For the next connection.
  void UseTls(std::shared_ptr<const common::TlsContext> tls) { tls_ = std::move(tls); }
  // For good. Also where the loop does not run.
  void Close();

 private:
  friend class PeerStream;
  void Connect(const std::string& host, const absl::StatusOr<std::vector<common::SocketAddress>>& addresses);
  void OnAccepted();
  void OnStreamEnd(const absl::Status& why);
  void Retry(const absl::Status& why);

  const ReplicaTransport::Options options_;
  const ReplicaTransport::Env env_;
  common::Executor& resolver_;
  const Peer peer_;
  common::Counter &messages_, &bytes_, &dropped_;
  common::Gauge& connected_;

  std::shared_ptr<const common::TlsContext> tls_;
  std::unique_ptr<common::Http2Client> client_;  // goes before the streams
  PeerStream entries_, others_;
  common::Executor::TimerId retry_timer_ = 0;
  absl::Duration pause_;
  absl::Duration grace_;  // of the last client
  bool accepted_ = false;  // the peer has taken a stream of this connection
  bool ending_ = false;    // Retry() comes
  bool closed_ = false;
};

}  // namespace fulmar::replication

#endif  // FULMAR_REPLICATION_PEER_LINK_H_
