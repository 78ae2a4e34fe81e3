#ifndef FULMAR_COMMON_MEMORY_LIMIT_H_
#define FULMAR_COMMON_MEMORY_LIMIT_H_

#include <cstdint>
#include <string>

namespace fulmar::common {

// How much memory this process may use: the lowest limit of its control groups (a container's), what `ulimit -v` leaves
// it beyond what it has mapped already and the stacks of `threads_to_come`, and the memory of the machine. Start-up
// only.
int64_t MemoryLimitBytes(int threads_to_come = 0);

// The lowest limit of the groups that the text of /proc/self/cgroup names, with the groups mounted at `mount`;
// INT64_MAX: they set none.
int64_t CgroupLimitBytes(const std::string& cgroups, const std::string& mount);

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_MEMORY_LIMIT_H_
