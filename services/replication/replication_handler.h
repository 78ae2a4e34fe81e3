#ifndef FULMAR_REPLICATION_REPLICATION_HANDLER_H_
#define FULMAR_REPLICATION_REPLICATION_HANDLER_H_

#include <cstdint>
#include <functional>
#include <string>

#include "services/common/grpc/open_calls.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/monitoring/metrics.h"
#include "services/log/api/log_transport.h"

namespace fulmar::replication {

// Takes the messages of other replicas (fulmar.replication.v1.Replication) for the one replica of this process. Callers need the right `service`.
//
//   ReplicationHandler handler("shard-0", 2, metrics, [&](log::ReplicaMessage message) {
//     shard.Post([&log, message = std::move(message)]() mutable { log->Step(std::move(message)); });
//   });
//   server.AddService(handler);
//
// A stream ends with FAILED_PRECONDITION, which names both, when it brings a message for another shard or replica, or of another log, and with INVALID_ARGUMENT when
// it brings what is none.
// Borrows: the metrics. Threads: the server's loop; Stop() any. Outlives the server's Shutdown().
class ReplicationHandler final : public common::RpcService {
 public:
  // Runs on the server's loop and must not wait. Not called any more once the server has shut down.
  using Deliver = std::function<void(log::ReplicaMessage message)>;

  // `id`: of the replica here. `log`: as in ReplicaTransport::Options.
  ReplicationHandler(std::string shard, uint64_t id, common::Metrics& metrics, Deliver deliver, std::function<uint64_t()> log = nullptr);

  // Says the format version of the log here, on the server's loop. Programs that do not know it, or kOldestRunningFormat, are refused. Before the server serves.
  void AskFormatBy(std::function<uint32_t()> format_version) { format_version_ = std::move(format_version); }

  // Ends the streams, which would keep the server from shutting down, and takes no further ones. To be called when the log has stopped, which
  // needs the answers of the others until then.
  void Stop() { open_.CancelAll(); }

 private:
  friend class ReplicaStream;
  void Carry(common::ServerCall* call);

  const std::string shard_;
  const uint64_t id_;
  const Deliver deliver_;
  const std::function<uint64_t()> log_;
  std::function<uint32_t()> format_version_ = [] { return uint32_t{0}; };
  common::Counter &messages_, &bytes_;
  common::OpenCalls open_;
};

}  // namespace fulmar::replication

#endif  // FULMAR_REPLICATION_REPLICATION_HANDLER_H_
