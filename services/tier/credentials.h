#ifndef FULMAR_TIER_CREDENTIALS_H_
#define FULMAR_TIER_CREDENTIALS_H_

#include <functional>
#include <utility>

#include "absl/synchronization/mutex.h"
#include "services/common/files/files.h"
#include "services/tier/credential_services.h"
#include "services/tier/s3_options.h"

namespace fulmar::tier {

// From the first source that the environment names; docs/storage.md lists them. It tries no service that is not named.
// Errors: FailedPrecondition (none is named; says how), InvalidArgument, Unavailable (of a service), as Files.
absl::StatusOr<Credentials> FindCredentials(const Variables& variable, common::Files& files);

// Where the agent of ECS or EKS hands out a container's credentials. Empty: none is named. Errors: InvalidArgument.
absl::StatusOr<std::string> ContainerAgentUrl(const Variables& variable);

// Looks credentials up again after half of their life, or every minute if they do not expire. While that fails, the
// old ones serve until they expire. Threads: any; calls block.
class CredentialCache {
 public:
  explicit CredentialCache(std::function<absl::StatusOr<Credentials>()> find) : find_(std::move(find)) {}

  absl::StatusOr<Credentials> Get(absl::Time now);
  // The storage has refused them, so the next call looks again.
  void Doubt();

 private:
  const std::function<absl::StatusOr<Credentials>()> find_;
  absl::Mutex mutex_;
  absl::StatusOr<Credentials> known_ ABSL_GUARDED_BY(mutex_);
  absl::Time next_look_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
};

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_CREDENTIALS_H_
