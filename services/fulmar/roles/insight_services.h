#ifndef FULMAR_FULMAR_INSIGHT_SERVICES_H_
#define FULMAR_FULMAR_INSIGHT_SERVICES_H_

#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/admin_services.h"
#include "services/fulmar/roles/client_connections.h"
#include "services/insight/insight_handler.h"
#include "services/insight/local_reports.h"
#include "services/insight/remote_reports.h"

// InsightService in each kind of process. Both are made before process.Serve(), and outlive process.Shutdown().
namespace fulmar {

class ShardInsight {
 public:
  ShardInsight(Process& process, AdminServices& admin, index::DefinitionStore& definitions, BrokerNode& broker,
               admin::LocalAdminView& view, const ClientConnections& connections);
  // Begins to measure rates. After the shard has started.
  void Start() { reports_.Start(); }

 private:
  insight::LocalReports reports_;
  insight::InsightHandler handler_;
};

class RegistryInsight {
 public:
  RegistryInsight(Process& process, AdminServices& admin, index::DefinitionStore& definitions,
                  const registry::RouteTable& table);

 private:
  insight::RemoteReports reports_;
  insight::InsightHandler handler_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_INSIGHT_SERVICES_H_
