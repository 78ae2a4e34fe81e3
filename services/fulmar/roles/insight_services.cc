#include "services/fulmar/roles/insight_services.h"

#include <functional>
#include <string>
#include <utility>

namespace fulmar {
namespace {

insight::LocalReports::Options ReportOptionsOf(const ProcessOptions& options) {
  const broker::ShardOptions shard = ShardOptionsOf(options);
  return {.shard = options.broker.shard,
          .max_series = static_cast<size_t>(options.metrics.max_series),
          .topic_quota = shard.topic_quota,
          .group_quota = shard.group_quota};
}

}  // namespace

ShardInsight::ShardInsight(Process& process, AdminServices& admin, index::DefinitionStore& definitions,
                           BrokerNode& broker, admin::LocalAdminView& view, const ClientConnections& connections)
    : reports_(ReportOptionsOf(process.options()),
               {broker.shard(), view, broker.losses(), process.control(), process.machine().clock,
                process.machine().metrics, std::bind_front(&ClientConnections::List, connections)}),
      handler_({reports_, admin.survey(), definitions, process.access(), process.control(), process.machine().clock}) {
  view.DisconnectBy(std::bind_front(&ClientConnections::Close, connections));
  process.server().AddService(reports_);
  process.server().AddService(handler_);
}

RegistryInsight::RegistryInsight(Process& process, AdminServices& admin, index::DefinitionStore& definitions,
                                 const registry::RouteTable& table)
    : reports_(process.server().clients(), table, admin.survey(),
               [&process](const std::string& endpoint) { return process.ChannelTo(Role::kBroker, endpoint); }),
      handler_({reports_, admin.survey(), definitions, process.access(), process.control(), process.machine().clock}) {
  process.server().AddService(handler_);
}

}  // namespace fulmar
