#ifndef FULMAR_FULMAR_PROCESS_ZONE_H_
#define FULMAR_FULMAR_PROCESS_ZONE_H_

#include <atomic>
#include <string>

#include "absl/status/statusor.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

// Asks the Kubernetes API, with the pod's service account, for the zone of the node that zone.kubernetes_node names.
// Empty: the node has none. Blocks as security::HttpsGet() does. Errors: Unavailable.
absl::StatusOr<std::string> ZoneOfKubernetesNode(const ZoneOptions& options, const std::atomic<bool>& stop);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PROCESS_ZONE_H_
