#ifndef FULMAR_FULMAR_SECURE_KUBERNETES_H_
#define FULMAR_FULMAR_SECURE_KUBERNETES_H_

#include <ostream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace fulmar::secure {

struct PodRequest {
  std::string name;                     // with which the names of all Secrets begin
  std::vector<std::string> names = {};  // for the certificate
  bool makes_tls = true;
  bool makes_users = true;
  std::string account;  // the folder with the service account's token, ca.crt and namespace
};

// `fulmar secure kubernetes`: makes what the Secrets of the pod's namespace lack, and tells `out` what it did.
// It may be interrupted at any point, and several may run at once.
absl::Status SecureKubernetes(const PodRequest& request, absl::Time now, std::ostream& out);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_KUBERNETES_H_
