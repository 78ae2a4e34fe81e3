#ifndef FULMAR_FULMAR_ADMIN_SERVICES_H_
#define FULMAR_FULMAR_ADMIN_SERVICES_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/admin/admin_handler.h"
#include "services/admin/cluster_survey.h"
#include "services/admin/protocol_admin_handler.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/certificate_reader.h"
#include "services/index/ports.h"

namespace fulmar {

// One line of the cluster status.
admin::v1::ServiceStatus ServiceRow(const char* role, const Process& process, const absl::Status& health);
// The same of a service of this process.
admin::v1::ServiceStatus RegistryRow(const Process& process);
admin::v1::ServiceStatus ReplicaRow(const Process& process, const ReplicaLink& link);

// Both administrations, ours and the protocol's, over one view. Outlives the server's shutdown.
class AdminServices {
 public:
  // `known`: the other processes of the cluster, as this one is configured or has heard of them.
  using Known = std::function<std::vector<admin::v1::ServiceStatus>()>;
  AdminServices(Process& process, Role service, index::DefinitionStore& definitions, admin::AdminView& view,
                Known known = nullptr);

  admin::ClusterSurvey& survey() { return survey_; }
  admin::AdminHandler& handler() { return own_; }

 private:
  CertificateReader certificates_;
  admin::ClusterSurvey survey_;
  admin::AdminHandler own_;
  admin::ProtocolAdminHandler protocol_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ADMIN_SERVICES_H_
