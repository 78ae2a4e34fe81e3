#ifndef FULMAR_COMMON_SYSTEM_DESCRIPTORS_H_
#define FULMAR_COMMON_SYSTEM_DESCRIPTORS_H_

#include "absl/status/status.h"
#include "services/common/system/fd.h"

namespace fulmar::common {

// Raises the soft limit of file descriptors to the hard one. Containers and shells begin with a soft limit of 1,024.
void RaiseDescriptorLimit();

// How many file descriptors this process may have now. `prlimit` can change that while it runs.
int DescriptorLimit();

// A descriptor that only takes up a place. If it is not valid, errno says why.
Fd PlaceholderDescriptor();

// The shortage (base/shortage.h) that `error` stands for, in words that name the limit.
absl::Status DescribeShortage(int error);

// Tries whether the process can open a few more descriptors. Errors: a shortage.
absl::Status CheckDescriptorsLeft();

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_SYSTEM_DESCRIPTORS_H_
