#ifndef FULMAR_COMMON_BASE_USER_QUOTA_H_
#define FULMAR_COMMON_BASE_USER_QUOTA_H_

#include <cstdint>
#include <string>

namespace fulmar::common {

// How much all clients of one user may send to a shard in a second, and how much they may receive from it. 0: no bound.
struct UserQuota {
  std::string user;
  uint64_t messages = 0, bytes = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_BASE_USER_QUOTA_H_
