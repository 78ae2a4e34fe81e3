#include "services/common/system/cpu_limit.h"

#include <sched.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <thread>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "services/common/system/cgroups.h"

namespace fulmar::common {
namespace {

// "max", -1 and an absent file are no limit.
int CoresOf(const std::string& quota_text, const std::string& period_text) {
  int64_t quota = 0, period = 0;
  if (!absl::SimpleAtoi(quota_text, &quota) || !absl::SimpleAtoi(period_text, &period) || quota <= 0 || period <= 0)
    return INT_MAX;
  return static_cast<int>(std::min<int64_t>((quota - 1) / period + 1, INT_MAX));
}

int AllowedCores() {
  cpu_set_t allowed;
  if (sched_getaffinity(0, sizeof allowed, &allowed) == 0) return CPU_COUNT(&allowed);
  return static_cast<int>(std::thread::hardware_concurrency());
}

}  // namespace

int CgroupCpuLimit(const std::string& cgroups, const std::string& mount) {
  int lowest = INT_MAX;
  for (const std::string& folder : CgroupFolders(cgroups, mount, "cpu")) {
    const std::pair<std::string, std::string> max = absl::StrSplit(ReadKernelText(folder + "/cpu.max"), ' ');
    const int of_first_version =
        CoresOf(ReadKernelText(folder + "/cpu.cfs_quota_us"), ReadKernelText(folder + "/cpu.cfs_period_us"));
    lowest = std::min({lowest, CoresOf(max.first, max.second), of_first_version});
  }
  return lowest;
}

int CpuLimit() {
  return std::max(1, std::min(AllowedCores(), CgroupCpuLimit(ReadKernelText("/proc/self/cgroup"), "/sys/fs/cgroup")));
}

}  // namespace fulmar::common
