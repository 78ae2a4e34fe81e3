#include "services/fulmar/roles/services.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/synchronization/notification.h"
#include "fulmar/version.h"
#include "services/admin/admin_local_handler.h"
#include "services/broker/edge/messaging_handler.h"
#include "services/broker/edge/registry_routes_client.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/files/aio_writes.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/admin_services.h"
#include "services/fulmar/roles/announced_registries.h"
#include "services/fulmar/roles/broker_parts.h"
#include "services/fulmar/roles/classic_edge.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/fulmar/roles/insight_services.h"
#include "services/fulmar/roles/log_care.h"
#include "services/fulmar/roles/lost_redrives.h"
#include "services/fulmar/roles/replica_calls.h"
#include "services/fulmar/roles/restored_replica.h"
#include "services/fulmar/roles/shard_watch.h"
#include "services/gateway/classic_leader_client.h"
#include "services/gateway/classic_lines_handler.h"
#include "services/offset/ledger_client.h"
#include "services/offset/offset_client.h"
#include "services/registry/announcer.h"

namespace fulmar {
namespace {

// For the offset service, which tells brokers apart by it. One that is no address says nothing.
std::string AddressOf(const Process& process) {
  return members::IsAddress(process.advertised()) ? process.advertised() : "";
}

// Tells the link to the other replicas, whenever the shard is asked, which log it is that they share.
registry::Announcer::AskState AskShardFor(ReplicaLink& link, broker::Shard& shard) {
  return [&link, ask = AskShard(shard)](absl::AnyInvocable<void(registry::Announcer::State) &&> answer) mutable {
    ask([&link, answer = std::move(answer)](registry::Announcer::State state) mutable {
      if (state.log != 0) link.KnowLog(state.log);
      link.KnowFormat(state.format_version);
      std::move(answer)(state);
    });
  };
}

classic::PassToReplica PassOver(const ReplicaLink& link, const common::PerLoop<gateway::ClassicLeaderClient>& client) {
  return [&link, &client](uint64_t replica, classic::Call call, classic::Reply reply) {
    for (const auto& [id, endpoint] : link.known()) {
      if (id == replica) return client.here().Pass(endpoint, std::move(call), std::move(reply));
    }
    std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("this replica does not know where its leader is")));
  };
}

}  // namespace

absl::Status WithBroker(Process& process, SharedParts& shared, RunService run) {
  const ProcessOptions& options = process.options();
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<ReplicaLink> link,
                          process.LinkReplicas("broker", options.broker.shard, options.broker));
  ClusterMembers members(process, shared.cards, link.get());
  offset::OffsetClient stores(process.server().clients(), members.offset(), process.control(),
                              {.address = AddressOf(process)});
  common::AioWrites async_writes(process.server().data_plane());
  FULMAR_RETURN_IF_ERROR(CheckMayLeadAlone(process, *link, DataDirs(options.server.data).broker_log));
  FULMAR_ASSIGN_OR_RETURN(
      std::unique_ptr<BrokerNode> broker,
      BrokerNode::Open(options, process.machine(), stores, stores, &async_writes, link->replicas()));
  link->DeliverTo([&broker](log::ReplicaMessage message) { broker->shard().Step(std::move(message)); },
                  [&link] { return link->known_format(); });
  registry::Announcer::AskState ask_state = AskShardFor(*link, broker->shard());
  absl::Notification knows_log;  // before anybody else's messages come
  ask_state([&knows_log](registry::Announcer::State) { knows_log.Notify(); });
  knows_log.WaitForNotification();

  FULMAR_ASSIGN_OR_RETURN(registry::Announcer::Options announcer_options,
                          AnnouncerOptionsOf(options, process.advertised()));
  announcer_options.replica = link->replicas().own_id;
  AnnouncedRegistries registries(process, members);
  registry::Announcer announcer(announcer_options, process.control(), std::move(ask_state), stores, {});

  const broker::MessagingOptions messaging_options =
      MessagingOptionsOf(options, process.advertised(), /*repeat_requested=*/false);
  broker::ShardRoutes own_routes(messaging_options.routes, broker->shard());
  broker::RegistryRoutesClient routes(
      std::make_shared<common::ReplicasClient>(process.server().clients(), members.registries(),
                                               v2edge::kMessagingService, process.control()),
      own_routes);
  broker::MessagingHandler messaging(messaging_options, broker->shard(), &routes, process.server(),
                                     process.machine().clock, process.rpc_metrics_of_shard());
  broker::StreamHandler streams = ServeStreams(process, broker->shard(), messaging);
  const ReplicaSet& replicas = link->replicas();
  const auto to_broker = [&process](const std::string& endpoint) { return process.ChannelTo(Role::kBroker, endpoint); };
  const common::PerLoop<gateway::ClassicLeaderClient> leader(process.server().loops(), [&](common::EventLoop& loop) {
    return gateway::ClassicLeaderClient(process.server().clients(), loop, to_broker);
  });
  ClassicEdge classic(process, broker->shard(), routes, messaging.Asker(),
                      replicas.all.size() > 1 || replicas.joins ? replicas.own_id : 0, PassOver(*link, leader));
  classic.SendToRegistries(options.broker.registries);
  classic.Administer(stores, broker->metrics());
  gateway::ClassicLinesHandler classic_lines([&classic]() -> auto& { return classic.calls_here(); });
  process.server().AddService(classic_lines);
  admin::LocalAdminView view(
      options.broker.shard, broker->shard(), {process.advertised(), Version()},
      [&process, &link] { return std::vector<admin::v1::ServiceStatus>{ReplicaRow(process, *link)}; });
  view.ShowDropped(broker->metrics().drop_counts());
  view.ConvertOn(process.control());
  view.ResolveOffsetIdsBy(classic.OffsetIdResolver(stores));
  AdminServices admin(process, Role::kBroker, stores, view, [&members, &registries] {
    std::vector<admin::v1::ServiceStatus> known = members.Known();
    registries.MarkNeverSeen(known);
    return known;
  });
  ReplicaCalls replica_calls(process, members, admin.handler(), view, &broker->shard());
  ShardInsight insight(process, admin, stores, *broker, view,
                       {process.server().loops(), messaging.telemetry(), streams, classic.clients()});
  offset::LedgerForwarder ledger(process.server().clients(), members.offset(), process.control());
  process.server().AddService(ledger);
  LostRedrives lost_redrives(process, stores);
  auto watch = std::make_shared<ShardWatch>(process, *broker, [&announcer] { announcer.Changed(); });
  shared.symptoms->Add(members, broker->shard());
  const std::shared_ptr<ReplicaJoiner> joiner = JoinerOf(process, *link, members, broker->shard());
  const auto start = [&] {
    lost_redrives.Start(members.registries());
    broker->Start();
    broker->ShareShard(process.server().loops());
    announcer.Start();
    members.Start(&broker->shard(), [&](const auto& addresses) { registries.Follow(addresses, announcer); });
    insight.Start();
    CareForLog(process, broker->care(), joiner);
    watch->Start();
  };
  const auto stop = [&] {
    if (joiner != nullptr) joiner->Stop();
    members.Stop();
    watch->Stop();
    StopAnnouncer(announcer);
    streams.Stop();
    messaging.Stop();
    broker->Stop();
    classic_lines.Stop();
    classic.Stop();
    link->Stop();
  };
  return run({start, stop});
}

}  // namespace fulmar
