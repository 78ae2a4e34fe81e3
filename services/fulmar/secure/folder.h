#ifndef FULMAR_FULMAR_SECURE_FOLDER_H_
#define FULMAR_FULMAR_SECURE_FOLDER_H_

#include <ostream>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/fulmar/secure/authority_change.h"
#include "services/fulmar/secure/plan.h"

namespace fulmar::secure {

struct FolderRequest {
  std::string folder;
  PlanChange change = {};
  bool renew = false;
  AuthorityStep authority = AuthorityStep::kNone;
};

// `fulmar secure FOLDER`: makes what the folder lacks, and tells `out` what it did and what to do next.
// After an error or an interruption, the same call goes on where this one ended.
absl::Status SecureFolder(const FolderRequest& request, absl::Time now, std::ostream& out);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_FOLDER_H_
