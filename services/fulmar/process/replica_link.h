#ifndef FULMAR_FULMAR_REPLICA_LINK_H_
#define FULMAR_FULMAR_REPLICA_LINK_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/http2/tls_context.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/security/access_control.h"
#include "services/common/system/random.h"
#include "services/fulmar/config/replicas.h"
#include "services/fulmar/process/roles.h"
#include "services/members/directory.h"
#include "services/replication/replica_transport.h"
#include "services/replication/replication_handler.h"

namespace fulmar {

// Both directions between the log of this process and its other replicas.
//
//   ReplicaLink link(...);  node = Open(..., link.replicas());  link.DeliverTo(...);  serve … stop the node;  link.Stop();  shut down the server
//
// Borrows: everything given. Outlives the log and the server's Shutdown(). Threads: those of the process's start and end.
class ReplicaLink {
 public:
  struct Env {
    common::GrpcServer& server;
    common::Random& random;
    common::Metrics& metrics;
    security::AccessControl* access = nullptr;
  };
  ReplicaLink(std::string log_name, ReplicaSet replicas, Env env, std::shared_ptr<const common::TlsContext> tls);

  const ReplicaSet& replicas() const { return replicas_; }
  const std::string& log_name() const { return log_name_; }
  // The service that keeps this log.
  Role service() const { return log_name_ == members::kOffsetLog ? Role::kOffset : Role::kBroker; }
  // All that are known, this one too, where they are now. Any thread.
  std::vector<Replica> known() const;
  // Before the server begins to serve. `log` runs on the server's loop.
  // `format_version` says that of the log: replicas whose program does not know it are refused.
  void DeliverTo(std::function<void(log::ReplicaMessage)> log, std::function<uint32_t()> format_version);
  // What tells this log from others of the same name: messages of those are refused. 0: nothing does. Any thread.
  void KnowLog(uint64_t log) { log_ = log; }
  uint64_t known_log() const { return log_; }
  // For a log that can say its format version only on its own thread. Any thread.
  void KnowFormat(uint32_t version) {
    if (version != 0) format_version_ = version;
  }
  uint32_t known_format() const { return format_version_; }
  // Whether the data folder tells of a backup of this log. Any thread.
  void KnowBackup(bool exists) { is_backed_up_ = exists; }
  bool is_backed_up() const { return is_backed_up_; }
  // Where the replicas are now, by id. Any thread.
  void SetAddresses(const std::map<uint64_t, std::string>& addresses);
  void UseTls(std::shared_ptr<const common::TlsContext> tls) { transport_.UseTls(std::move(tls)); }
  // After the log has stopped, before the server is shut down.
  void Stop();

 private:
  const std::string log_name_;
  ReplicaSet replicas_;
  const Env env_;
  std::atomic<uint64_t> log_ = 0;
  std::atomic<uint32_t> format_version_ = 0;
  std::atomic<bool> is_backed_up_ = true;  // until somebody has looked
  mutable absl::Mutex mutex_;
  std::map<uint64_t, std::string> addresses_ ABSL_GUARDED_BY(mutex_);
  replication::ReplicaTransport transport_;
  std::optional<replication::ReplicationHandler> handler_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_REPLICA_LINK_H_
