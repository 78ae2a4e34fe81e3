#include "services/common/grpc/grpc_server.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/blocking_counter.h"
#include "services/common/base/status.h"
#include "services/common/grpc/reflection_handler.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::common {
namespace {

// For clients to take the last answers and close their side.
constexpr absl::Duration kPatience = absl::Milliseconds(250);
// Between two clients that are asked to leave, and for all of them.
constexpr absl::Duration kDrainEach = absl::Milliseconds(2), kLongestDrain = absl::Seconds(2);

// A message of the largest size fits whatever the memory: it is what the protocol promises.
constexpr size_t kLeastRequestBytes = 5 << 20;

RpcDispatcher::Options DispatcherOptions(const GrpcServerOptions& options) {
  const size_t of_one = std::max(options.max_held_bytes / 4, kLeastRequestBytes), most = static_cast<size_t>(options.max_receive_message_bytes);
  return {.max_message_bytes = most,
          .max_client_message_bytes = std::min(most, of_one),
          .max_parsed_bytes = std::min(4 * most, of_one),
          .request_ticks = options.request_ticks,
          .services_are_certified = !options.identity.authority.empty() && options.tls != TlsMode::kBoth,
          .serves_processes = options.serves_processes,
          .access = options.access,
          .need_of = options.need_of};
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Create(GrpcServerOptions options, Metrics& metrics) {
  if (options.tls != TlsMode::kPlaintextOnly && options.identity.private_key.empty())
    return absl::InvalidArgumentError("TLS is on but there is no certificate");
  if (options.tls == TlsMode::kMutual && options.identity.authority.empty())
    return absl::InvalidArgumentError("clients must show certificates, so server.tls.authority has to name the authority that issues them");
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<Listener> listener, Listener::Bind(options, metrics));
  return std::unique_ptr<GrpcServer>(new GrpcServer(std::move(options), metrics, std::move(listener)));
}

GrpcServer::Part::Part(EventLoop& loop, const GrpcServerOptions& options, std::shared_ptr<RpcDispatcher::Shared> shared, Gauge& its_open)
    : dispatcher(loop, DispatcherOptions(options), std::move(shared)),
      connections(loop, {.accept = [this] { return dispatcher.Accept(); }, .max_held_bytes = options.max_held_bytes}),
      open(its_open) {
  dispatcher.CountAbandonedCallsIn(connections.held());
}

GrpcServer::GrpcServer(GrpcServerOptions options, Metrics& metrics, std::unique_ptr<Listener> listener)
    : options_(std::move(options)), metrics_(metrics), listener_(std::move(listener)), parts_(MakeParts()) {
  std::vector<Http2Server*> all;
  parts_.ForEach([&all](Part& part) { all.push_back(&part.connections); });
  for (Http2Server* const server : all) server->JoinServers(all);
}

PerLoop<GrpcServer::Part> GrpcServer::MakeParts() {
  const auto shared = std::make_shared<RpcDispatcher::Shared>(loops_.first(), options_.access);
  return {loops_, [&, number = 0](EventLoop& loop) mutable {
            Gauge& open = metrics_.AddGauge("fulmar_grpc_loop_connections", "Open gRPC connections of each loop (server.loops).",
                                            {{"loop", absl::StrCat(number++)}});
            return Part(loop, options_, shared, open);
          }};
}

GrpcServer::~GrpcServer() { Shutdown(absl::ZeroDuration()); }

void GrpcServer::AddService(const RpcService& service) {
  if (service.whom() == RpcService::For::kServices && !options_.serves_processes) return;
  AddToEachLoop(service);
  if (std::find(names_.begin(), names_.end(), service.name()) == names_.end()) names_.push_back(service.name());
}

void GrpcServer::AddToEachLoop(const RpcService& service) {
  parts_.ForEach([&](Part& part) { part.dispatcher.Add(service, addressee_); });
}

void GrpcServer::Deal(std::unique_ptr<Socket> socket, std::shared_ptr<void> counted) {
  Part* fewest = &parts_.first();
  parts_.ForEach([&fewest](Part& part) {
    if (part.open.value() < fewest->open.value()) fewest = &part;
  });
  fewest->open.Add(1);
  const std::shared_ptr<Gauge> dealt(&fewest->open, [counted = std::move(counted)](Gauge* open) { open->Add(-1); });
  fewest->connections.Add(std::move(socket), dealt);
}

std::vector<HostPort> GrpcServer::Addresses() const {
  std::vector<HostPort> addresses = {listener_->address()};
  for (const std::unique_ptr<Listener>& listener : more_listeners_) addresses.push_back(listener->address());
  return addresses;
}

absl::Status GrpcServer::BorrowPort(const std::string& address) {
  FULMAR_RETURN_IF_ERROR(AlsoListenOn(address));
  more_listeners_.back()->Borrow();
  return absl::OkStatus();
}

GrpcServerOptions GrpcServer::OptionsOfFurtherPort(const std::string& address) const {
  GrpcServerOptions options = options_;
  options.listen = address;
  options.extra_connections = std::min(options.extra_connections, kExtrasOfFurtherPort);
  return options;
}

absl::Status GrpcServer::AlsoListenOn(const std::string& address) {
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<Listener> listener, Listener::Bind(OptionsOfFurtherPort(address), metrics_));
  more_listeners_.push_back(std::move(listener));
  return absl::OkStatus();
}

absl::StatusOr<Listener*> GrpcServer::ListenForHttp1(const std::string& address, int max_connections) {
  GrpcServerOptions options = OptionsOfFurtherPort(address);
  options.on_refused = nullptr;  // browsers break off handshakes all the time
  options.max_connections = max_connections;
  options.http_version = HttpVersion::k1;
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<Listener> listener, Listener::Bind(options, metrics_));
  return http1_listeners_.emplace_back(std::move(listener)).get();
}

absl::Status GrpcServer::UseIdentity(const TlsIdentity& identity) {
  for (const std::unique_ptr<Listener>& listener : http1_listeners_) FULMAR_RETURN_IF_ERROR(listener->UseIdentity(identity));
  FULMAR_RETURN_IF_ERROR(listener_->UseIdentity(identity));
  for (const std::unique_ptr<Listener>& listener : more_listeners_) FULMAR_RETURN_IF_ERROR(listener->UseIdentity(identity));
  return absl::OkStatus();
}

absl::Status GrpcServer::Start() {
  listed_ = names_;
  reflection_v1_ = MakeReflectionV1(listed_);
  reflection_v1alpha_ = MakeReflectionV1Alpha(listed_);
  for (const RpcService* service : {static_cast<const RpcService*>(&health_), static_cast<const RpcService*>(reflection_v1_.get()),
                                    static_cast<const RpcService*>(reflection_v1alpha_.get())}) {
    AddToEachLoop(*service);
    listed_.push_back(service->name());
  }
  SetAllServing(false);
  for (size_t i = 0; i < loops_.size(); ++i) loops_[i].Start();
  started_ = true;
  const auto take = std::bind_front(&GrpcServer::Deal, this);
  listener_->Start(take, take_classic_);
  for (const std::unique_ptr<Listener>& listener : more_listeners_) listener->Start(take, take_classic_);
  FULMAR_LOG(kInfo, "grpc_listening",
             {{"address", options_.listen}, {"port", port()}, {"loops", loops_.size()}, {"plaintext", options_.tls == TlsMode::kBoth || options_.tls == TlsMode::kPlaintextOnly}, {"tls", options_.tls != TlsMode::kPlaintextOnly}});
  return absl::OkStatus();
}

void GrpcServer::SetServing(std::string_view service, bool serving) { health_.Set(std::string(service), serving); }

void GrpcServer::SetAllServing(bool serving) {
  SetServing("", serving);
  for (const std::string& name : names_) SetServing(name, serving);
}

void GrpcServer::Drain() {
  if (!started_ || stopped_) return;
  const auto drained = std::make_shared<absl::BlockingCounter>(static_cast<int>(loops_.size()));
  loops_.PostToEach([this, drained] {
    Http2Server& own = parts_.here().connections;
    const absl::Duration time = std::min(kDrainEach * static_cast<double>(own.connections() * loops_.size()), kLongestDrain);
    own.DrainOver(time, [drained] { drained->DecrementCount(); });
  });
  drained->Wait();
}

void GrpcServer::WaitForCalls(absl::Duration patience) {
  const SystemClock clock;
  const absl::Duration end = clock.Steady() + patience;
  parts_.ForEach([&](Part& part) { part.dispatcher.WaitUntilEmpty(end - clock.Steady()); });
}

void GrpcServer::StopListening() {
  if (!started_) return;
  listener_->Stop();
  for (const std::unique_ptr<Listener>& listener : more_listeners_) listener->Stop();
}

void GrpcServer::Shutdown(absl::Duration grace) {
  if (std::exchange(stopped_, true)) return;
  if (started_) {
    health_.Stop();
    StopListening();
    loops_.PostToEach([this] { parts_.here().connections.Drain(); });
    WaitForCalls(grace);
    for (size_t i = 0; i < loops_.size(); ++i) RunAndWait(loops_[i], [this] { parts_.here().connections.CancelStreams(); });
  }
  clients_.CancelAll();  // who owes an answer may be waiting for one of theirs
  WaitForCalls(absl::InfiniteDuration());
  clients_.WaitUntilEmpty();
  if (started_) connections().Stop(kPatience);
  for (size_t i = loops_.size(); i > 0; --i) loops_[i - 1].Stop();  // the others give work to the first
}

}  // namespace fulmar::common
