#include "services/common/system/memory_limit.h"

#include <pthread.h>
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

int64_t StackBytes() {
  pthread_attr_t attributes;
  size_t bytes = 0;
  if (pthread_getattr_default_np(&attributes) != 0) return 0;
  pthread_attr_getstacksize(&attributes, &bytes);
  pthread_attr_destroy(&attributes);
  return static_cast<int64_t>(bytes);
}

// What `ulimit -v` leaves. Addresses run out before memory does: the allocator keeps those of pieces that were freed,
// and uses them again only for pieces that fit. With many large requests, that was three times the memory in use.
int64_t AddressSpaceLeft(int threads_to_come) {
  rlimit limit = {};
  if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return kNone;
  return std::max<int64_t>(0, static_cast<int64_t>(limit.rlim_cur) - MappedBytes() - threads_to_come * StackBytes()) /
         2;
}

}  // namespace

int64_t CgroupLimitBytes(const std::string& cgroups, const std::string& mount) {
  int64_t lowest = kNone;
  for (const std::string& folder : CgroupFolders(cgroups, mount, "memory")) {
    // Above memory.high, the kernel does not kill a process, but it slows it down until it hardly moves.
    for (const char* const name : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"})
      lowest = std::min(lowest, LimitIn(folder + name));
  }
  return lowest;
}

int64_t MemoryLimitBytes(int threads_to_come) {
  const int64_t machine = int64_t{sysconf(_SC_PHYS_PAGES)} * sysconf(_SC_PAGESIZE);
  return std::min({machine, CgroupLimitBytes(ReadKernelText("/proc/self/cgroup"), "/sys/fs/cgroup"),
                   AddressSpaceLeft(threads_to_come)});
}

}  // namespace fulmar::common
