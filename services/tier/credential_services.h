#ifndef FULMAR_TIER_CREDENTIAL_SERVICES_H_
#define FULMAR_TIER_CREDENTIAL_SERVICES_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace fulmar::tier {

struct Credentials {
  std::string access_key, secret_key, session_token;
  absl::Time expiry = absl::InfiniteFuture();
};

// The services that hand out temporary credentials. Each call blocks for some seconds at most.
// Errors: Unavailable, without any token or key.
struct CredentialService {
  std::string url;
  std::string authority;  // file of certificates to trust; empty: the system's
};

// STS, for "IAM roles for service accounts".
struct WebIdentity {
  std::string role, session, token;
};
absl::StatusOr<Credentials> AssumeRole(const CredentialService& service, const WebIdentity& identity);

// The agent of EKS Pod Identity, or of ECS. `token` may be empty.
absl::StatusOr<Credentials> AskContainerAgent(const CredentialService& service, const std::string& token);

// The instance metadata service, version 2.
absl::StatusOr<Credentials> AskInstanceMetadata(const CredentialService& service);

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_CREDENTIAL_SERVICES_H_
