// Preloaded into a server, this adds the seconds in the file $FULMAR_TEST_CLOCK to its wall clock. The file has one
// number of eight bytes, which a test may change at any time.
#include <fcntl.h>
#include <sys/mman.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace {

const std::atomic<int64_t>& Shift() {
  static const void* const mapped = [] {
    const char* const path = std::getenv("FULMAR_TEST_CLOCK");
    if (path == nullptr) std::abort();
    return mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, open(path, O_RDONLY | O_CLOEXEC), 0);
  }();
  return *static_cast<const std::atomic<int64_t>*>(mapped);
}

}  // namespace

// NOLINTNEXTLINE(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" int timespec_get(timespec* now, int base) noexcept {
  clock_gettime(CLOCK_REALTIME, now);
  now->tv_sec += Shift();
  return base;
}
