#include "services/fulmar/roles/role_mains.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "fulmar/version.h"
#include "services/admin/admin_local_handler.h"
#include "services/broker/edge/messaging_handler.h"
#include "services/common/base/status.h"
#include "services/common/files/aio_writes.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/admin_services.h"
#include "services/fulmar/roles/broker_parts.h"
#include "services/fulmar/roles/classic_edge.h"
#include "services/fulmar/roles/console_port.h"
#include "services/fulmar/roles/fence.h"
#include "services/fulmar/roles/insight_services.h"
#include "services/fulmar/roles/log_care.h"
#include "services/fulmar/roles/message_calls.h"
#include "services/fulmar/roles/offset_watch.h"
#include "services/fulmar/roles/registry_parts.h"
#include "services/fulmar/roles/shard_watch.h"
#include "services/offset/ledger_handler.h"
#include "services/offset/offset_handler.h"
#include "services/registry/announce_client.h"
#include "services/registry/announcer.h"
#include "services/registry/registry_handler.h"
#include "services/registry/route_service.h"
#include "services/registry/route_table.h"

namespace fulmar {

absl::Status RunStandalone(Process& process, const std::function<void(const HttpAddresses&)>& on_started) {
  const ProcessOptions& options = process.options();
  FULMAR_RETURN_IF_ERROR(process.machine().files.MakeDirs(options.server.data));
  FULMAR_RETURN_IF_ERROR(process.Bind());
  FULMAR_RETURN_IF_ERROR(ListenOnClassicPort(process));
  ConsolePort console;
  FULMAR_RETURN_IF_ERROR(console.Open(process, Role::kStandalone));
  MessageCalls message_calls;
  FULMAR_RETURN_IF_ERROR(message_calls.Open(process));
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<OffsetNode> offset, OffsetNode::Open(options, process.machine()));
  common::AioWrites async_writes(process.server().data_plane());
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<BrokerNode> broker,
                          BrokerNode::Open(options, process.machine(), offset->core(), offset->core(), &async_writes));

  registry::RouteTable table(process.machine().clock);
  registry::RouteService routes(RouteOptionsOf(options, /*standalone=*/true), table, offset->core());
  routes.CountIn(process.machine().metrics);
  FULMAR_ASSIGN_OR_RETURN(registry::Announcer::Options announcer_options,
                          AnnouncerOptionsOf(options, process.advertised()));
  announcer_options.period = absl::Milliseconds(200);  // a call within the process
  std::vector<std::unique_ptr<registry::AnnounceSink>> sinks;
  sinks.push_back(std::make_unique<registry::LocalAnnounceSink>(table));
  registry::Announcer announcer(announcer_options, process.control(), AskShard(broker->shard()), offset->core(),
                                std::move(sinks));

  broker::MessagingHandler messaging(MessagingOptionsOf(options, process.advertised(), /*repeat_requested=*/true),
                                     broker->shard(), &routes, process.server(), process.machine().clock,
                                     process.rpc_metrics());
  broker::StreamHandler streams = ServeStreams(process, broker->shard(), messaging);
  ClassicEdge classic(process, broker->shard(), routes, messaging.Asker());
  classic.AnswerRoutes(routes);
  classic.Administer(offset->core(), broker->metrics());
  auto offset_watch = std::make_shared<OffsetWatch>(process.control(), *offset, process.machine().metrics, nullptr);
  admin::LocalAdminView view(options.broker.shard, broker->shard(), {process.advertised(), Version()},
                             [&process, &offset, offset_watch] {
                               admin::v1::ServiceStatus row = ServiceRow("offset", process, offset_watch->health());
                               row.set_format_version(offset->core().format_version());
                               AddLosses(offset_watch->last_status(), row);
                               return std::vector<admin::v1::ServiceStatus>{RegistryRow(process), row};
                             });
  view.ShowDropped(broker->metrics().drop_counts());
  view.ConvertOn(process.control());
  view.ResolveOffsetIdsBy(classic.OffsetIdResolver(offset->core()));
  AdminServices admin(process, Role::kStandalone, offset->core(), view);
  ShardInsight insight(process, admin, offset->core(), *broker, view,
                       {process.server().loops(), messaging.telemetry(), streams, classic.clients()});
  registry::RegistryHandler registry(table);
  offset::OffsetHandler offset_service(offset->core());
  offset::LedgerHandler ledger_service(offset->core());
  process.server().AddService(registry);
  process.server().AddService(offset_service);
  process.server().AddService(ledger_service);
  Fence fence(process);

  FULMAR_RETURN_IF_ERROR(process.Serve());
  fence.Start();
  CareForLog(process, offset->care(), /*joiner=*/nullptr);
  CareForLog(process, broker->care(), /*joiner=*/nullptr);
  offset->Start();
  offset_watch->Start();
  broker->Start();
  broker->ShareShard(process.server().loops());
  announcer.Start();
  insight.Start();
  console.Start();
  message_calls.Start();
  auto watch = std::make_shared<ShardWatch>(process, *broker, [&announcer, offset_watch] {
    announcer.Changed();
    offset_watch->LookOnceMore();  // a shard that serves has claimed its progress there
  });
  watch->Start();
  if (on_started) on_started({message_calls.address(), console.address()});

  process.WaitForEnd();
  console.Stop();
  message_calls.Stop();
  process.StopServing();
  watch->Stop();
  offset_watch->Stop();
  StopAnnouncer(announcer);
  streams.Stop();
  messaging.Stop();
  registry.Stop();
  offset_service.Stop();
  broker->Stop();
  classic.Stop();
  process.Shutdown();
  offset->Stop();
  return process.end();
}

}  // namespace fulmar
