#include "services/common/system/descriptors.h"

#include <sys/eventfd.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <limits>

#include "absl/strings/str_cat.h"
#include "services/common/base/shortage.h"

namespace fulmar::common {

void RaiseDescriptorLimit() {
  rlimit limit = {};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

int DescriptorLimit() {
  rlimit limit = {.rlim_cur = RLIM_INFINITY, .rlim_max = RLIM_INFINITY};
  getrlimit(RLIMIT_NOFILE, &limit);
  return static_cast<int>(std::min<rlim_t>(limit.rlim_cur, std::numeric_limits<int>::max()));
}

Fd PlaceholderDescriptor() { return Fd(eventfd(0, EFD_CLOEXEC)); }

absl::Status DescribeShortage(int error) {
  if (error == EMFILE) {
    return ShortageError(
        absl::StrCat("the server has used up its limit of ", DescriptorLimit(), " file descriptors (ulimit -n)"));
  }
  return ShortageError(error == ENFILE ? "the server's machine has no file descriptors left (fs.file-max)"
                                       : "the server gets no memory from the kernel");
}

absl::Status CheckDescriptorsLeft() {
  std::array<Fd, 4> tried;  // A log needs two at once for a new segment, and so does an index for a new table.
  for (Fd& one : tried) {
    one = PlaceholderDescriptor();
    if (!one.valid() && IsShortageErrno(errno)) return DescribeShortage(errno);
  }
  return absl::OkStatus();
}

}  // namespace fulmar::common
