#include "services/fulmar/process/process.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <utility>

#include "absl/strings/str_cat.h"
#include "fulmar/version.h"
#include "services/admin/problem_kinds.h"
#include "services/common/base/status_fields.h"
#include "services/common/grpc/addressee.h"
#include "services/common/monitoring/log.h"
#include "services/common/monitoring/step_metrics.h"
#include "services/common/net/host_port.h"
#include "services/common/security/https_get.h"
#include "services/common/security/issuer_keys.h"
#include "services/common/system/cpu_limit.h"
#include "services/common/system/descriptors.h"
#include "services/fulmar/config/budgets.h"
#include "services/fulmar/config/client_memory.h"
#include "services/fulmar/process/rpc_rights.h"
#include "services/fulmar/process/zone.h"

namespace fulmar {
namespace {

std::string RevisionText() { return absl::StrCat(Version(), " (", Revision(), ")"); }

int UsefulLoops(Role role) {
  constexpr int kMostOfRegistry = 16;
  // The shard needs a core of its own, and the log and the index share one. Three loops keep the shard's core busy.
  constexpr int kMostBesideShard = 3;
  if (role == Role::kOffset) return 1;
  const int cores = common::CpuLimit();
  return role == Role::kRegistry ? std::min(cores, kMostOfRegistry) : std::clamp(cores / 2, 1, kMostBesideShard);
}

}  // namespace

const char* NameOf(Role role) {
  switch (role) {
    case Role::kStandalone:
      return "standalone";
    case Role::kRegistry:
      return "registry";
    case Role::kBroker:
      return "broker";
    case Role::kOffset:
      return "offset";
  }
  return "";
}

const char* AddresseeOf(Role service) {
  if (service == Role::kBroker) return common::kToBroker;
  return service == Role::kOffset ? common::kToOffset : common::kToRegistry;
}

absl::Status Process::Bind() {
  common::GrpcServerOptions server;
  server.listen = options_.server.listen;
  server.loops = options_.server.loops > 0 ? options_.server.loops : UsefulLoops(role_);
  FULMAR_RETURN_IF_ERROR(FitToLimits(server));
  server.access = &access_;
  server.need_of = NeedOf;
  server.serves_processes = !is_alone() || options_.server.internal_services;
  server.on_refused = [this](const absl::Status& why, const std::string& address) { refusals_.CountCut(why, address); };
  FULMAR_RETURN_IF_ERROR(SetUpTls(server));
  const common::TlsMode tls = server.tls;
  if (!options_.server.tls_authority.empty()) {
    FULMAR_ASSIGN_OR_RETURN(own_identity_, common::IdentityFiles::Create(server.identity));
  }
  absl::StatusOr<std::unique_ptr<common::GrpcServer>> created =
      common::GrpcServer::Create(std::move(server), machine_.metrics);
  if (!created.ok())
    return Annotate(created.status(),
                    absl::StrCat("cannot listen on ", options_.server.listen, " (server.listen, --listen)"));
  server_ = *std::move(created);
  ShowClientMemory();
  for (auto& callback : common::AddStepMetrics(machine_.metrics)) process_metrics_.push_back(std::move(callback));
  process_metrics_.push_back(machine_.metrics.AddGaugeCallback(
      "fulmar_clock_ahead_seconds",
      "How far this machine's clock is ahead of the other replicas', or behind them. 0 within 5 s", {},
      [this] { return absl::ToDoubleSeconds(clock_error()); }));
  credentials_ = CredentialsOf(own_identity_.get());
  FULMAR_RETURN_IF_ERROR(WatchFiles(tls));
  FindZone();
  FULMAR_ASSIGN_OR_RETURN(common::HostPort listen, common::ParseHostPort(options_.server.listen));
  listen.port = server_->port();
  options_for_restart().server.listen = listening_ = common::FormatHostPort(listen);
  advertised_ = options_.server.advertise.empty() ? listening_ : options_.server.advertise;
  if (options_.server.advertise.empty() && (listen.host == "0.0.0.0" || listen.host == "::") && !is_alone()) {
    FULMAR_LOG(kWarn, "advertised_address_is_no_address",
               {{"advertised", advertised_},
                {"remedy", "set server.advertise (--advertise) to the address at which clients reach this process"}});
  }
  return absl::OkStatus();
}

absl::Status Process::FitToLimits(common::GrpcServerOptions& server) {
  const int threads = server.loops + (has_peers() ? 45 : 28);  // about so many are still to be started
  const KeptLogs logs = LogsOf(role_);
  const int64_t memory = common::MemoryLimitBytes(threads);
  FULMAR_ASSIGN_OR_RETURN(const std::string shrunk, FitIntoMemory(memory, logs, config_.options()));
  if (!shrunk.empty()) FULMAR_LOG(kInfo, "caches_reduced", {{"memory_limit_bytes", memory}, {"to", shrunk}});
  server.max_held_bytes = ClientMemoryBytes(options_.server);

  const int descriptors = common::DescriptorLimit(), wanted = options_.server.max_connections;
  FULMAR_ASSIGN_OR_RETURN(const DescriptorBudget budget, DivideDescriptors(descriptors, logs));
  server.extra_connections = budget.extra_connections;
  server.limit = connection_limit_ = std::make_shared<common::ConnectionLimit>(
      common::ConnectionLimit::Options{.max_connections = wanted, .kept_descriptors = budget.kept});
  if (connection_limit_->limit() < wanted) {
    FULMAR_LOG(kInfo, "connections_reduced",
               {{"file_descriptors", descriptors},
                {"to", connection_limit_->limit()},
                {"remedy", "for server.max_connections, raise the hard limit of file descriptors (ulimit -Hn)"}});
  }
  process_metrics_.push_back(machine_.metrics.AddGaugeCallback(
      "fulmar_grpc_max_connections",
      "Limit of fulmar_grpc_connections: server.max_connections, or what the limit of file descriptors leaves", {},
      [limit = connection_limit_] { return limit->limit(); }));
  return absl::OkStatus();
}

void Process::ShowClientMemory() {
  const common::Http2Server& connections = server_->connections();
  client_memory_.push_back(machine_.metrics.AddGaugeCallback(
      "fulmar_grpc_held_bytes",
      "Approximate memory for connections, open calls, unfinished requests, and answers that clients do not read", {},
      [&connections] { return static_cast<double>(connections.held_bytes()); }));
  client_memory_.push_back(machine_.metrics.AddGaugeCallback(
      "fulmar_grpc_held_limit_bytes", "Limit of fulmar_grpc_held_bytes (server.client_memory_bytes)", {},
      [&connections] { return static_cast<double>(connections.max_held_bytes()); }));
  client_memory_.push_back(machine_.metrics.AddCounterCallback(
      "fulmar_grpc_gave_way_total",
      "Times that a connection lost calls because the memory for clients was full and this connection held most of it",
      {}, [&connections] { return static_cast<double>(connections.gave_way()); }));
}

absl::Status Process::Serve() {
  // First: a server that has taken a call cannot end before its services have started.
  std::unique_ptr<http1::MetricsServer> metrics;
  if (!options_.server.metrics.empty()) {
    absl::StatusOr<std::unique_ptr<http1::MetricsServer>> started = http1::MetricsServer::Start(
        options_.server.metrics, machine_.metrics, [this] { return health(); }, [this] { return Note(); },
        [this] { return CheckTakesClients(); });
    if (!started.ok()) {
      // What the services have posted to the server's loop must run now, for they are destroyed before the server.
      server_->Shutdown(absl::ZeroDuration());
      return Annotate(started.status(), "metrics page (server.metrics, --metrics; empty: none)");
    }
    metrics = *std::move(started);
    FULMAR_ASSIGN_OR_RETURN(common::HostPort bound, common::ParseHostPort(options_.server.metrics));
    bound.port = metrics->port();
    options_for_restart().server.metrics = common::FormatHostPort(bound);
  }
  FULMAR_RETURN_IF_ERROR(server_->Start());
  metrics_server_ = std::move(metrics);
  server_->SetServing("live", true);  // whoever answers at all
  files_.Start();
  NoteParts(machine_.files, role_, options_.server.data);
  for (ReplicaLink* const link : links_) KeepBackupNotes(*this, *link);
  FULMAR_LOG(kInfo, "listening",
             {{"role", NameOf(role_)},
              {"address", listening_},
              {"advertised", advertised_},
              {"metrics_port", metrics_server_ ? metrics_server_->port() : 0},
              {"tls", tls_text_},
              {"data", options_.server.data},
              {"version", RevisionText()}});
  if (access_.is_open() && !access_.is_on()) {
    FULMAR_LOG(kWarn, "open_to_everybody",
               {{"address", listening_},
                {"remedy",
                 "with security.open, everybody who can reach this server may read, write and delete everything; "
                 "`fulmar secure` closes it"}});
  }
  return absl::OkStatus();
}

absl::Status Process::HealthLocked() const {
  absl::Status health;
  // The logs come first, because their problems cause those of a registry.
  for (const Role service : {Role::kBroker, Role::kOffset, Role::kRegistry}) {
    if (const auto known = health_.find(service); known != health_.end()) health.Update(known->second);
  }
  return health;
}

absl::Status Process::health() const {
  absl::MutexLock lock(&mutex_);
  return HealthLocked();
}

// All replicas are unhealthy during an election, and their clients should wait where they are.
absl::Status Process::CheckTakesClients() const {
  constexpr absl::Duration kLongestElection = absl::Seconds(4);
  if (!is_ready_) return absl::UnavailableError("it is starting or stopping");
  if (is_cut_off_)
    return absl::UnavailableError(certificate_expiry() <= machine_.clock.Now()
                                      ? "its certificate has expired"
                                      : "large messages get lost between it and most other servers");
  absl::MutexLock lock(&mutex_);
  return machine_.clock.Steady() < well_until_ + kLongestElection ? absl::OkStatus() : HealthLocked();
}

absl::Status Process::health_of(Role service) const {
  absl::MutexLock lock(&mutex_);
  const auto known = health_.find(service);
  return known == health_.end() ? absl::OkStatus() : known->second;
}

void Process::SetHealth(Role service, const absl::Status& of_service) {
  absl::Status health;
  {
    absl::MutexLock lock(&mutex_);
    const absl::Status before = HealthLocked();
    health_[service] = of_service;
    health = HealthLocked();
    if (told_health_ && before.ok()) well_until_ = machine_.clock.Steady();
    if (std::exchange(told_health_, true) && health.ok() == before.ok() && health.message() == before.message()) return;
  }
  server_->SetAllServing(health.ok());
  // A registry says by itself when it is ready.
  if (role_ != Role::kRegistry && !has_peers()) SetReady(health_of(is_alone() ? Role::kBroker : role_).ok());
  if (health.ok()) {
    FULMAR_LOG(kInfo, "serving", {{"role", NameOf(role_)}, {"address", listening_}});
  } else {
    FULMAR_LOG(kWarn, "not_serving", {{"role", NameOf(role_)}, {"why", health}});
  }
}

void Process::End(absl::Status why) {
  {
    absl::MutexLock lock(&mutex_);
    end_.Update(why);
  }
  kill(getpid(), SIGTERM);
}

// SIGTERM is not used, because an operator's could not be told from it.
void Process::Restart() {
  is_asked_to_restart_ = true;
  kill(getpid(), SIGHUP);
}

void Process::Drain(const std::string& node, index::DoneStatus drained) {
  if (node != advertised_)
    return std::move(drained)(
        absl::FailedPreconditionError(absl::StrCat("this is ", advertised_, ", not '", node, "': nothing was done")));
  FULMAR_LOG(kInfo, "drain_asked_for", {{"address", advertised_}});
  {
    absl::MutexLock lock(&mutex_);
    when_drained_.push_back(std::move(drained));
  }
  kill(getpid(), SIGTERM);
}

void Process::WaitForEnd() {
  sigset_t signals;
  sigemptyset(&signals);
  for (int signal : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, signal);
  for (;;) {
    int signal = 0;
    if (sigwait(&signals, &signal) != 0) continue;
    if (signal != SIGHUP) {
      FULMAR_LOG(kInfo, "stopping",
                 {{"signal", signal == SIGTERM ? "SIGTERM" : "SIGINT"}, {"delay", options_.server.shutdown_delay}});
      leaving_ = true;
      SetReady(false);
      if (end().ok()) WaitBeforeStop();  // A process that ends with an error must not go on serving.
      return;
    }
    if (is_asked_to_restart_) {
      leaving_ = restarts_ = true;
      return SetReady(false);
    }
    const absl::Status reloaded = config_.Reload();
    if (reloaded.ok()) {
      FULMAR_LOG(kInfo, "configuration_read_again", {{"file", config_.file()}});
    } else {
      FULMAR_LOG(kError, "configuration_kept", {{"file", config_.file()}, {"why", reloaded}});
    }
  }
}

void Process::WaitBeforeStop() const {
  sigset_t signals;
  sigemptyset(&signals);
  for (int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  const absl::Duration end = machine_.clock.Steady() + options_.server.shutdown_delay;
  for (absl::Duration left = options_.server.shutdown_delay; left > absl::ZeroDuration();
       left = end - machine_.clock.Steady()) {
    const timespec most = absl::ToTimespec(left);
    if (sigtimedwait(&signals, nullptr, &most) > 0) return;
  }
}

void Process::StopServing() {
  server_->SetAllServing(false);
  SetReady(false);
  server_->Drain();
}

void Process::Shutdown() {
  std::vector<index::DoneStatus> when_drained;
  {
    absl::MutexLock lock(&mutex_);
    when_drained.swap(when_drained_);
  }
  for (index::DoneStatus& drained : when_drained) std::move(drained)(absl::OkStatus());
  server_->Shutdown(options_.server.shutdown_grace);
  metrics_server_.reset();
  StopFetching();
  FULMAR_LOG(kInfo, "stopped", {{"role", NameOf(role_)}});
}

absl::Status Process::SetUpTls(common::GrpcServerOptions& server) {
  const ServerOptions& in = options_.server;
  const bool given = !in.tls_certificate.empty() || !in.tls_key.empty() || !in.tls_authority.empty();
  if (given && (in.tls_certificate.empty() || in.tls_key.empty())) {
    return absl::InvalidArgumentError(
        "server.tls.certificate and server.tls.key belong together, and server.tls.authority needs them: set both or "
        "none");
  }
  const std::string mode = in.tls_mode == "auto" ? "both" : in.tls_mode;
  tls_text_ = mode;
  if (mode == "off" && !in.tls_authority.empty())
    return absl::InvalidArgumentError(
        "with server.tls.authority, the other servers call this one over TLS, but server.tls.mode is off");
  if (mode == "off") return absl::OkStatus();
  server.tls = mode == "only"     ? common::TlsMode::kTlsOnly
               : mode == "mutual" ? common::TlsMode::kMutual
                                  : common::TlsMode::kBoth;
  absl::StatusOr<common::TlsIdentity> identity;
  if (given) {
    identity = common::LoadTlsIdentity(in.tls_certificate, in.tls_key, in.tls_authority);
  } else if (role_ != Role::kStandalone) {
    // It is not stored, because a registry has no data folder, and the other two may share one.
    identity = common::MakeIdentity(common::LocalNames());
  } else {
    const std::string dir = DataDirs(in.data).tls;
    FULMAR_RETURN_IF_ERROR(machine_.files.MakeDirs(dir));
    identity = common::SelfSignedIdentity(dir, common::LocalNames());
  }
  if (!given) tls_text_ += ", self-signed";
  if (!identity.ok()) return identity.status();
  server.identity = identity_ = *std::move(identity);
  if (!given) ShowExpiry();  // of a given one WatchFiles() tells
  return absl::OkStatus();
}

void Process::ShowExpiry() {
  const absl::Time expiry = common::CertificateExpiry(identity_);
  machine_.metrics
      .AddGauge("fulmar_security_certificate_expiry_timestamp_seconds",
                "When the certificate in use expires, in seconds since 1970")
      .Set(absl::ToDoubleSeconds(expiry - absl::UnixEpoch()));
  if (expiry > machine_.clock.Now()) return;
  FULMAR_LOG(kError, "certificate_expired",
             {{"file", options_.server.tls_certificate},
              {"since", absl::FormatTime(expiry, absl::UTCTimeZone())},
              {"remedy", "clients that check certificates refuse this server: put a new one into the file"}});
}

absl::Status Process::WatchFiles(common::TlsMode tls) {
  const ServerOptions& in = options_.server;
  if (tls != common::TlsMode::kPlaintextOnly && !in.tls_certificate.empty()) {
    std::vector<std::string> paths = {in.tls_certificate, in.tls_key};
    if (!in.tls_authority.empty()) paths.push_back(in.tls_authority);
    FULMAR_RETURN_IF_ERROR(
        files_.Add("certificate", std::move(paths), [this](const std::vector<std::string>& contents) {
          return TakeIdentity({.certificate_chain = contents[0],
                               .private_key = contents[1],
                               .authority = contents.size() > 2 ? contents[2] : ""});
        }));
  }
  const std::string& path = options_.security.acl;
  if (path.empty()) return absl::OkStatus();
  Fetchers();  // A later version of the file may name issuers.
  return files_.Add("acl", {path}, [this](const std::vector<std::string>& contents) { return TakeAcl(contents[0]); });
}

absl::Status Process::TakeAcl(const std::string& text) {
  const std::string& path = options_.security.acl;
  FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<const security::Acl> acl, security::Acl::Parse(text, path));
  if (!is_alone() && acl->service() == nullptr && !acl->is_open())
    return absl::InvalidArgumentError(absl::StrCat(
        path, ": no user has the right 'service', which the processes of a cluster need to call each other"));
  if (!is_alone() && !acl->issuers().empty() && options_.server.tls_authority.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, ": issuers need server.tls.authority, because registries pass the tokens of clients on to the shards"));
  }
  if (acl->is_open()) {
    FULMAR_LOG(kWarn, "open_to_everybody",
               {{"file", path},
                {"remedy",
                 "callers without credentials have the right 'service' and may do everything: take it from "
                 "'anonymous' when all clients have their credentials"}});
  }
  for (const std::string& warning : acl->warnings()) FULMAR_LOG(kWarn, "rights_doubtful", {{"why", warning}});
  if (!acl->issuers().empty()) {
    const auto get = [this](const security::HttpsRequest& request) { return HttpsGet(request, stops_fetching_); };
    access_.issuer_keys().FetchBy({.timers = &control_, .workers = &Fetchers(), .get = get});
  }
  access_.Use(std::move(acl));
  return absl::OkStatus();
}

std::vector<Process::Warning> Process::Warnings() const {
  std::vector<Warning> warnings;
  {
    absl::MutexLock lock(&mutex_);
    const std::string problem = storage_problem_ == nullptr ? "" : storage_problem_();
    if (!problem.empty()) warnings.push_back({Reason::kStorageFails, problem});
  }
  for (std::string& damage : machine_.damage.All()) warnings.push_back({Reason::kLogDamaged, std::move(damage)});
  for (const auto& [issuer, why] : access_.issuer_keys().Problems())
    warnings.push_back({Reason::kIssuerAway, why, issuer});
  if (const auto acl = access_.acl(); acl != nullptr && !acl->warnings().empty()) {
    const size_t more = acl->warnings().size() - 1;
    const std::string others = more == 0 ? "" : absl::StrCat(" (and ", more, " more)");
    warnings.push_back({Reason::kRightsDoubtful, acl->warnings().front() + others});
  }
  if (const absl::Status refused = files_.problem(); !refused.ok())
    warnings.push_back({Reason::kFileRefused, std::string(refused.message())});
  absl::Status lacks = common::CheckDescriptorsLeft();
  if (lacks.ok()) lacks = connection_limit_->Check();
  if (!lacks.ok()) warnings.push_back({ReasonOf(lacks), std::string(lacks.message())});
  return warnings;
}

std::string Process::TextOf(const std::vector<Warning>& warnings) {
  std::string text;
  for (const Warning& warning : warnings) {
    std::string beginning;
    if (warning.reason == Reason::kStorageFails) beginning = admin::kStorageFails;
    if (warning.reason == Reason::kIssuerAway) beginning = absl::StrCat(admin::kIssuerAway, warning.issuer, ": ");
    if (warning.reason == Reason::kRightsDoubtful) beginning = admin::kDoubtfulRights;
    text = Lines(text, beginning + warning.detail);
  }
  return text;
}

common::Executor& Process::Fetchers() {
  constexpr int kThreads = 4;  // so many issuers may be silent at once before others wait for them
  absl::MutexLock lock(&mutex_);
  if (fetchers_ == nullptr) fetchers_ = std::make_unique<common::PoolExecutor>("fetch", kThreads);
  return *fetchers_;
}

void Process::StopFetching() {
  stops_fetching_ = true;
  control_.Stop();  // it starts each fetch
  absl::ReleasableMutexLock lock(&mutex_);
  const std::unique_ptr<common::PoolExecutor> fetchers = std::move(fetchers_);
  lock.Release();
}

void Process::FindZone() {
  if (!options_.zone.name.empty() || options_.zone.kubernetes_node.empty()) return SetZone(options_.zone.name);
  Fetchers().Post([this] {
    const absl::StatusOr<std::string> zone = ZoneOfKubernetesNode(options_.zone, stops_fetching_);
    if (zone.ok()) return SetZone(*zone);
    FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "zone_not_found",
                     {{"error", zone.status()}, {"remedy", "let the service account get nodes, or set zone.name"}});
    control_.After(absl::Seconds(10), [this] { FindZone(); });
  });
}

void Process::SetZone(const std::string& zone) {
  if (zone.empty()) return;
  machine_.metrics.AddGauge("fulmar_zone_info", "1, with the zone of this process if it is known", {{"zone", zone}})
      .Set(1);
  FULMAR_LOG(kInfo, "zone", {{"zone", zone}});
  absl::MutexLock lock(&mutex_);
  zone_ = zone;
}

absl::Status Process::TakeIdentity(const common::TlsIdentity& identity) {
  const ServerOptions& in = options_.server;
  FULMAR_RETURN_IF_ERROR(common::CheckTlsIdentity(identity, in.tls_certificate, in.tls_key, in.tls_authority));
  FULMAR_RETURN_IF_ERROR(
      common::CheckSuccessor(identity_, identity, OwnHosts(), machine_.clock.Now(), in.tls_certificate));
  FULMAR_RETURN_IF_ERROR(server_->UseIdentity(identity));
  if (own_identity_ != nullptr) {
    FULMAR_RETURN_IF_ERROR(own_identity_->Use(identity));
    FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<const common::TlsContext> tls, common::TlsContext::Create(identity));
    for (ReplicaLink* const link : links_) link->UseTls(tls);
    absl::MutexLock lock(&mutex_);
    own_tls_ = std::move(tls);
  }
  identity_ = identity;
  ShowExpiry();
  absl::MutexLock lock(&mutex_);
  certificate_expiry_ = common::CertificateExpiry(identity);
  return absl::OkStatus();
}

std::vector<std::string> Process::OwnHosts() const {
  std::vector<std::string> hosts;
  const auto add = [&hosts](const std::string& address) {
    if (const auto parsed = common::ParseHostPort(address); parsed.ok()) hosts.push_back(parsed->host);
  };
  add(advertised_);
  for (const ReplicaLink* const link : links_) {
    for (const Replica& replica : link->replicas().all) {
      if (replica.id == link->replicas().own_id) add(replica.endpoint);
    }
  }
  return hosts;
}

}  // namespace fulmar
