#ifndef FULMAR_MIRROR_CHECK_STORED_USERS_H_
#define FULMAR_MIRROR_CHECK_STORED_USERS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/check/account.h"

namespace fulmar::mirror {

// A broker's answers about the users that it stores itself, which RocketMQ calls ACL 2.0. Each is a JSON list or empty.
struct StoredUsers {
  std::string_view users;
  std::optional<std::string_view> policies;  // nullopt: the broker has none
  int32_t version = 0;                       // RocketMQ's number for that of the broker
};

// Errors: InvalidArgument.
absl::StatusOr<std::vector<Account>> AccountsOf(const std::string& broker, const StoredUsers& answers);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_STORED_USERS_H_
