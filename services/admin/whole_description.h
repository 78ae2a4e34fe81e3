#ifndef FULMAR_ADMIN_WHOLE_DESCRIPTION_H_
#define FULMAR_ADMIN_WHOLE_DESCRIPTION_H_

#include <algorithm>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "fulmar/admin/v1/admin.pb.h"

namespace fulmar::admin {

// Whether a description is of all shards that take the topic's messages. A broker describes only its own.
inline absl::Status CheckWhole(const absl::StatusOr<v1::DescribeTopicResponse>& described) {
  if (!described.ok()) return described.status();
  for (const std::string& shard : described->topic().shards()) {
    if (std::ranges::count(described->queues(), shard, &v1::QueueState::shard) == 0)
      return absl::UnavailableError(absl::StrCat("this server does not see its queues on shard '", shard, "'"));
  }
  return absl::OkStatus();
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_WHOLE_DESCRIPTION_H_
