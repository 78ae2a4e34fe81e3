#include "services/common/net/connection_limit.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/common/system/descriptors.h"

namespace fulmar::common {

int ConnectionLimit::limit() const {
  return std::clamp(DescriptorLimit() - options_.kept_descriptors, 0, options_.max_connections);
}

absl::Status ConnectionLimit::Enter() {
  absl::Status room = CheckWith(open_++);
  if (!room.ok()) Leave();
  return room;
}

absl::Status ConnectionLimit::CheckWith(int open) const {
  const int most = limit();
  if (open < most) return absl::OkStatus();
  const std::string cause = most == options_.max_connections
                                ? "server.max_connections"
                                : absl::StrCat("its limit of ", DescriptorLimit(), " file descriptors (ulimit -n)");
  return WithReason(
      errors::TooManyRequests(absl::StrCat("the server has ", open, " connections, and ", cause, " allows ", most)),
      Reason::kCrowded);
}

}  // namespace fulmar::common
