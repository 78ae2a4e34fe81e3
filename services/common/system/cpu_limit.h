#ifndef FULMAR_COMMON_SYSTEM_CPU_LIMIT_H_
#define FULMAR_COMMON_SYSTEM_CPU_LIMIT_H_

#include <string>

namespace fulmar::common {

// How many cores this process can keep busy: those that it may run on, or the quota of its control groups (a
// container's limit) if that is lower. At least 1. Start-up only.
int CpuLimit();

// The lowest quota of the groups (see CgroupFolders()), rounded up to whole cores; INT_MAX: they set none.
int CgroupCpuLimit(const std::string& cgroups, const std::string& mount);

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_SYSTEM_CPU_LIMIT_H_
