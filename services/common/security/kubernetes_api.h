#ifndef FULMAR_COMMON_SECURITY_KUBERNETES_API_H_
#define FULMAR_COMMON_SECURITY_KUBERNETES_API_H_

#include <atomic>
#include <string>

#include "absl/status/statusor.h"
#include "services/common/security/https_get.h"

// How a pod calls the API server of its cluster. The code is in https_get.cc.
namespace fulmar::security {

// The request for `path`, such as "/api/v1/nodes/a", as the service account in the folder `account`.
// Errors: Unavailable (this is no pod).
absl::StatusOr<HttpsRequest> KubernetesRequest(const std::string& account, const std::string& path);

// Calls with any method, within the limits of HttpsGet(). An empty `json` is no body. Any status is an answer.
absl::StatusOr<HttpsAnswer> HttpsWithJson(const HttpsRequest& request, const char* method, const std::string& json,
                                          const std::atomic<bool>& stop);

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_KUBERNETES_API_H_
