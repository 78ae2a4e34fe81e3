#include "services/common/system/memory_limit.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <limits>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "services/common/system/cgroups.h"

namespace fulmar::common {
namespace {

constexpr int64_t kNone = std::numeric_limits<int64_t>::max();

// "max" and an absent file are no limit.
int64_t LimitIn(const std::string& path) {
  int64_t limit = 0;
  return absl::SimpleAtoi(ReadKernelText(path), &limit) ? limit : kNone;
}

int64_t MappedBytes() {
  int64_t pages = 0;
  const std::vector<std::string> fields = absl::StrSplit(ReadKernelText("/proc/self/statm"), ' ');
  return absl::SimpleAtoi(fields[0], &pages) ? pages * sysconf(_SC_PAGESIZE) : 0;
}

// What `ulimit -v` leaves. Addresses run out before memory does: the allocator keeps those of pieces that were freed,
// and uses them again only for pieces that fit. With many large requests, that was three times the memory in use.
int64_t AddressSpaceLeft() {
  rlimit limit = {};
  if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return kNone;
  return std::max<int64_t>(0, static_cast<int64_t>(limit.rlim_cur) - MappedBytes()) / 2;
}

}  // namespace

int64_t CgroupLimitBytes(const std::string& cgroups, const std::string& mount) {
  int64_t lowest = kNone;
  for (const std::string& folder : CgroupFolders(cgroups, mount, "memory"))
    lowest = std::min({lowest, LimitIn(folder + "/memory.max"), LimitIn(folder + "/memory.limit_in_bytes")});
  return lowest;
}

int64_t MemoryLimitBytes() {
  const int64_t machine = int64_t{sysconf(_SC_PHYS_PAGES)} * sysconf(_SC_PAGESIZE);
  return std::min(
      {machine, CgroupLimitBytes(ReadKernelText("/proc/self/cgroup"), "/sys/fs/cgroup"), AddressSpaceLeft()});
}

}  // namespace fulmar::common
