#ifndef FULMAR_COMMON_SYSTEM_CGROUPS_H_
#define FULMAR_COMMON_SYSTEM_CGROUPS_H_

#include <string>
#include <string_view>
#include <vector>

namespace fulmar::common {

// The folders in which a controller such as "memory" may limit a process: those of its groups, and of all groups that
// they lie in. `cgroups` is the text of /proc/self/cgroup, and the groups are mounted at `mount`. Not all exist.
std::vector<std::string> CgroupFolders(const std::string& cgroups, const std::string& mount,
                                       std::string_view controller);

// Of a small file of the kernel. Empty: there is none.
std::string ReadKernelText(const std::string& path);

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_SYSTEM_CGROUPS_H_
