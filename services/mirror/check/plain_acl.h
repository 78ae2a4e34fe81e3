#ifndef FULMAR_MIRROR_CHECK_PLAIN_ACL_H_
#define FULMAR_MIRROR_CHECK_PLAIN_ACL_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/check/account.h"

namespace fulmar::mirror {

// RocketMQ's plain_acl.yml, which has its users up to version 5.3.2.
struct PlainAcl {
  std::vector<Account> accounts;
  Findings findings;  // about the file as a whole

  // `name` is the file's. Errors: InvalidArgument names each line that is unclear, and quotes nothing of the file.
  static absl::StatusOr<PlainAcl> Parse(std::string_view text, const std::string& name);
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_PLAIN_ACL_H_
