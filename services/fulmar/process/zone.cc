#include "services/fulmar/process/zone.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/security/kubernetes_api.h"

namespace fulmar {

absl::StatusOr<std::string> ZoneOfKubernetesNode(const ZoneOptions& options, const std::atomic<bool>& stop) {
  const std::string path = "/api/v1/nodes/" + options.kubernetes_node;
  FULMAR_ASSIGN_OR_RETURN(const auto request, security::KubernetesRequest(options.kubernetes_account, path));
  FULMAR_ASSIGN_OR_RETURN(const std::string text, security::HttpsGet(request, stop));

  const nlohmann::json node = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!node.contains("metadata")) return absl::UnavailableError(absl::StrCat(request.url, ": the answer is no node"));
  const nlohmann::json::json_pointer label("/metadata/labels/topology.kubernetes.io~1zone");
  return node.contains(label) && node.at(label).is_string() ? node.at(label).get<std::string>() : "";
}

}  // namespace fulmar
