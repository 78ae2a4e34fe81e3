#include "services/common/files/block_buffer.h"

#include <malloc.h>
#include <sys/mman.h>

#include <algorithm>

#include "services/common/files/files.h"

namespace fulmar::common {

// Not aligned_alloc(): the jemalloc of conda-forge lacks it, so its free() would get memory of the C library.
BlockBuffer::BlockBuffer(size_t size) : size_(size), memory_(static_cast<char*>(memalign(size < kHugePageBytes ? kBlockBytes : kHugePageBytes, size))) {
  if (size >= kHugePageBytes) (void)madvise(memory_.get(), size, MADV_HUGEPAGE);  // a hint only
  std::fill_n(memory_.get(), size, '\0');
}

}  // namespace fulmar::common
