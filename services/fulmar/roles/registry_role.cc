#include "services/fulmar/roles/services.h"

#include <atomic>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "fulmar/version.h"
#include "services/admin/admin_remote_client.h"
#include "services/broker/edge/route_handler.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/run_and_wait.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/process/watchdog.h"
#include "services/fulmar/roles/admin_services.h"
#include "services/fulmar/roles/classic_edge.h"
#include "services/fulmar/roles/classic_registry.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/fulmar/roles/console_port.h"
#include "services/fulmar/roles/insight_services.h"
#include "services/fulmar/roles/message_calls.h"
#include "services/fulmar/roles/registry_parts.h"
#include "services/fulmar/roles/replica_calls.h"
#include "services/gateway/gateway_handler.h"
#include "services/gateway/shards_client.h"
#include "services/gateway/stream/passed_streams.h"
#include "services/offset/ledger_client.h"
#include "services/offset/offset_client.h"
#include "services/registry/registry_handler.h"
#include "services/registry/registry_readiness.h"
#include "services/registry/route_service.h"
#include "services/registry/route_table.h"

namespace fulmar {
namespace {

constexpr absl::Duration kLookPeriod = absl::Milliseconds(200), kHealthPeriod = absl::Seconds(1);
constexpr absl::Duration kBrokersDue = absl::Seconds(15);  // they announce themselves every 2 s

// Reports the registry as ready when it is, once. It is unhealthy while no broker announces itself, because every call
// of a client fails then.
class RegistryWatch : public std::enable_shared_from_this<RegistryWatch> {
 public:
  RegistryWatch(Process& process, const registry::RouteTable& table, ClassicRegistry& classic)
      : process_(process), table_(table), classic_(classic) {}
  void Stop() {
    common::RunAndWait(process_.control(), [this] { stopped_ = true; });
  }
  void Look() {
    if (stopped_) return;
    const absl::Duration now = process_.machine().clock.Steady();
    const std::vector<registry::BrokerView> brokers = table_.Brokers();
    if (!is_ready_ && readiness_.IsReady(now, brokers)) {
      is_ready_ = true;
      classic_.SetReady();
      process_.SetReady(true);
    }
    if (!brokers.empty()) heard_ = now;
    ShowHealth(now - heard_ < kBrokersDue);
    process_.control().After(is_ready_ ? kHealthPeriod : kLookPeriod, [self = shared_from_this()] { self->Look(); });
  }

 private:
  void ShowHealth(bool has_brokers) {
    if (has_brokers == process_.health_of(Role::kRegistry).ok()) return;
    if (has_brokers) return process_.SetHealth(Role::kRegistry, absl::OkStatus());
    FULMAR_LOG(kWarn, "no_broker_announced",
               {{"registry", process_.advertised()},
                {"effect", "it is not ready for clients"},
                {"remedy", "start the brokers, and name this registry in their broker.registries"}});
    process_.SetHealth(Role::kRegistry, absl::UnavailableError("no broker announces itself to this registry"));
  }

  Process& process_;
  const registry::RouteTable& table_;
  ClassicRegistry& classic_;
  absl::Duration heard_ = process_.machine().clock.Steady();  // of a broker, or else its start
  RegistryReadiness readiness_{heard_};
  bool is_ready_ = false, stopped_ = false;
};

gateway::LinkEnv LinkEnvOf(Process& process, common::EventLoop& loop) {
  return {.loop = loop,
          .access = &process.access(),
          .tls = [&process] { return process.own_tls(); },
          .own_broker = process.has_peers() ? process.advertised() : "",
          .dispatcher = &process.server().dispatcher_of(loop)};
}

// Brokers announce themselves.
std::vector<admin::v1::ServiceStatus> KnownToRegistry(const ClusterMembers& members,
                                                      const registry::RouteTable& table) {
  std::vector<admin::v1::ServiceStatus> known = members.Known();
  for (const registry::BrokerView& broker : table.Expected()) {
    admin::v1::ServiceStatus& row = known.emplace_back();
    row.set_role("broker");
    if (!broker.endpoint.host.empty()) row.set_endpoint(ToString(broker.endpoint));
    row.set_log(broker.shard);
    row.set_replica(broker.replica);
    row.set_version(broker.version);
  }
  return known;
}

}  // namespace

absl::Status WithRegistry(Process& process, SharedParts& shared, RunService run) {
  const ProcessOptions& options = process.options();
  if (process.has_peers()) FULMAR_RETURN_IF_ERROR(ListenOnClassicPort(process));
  ConsolePort console;
  FULMAR_RETURN_IF_ERROR(console.Open(process, process.role()));
  MessageCalls message_calls;
  FULMAR_RETURN_IF_ERROR(message_calls.Open(process));
  ClusterMembers members(process, shared.cards, nullptr);
  registry::RouteTable table(process.machine().clock);
  // Whoever has changed a topic here may send to it before a broker has announced the change. A topic that the table
  // lacks is looked up at its first use.
  const auto learn = [&table](const index::TopicDefinition& topic) {
    if (table.FindTopic(topic.name).has_value()) table.Learn(topic);
  };
  offset::OffsetClient stores(process.server().clients(), members.offset(), process.control(),
                              {.on_topic_updated = learn});
  registry::RouteService routes(RouteOptionsOf(options, /*standalone=*/false), table, stores);
  table.OnDoubts([&routes] { routes.CheckDoubts(); });
  routes.RememberGroups(process.server().data_plane());
  routes.CountIn(process.machine().metrics);
  broker::RouteHandler route_handler(routes, process.server(), process.machine().clock, process.rpc_metrics());
  const auto channel_to = [&process](const std::string& endpoint) {
    return process.ChannelTo(Role::kBroker, endpoint);
  };
  const common::EventLoops& loops = process.server().loops();
  const common::PerLoop<gateway::ShardsClient> shards(
      loops, [&, resolver = gateway::ShardsClient::NewResolver()](common::EventLoop& loop) {
        return gateway::ShardsClient(LinkEnvOf(process, loop), table, resolver);
      });
  gateway::GatewayHandler gateway({}, shards, process.server(), process.machine().clock, process.rpc_metrics());
  std::atomic<size_t> stream_bytes = 0;
  const common::PerLoop<gateway::StreamGateway> stream_gateways(loops, [&](common::EventLoop& loop) {
    return gateway::StreamGateway{loop, process.machine().clock, shards.of(loop), table, routes, stream_bytes};
  });
  broker::StreamHandler streams(gateway::PassedStreams(stream_gateways), process.server(), process.rpc_metrics());
  ClassicRegistry classic(process, routes, table, stores, shards);
  admin::RemoteAdminView view(process.server().clients(), table, channel_to,
                              [&process] { return std::vector<admin::v1::ServiceStatus>{RegistryRow(process)}; });
  AdminServices admin(process, Role::kRegistry, stores, view,
                      [&members, &table] { return KnownToRegistry(members, table); });
  ReplicaCalls replica_calls(process, members, admin.handler(), view, nullptr);
  RegistryInsight insight(process, admin, stores, table);
  offset::LedgerForwarder ledger(process.server().clients(), members.offset(), process.control());
  registry::RegistryHandler registry(table);
  process.server().AddService(ledger);
  process.server().AddService(registry);
  absl::StatusOr<std::unique_ptr<Watchdog>> watchdog;
  const auto watch = std::make_shared<RegistryWatch>(process, table, classic);
  const auto start = [&] {
    watchdog = Watchdog::Start(loops, process.machine().clock, options.registry.hang_limit);
    if (!watchdog.ok()) process.End(watchdog.status());
    console.Start();
    message_calls.Start();
    process.SetReady(false);
    members.Start(nullptr);
    process.control().Post([watch] { watch->Look(); });
  };
  const auto stop = [&] {
    watch->Stop();
    members.Stop();
    if (watchdog.ok()) watchdog->reset();
    // A client that is sent away must not get in here again: each time would cost it one of its attempts.
    process.server().StopListening();
    console.Stop();
    message_calls.Stop();
    process.StopServing();
    streams.Stop();
    gateway.Stop();
    registry.Stop();
    classic.Stop();
  };
  return run({start, stop});
}

}  // namespace fulmar
