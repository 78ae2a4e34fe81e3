#ifndef FULMAR_FULMAR_PROCESS_H_
#define FULMAR_FULMAR_PROCESS_H_

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/status.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/grpc/tls_certificate.h"
#include "services/common/monitoring/process_metrics.h"
#include "services/common/security/access_control.h"
#include "services/common/security/file_watch.h"
#include "services/common/threads/pool_executor.h"
#include "services/common/threads/thread_executor.h"
#include "services/fulmar/config/config.h"
#include "services/fulmar/config/exposure.h"
#include "services/fulmar/config/replicas.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/backup_notes.h"
#include "services/fulmar/process/channels.h"
#include "services/fulmar/process/replica_link.h"
#include "services/fulmar/process/roles.h"
#include "services/http1/metrics_server.h"
#include "services/index/ports.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar {

// The part that every role has: port, health, metrics page, the thread for slow periodic things, signals.
class Process {
 public:
  Process(Role role, Config& config)
      : role_(role),
        config_(config),
        options_(config.options()),
        control_("control"),
        process_metrics_(common::AddProcessMetrics(machine_.metrics)) {
    if (has_peers()) {
      for (const Role service : {Role::kRegistry, Role::kBroker, Role::kOffset}) health_.emplace(service, Starting());
    } else {
      health_.emplace(is_alone() ? Role::kBroker : role_, Starting());
    }
    ShowLastBackups(machine_, role_, DataDirs(options_.server.data), process_metrics_);
  }
  ~Process() { StopFetching(); }

  Role role() const { return role_; }
  // A standalone server either has peers, and then runs the three services of a cluster, or it is alone.
  bool has_peers() const { return role_ == Role::kStandalone && !options_.server.peers.empty(); }
  bool is_alone() const { return role_ == Role::kStandalone && !has_peers(); }
  Machine& machine() { return machine_; }
  const ProcessOptions& options() const { return options_; }
  common::ThreadExecutor& control() { return control_; }
  common::GrpcServer& server() { return *server_; }
  v2edge::RpcMetrics& rpc_metrics() { return rpc_metrics_; }
  // With peers, every call has come through a gateway that has counted it already.
  v2edge::RpcMetrics& rpc_metrics_of_shard() { return has_peers() ? unshown_rpc_metrics_ : rpc_metrics_; }
  v2edge::Refusals& refusals() { return refusals_; }
  const v2edge::Refusals& refusals() const { return refusals_; }
  const std::string& advertised() const { return advertised_; }
  security::AccessControl& access() { return access_; }
  const security::AccessControl& access() const { return access_; }
  // Empty: not known. Any thread.
  std::string zone() const {
    absl::MutexLock lock(&mutex_);
    return zone_;
  }
  // To a service of the cluster. After Bind().
  std::shared_ptr<grpc::Channel> ChannelTo(Role service, const std::string& endpoint,
                                           Connection connection = Connection::kShared) const {
    return MakeChannel(endpoint, AddresseeOf(service), credentials_, connection);
  }
  // For connections to them over our own transport, with the certificate that is in force. Null: plaintext. Any thread.
  std::shared_ptr<const common::TlsContext> own_tls() const {
    absl::MutexLock lock(&mutex_);
    return own_tls_;
  }
  // When the certificate in force expires. It is the infinite future unless the operator has given one. Any thread.
  absl::Time certificate_expiry() const {
    absl::MutexLock lock(&mutex_);
    return certificate_expiry_;
  }
  // To the other replicas of a log of this process. After Bind(). `section` has their options.
  template <class Options>
  absl::StatusOr<std::unique_ptr<ReplicaLink>> LinkReplicas(const char* section, const std::string& log_name,
                                                            const Options& section_options) {
    FULMAR_ASSIGN_OR_RETURN(ReplicaSet replicas, ReplicasOf(section, section_options, advertised_));
    auto link = std::make_unique<ReplicaLink>(log_name, std::move(replicas),
                                              ReplicaLink::Env{*server_, machine_.random, machine_.metrics, &access_},
                                              own_tls());
    links_.push_back(link.get());
    return link;
  }

  // Binds the port and finds out what others may call us.
  absl::Status Bind();

  // Begins to serve; health says NOT_SERVING until all its services are healthy.
  absl::Status Serve();

  // The process is healthy if all services are that it runs or depends on. Its readiness follows only those that it
  // runs.
  void SetHealth(Role service, const absl::Status& health);
  // What is wrong and keeps nothing from serving; "": nothing. Any thread.
  void SetNote(std::string note) {
    absl::MutexLock lock(&mutex_);
    note_ = std::move(note);
  }

  // The health service "ready": whether clients should be sent here, where others could take them.
  void SetReady(bool ready) { server_->SetServing("ready", (is_ready_ = ready && !leaving_) && !is_cut_off_); }
  // A peer is not ready while its network is worse than the leader's, because its gateway could not pass calls on.
  void SetCutOff(bool is_cut_off) {
    if (is_cut_off_.exchange(is_cut_off) != is_cut_off) server_->SetServing("ready", is_ready_ && !is_cut_off);
  }
  // How far the machine's clock is ahead of the other replicas'. Zero while they agree.
  absl::Duration clock_error() const { return machine_.clock.Error(); }

  absl::Status health() const;
  // OK for a service of which nothing was said.
  absl::Status health_of(Role service) const;

  // ShardTier::problem(), or null. It is asked for each answer, so that the status is as recent as the metrics. A
  // problem never makes the process unhealthy, because a restart would not help. Any thread.
  void ReadStorageProblemFrom(std::function<std::string()> problem) {
    absl::MutexLock lock(&mutex_);
    storage_problem_ = std::move(problem);
  }
  struct Warning {
    Reason reason = Reason::kNone;
    std::string detail;
    std::string issuer = {};
  };
  // That problem, the issuers of tokens that are away, why a changed certificate or file of users is not in force, and
  // a lack of file descriptors or of room for connections. Any thread.
  std::vector<Warning> Warnings() const;
  // One line for each.
  static std::string TextOf(const std::vector<Warning>& warnings);

  // Ends the process in good order, as SIGTERM would, but with an error. Any thread.
  void End(absl::Status why);
  // Ends it likewise, after which RunWithRestarts() starts it again. Any thread.
  void Restart();
  // Whether it has ended for that reason.
  bool restarts() const { return restarts_; }
  // Whoever opens a port writes its address here before Serve() ends, so that port 0 stays the same after Restart().
  ProcessOptions& options_for_restart() { return config_.options(); }
  // The same as End() for an administrator who names this process by its address; `drained` just before the end.
  void Drain(const std::string& node, index::DoneStatus drained);
  // Why it ended by itself; OK: it was told to.
  absl::Status end() const {
    absl::MutexLock lock(&mutex_);
    return end_;
  }

  // Until SIGTERM or SIGINT, and server.shutdown_delay longer. SIGHUP reads the configuration again.
  void WaitForEnd();

  // Asks the clients to go elsewhere, one after the other.
  void StopServing();
  // Takes nothing new; calls under way get the grace.
  void Shutdown();

 private:
  static absl::Status Starting() { return absl::UnavailableError("starting"); }
  // For /readyz.
  absl::Status CheckTakesClients() const;
  absl::Status HealthLocked() const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  // Fits the settings to the memory and the file descriptors that the process may use.
  absl::Status FitToLimits(common::GrpcServerOptions& server);
  void ShowClientMemory();
  void WaitBeforeStop() const;
  static std::string Lines(const std::string& first, const std::string& second) {
    return first + (first.empty() || second.empty() ? "" : "\n") + second;
  }
  // The lines of /healthz after the first.
  std::string Note() const {
    const std::string warnings = TextOf(Warnings());
    absl::MutexLock lock(&mutex_);
    return Lines(warnings, note_);
  }
  absl::Status SetUpTls(common::GrpcServerOptions& server);

  // Takes the ACL, and what changes of it and of the certificate.
  absl::Status WatchFiles(common::TlsMode tls);
  // A certificate, key and authority out of changed files, for everybody whom this process calls or who calls it. An
  // error keeps the last ones.
  absl::Status TakeIdentity(const common::TlsIdentity& identity);
  // Those by which other processes call this one.
  std::vector<std::string> OwnHosts() const;
  absl::Status TakeAcl(const std::string& text);
  // The threads that wait for issuers of tokens and for Kubernetes. A process that can need them calls this at its
  // start, because it may get no threads later.
  common::Executor& Fetchers();
  void StopFetching();
  void FindZone();
  void SetZone(const std::string& zone);
  // Says until when the certificate is good, on the metrics page, and in the log if it is not.
  void ShowExpiry();

  const Role role_;
  Config& config_;
  const ProcessOptions& options_;
  Machine machine_;
  v2edge::Refusals refusals_{machine_.metrics, machine_.clock};
  v2edge::RpcMetrics rpc_metrics_{machine_.metrics, &refusals_};
  common::Metrics unshown_metrics_;
  v2edge::RpcMetrics unshown_rpc_metrics_{unshown_metrics_, &refusals_};
  security::AccessControl access_{machine_.clock, machine_.metrics, AccessOptionsOf(options_)};
  security::FileWatch files_{machine_.files, control_, machine_.metrics};  // goes after the thread that it is used on
  common::ThreadExecutor control_;
  std::vector<common::Metrics::Callback> process_metrics_;
  std::atomic<bool> leaving_ = false;  // told to end
  std::atomic<bool> is_asked_to_restart_ = false;
  bool restarts_ = false;
  std::atomic<bool> is_ready_ = false, is_cut_off_ = false;
  std::string listening_, advertised_, tls_text_;
  common::TlsIdentity identity_;                         // the one in force
  std::unique_ptr<common::IdentityFiles> own_identity_;  // what others are shown; null: they are called in plaintext
  std::shared_ptr<grpc::ChannelCredentials> credentials_;
  std::vector<ReplicaLink*> links_;  // to the other replicas of each log that can have them
  mutable absl::Mutex mutex_;
  std::shared_ptr<const common::TlsContext> own_tls_ ABSL_GUARDED_BY(mutex_);
  absl::Time certificate_expiry_ ABSL_GUARDED_BY(mutex_) = absl::InfiniteFuture();
  absl::Duration well_until_ ABSL_GUARDED_BY(mutex_) =
      -absl::InfiniteDuration();  // when its health was last good; steady
  bool told_health_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<Role, absl::Status> health_ ABSL_GUARDED_BY(mutex_);
  absl::Status end_ ABSL_GUARDED_BY(mutex_);
  std::function<std::string()> storage_problem_ ABSL_GUARDED_BY(mutex_);
  std::string note_ ABSL_GUARDED_BY(mutex_);
  std::string zone_ ABSL_GUARDED_BY(mutex_);
  std::atomic<bool> stops_fetching_ = false;
  std::unique_ptr<common::PoolExecutor> fetchers_ ABSL_GUARDED_BY(mutex_);
  std::vector<index::DoneStatus> when_drained_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<common::ConnectionLimit> connection_limit_;
  std::unique_ptr<common::GrpcServer> server_;
  std::vector<common::Metrics::Callback> client_memory_;  // of the server
  std::unique_ptr<http1::MetricsServer> metrics_server_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PROCESS_H_
