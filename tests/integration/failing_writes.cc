// Preloaded into a server, this numbers the calls that change files below the folder $FULMAR_WRITES_DIR, from 1.
// Before call $FULMAR_KILLING_WRITE, it kills the server. From call $FULMAR_FIRST_FULL_WRITE on, every call that may
// need space answers ENOSPC, as on a file system that copies on write. Standard error names the call that was hit.
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "tests/preload.h"

namespace {

using fulmar::preload::Real;

long Setting(const char* name) {
  const char* const text = std::getenv(name);
  return text == nullptr ? 0 : std::strtol(text, nullptr, 10);
}

std::string PathOf(int fd) {
  std::array<char, 4096> path{};
  const ssize_t size = readlink(("/proc/self/fd/" + std::to_string(fd)).c_str(), path.data(), path.size());
  return {path.data(), size > 0 ? static_cast<size_t>(size) : 0};
}

// Counts the call, and says whether the disk is full by now.
bool Count(const char* call, const std::string& path) {
  static const char* const dir = std::getenv("FULMAR_WRITES_DIR");
  static const long killing = Setting("FULMAR_KILLING_WRITE");
  static const long first_full = Setting("FULMAR_FIRST_FULL_WRITE");
  static std::atomic<long> calls = 0;
  if (dir == nullptr || !std::string_view(path).starts_with(dir)) return false;
  const long number = ++calls;
  const bool kills = killing != 0 && number >= killing;  // Another thread may overtake the one with that number.
  if (kills || number == first_full) dprintf(STDERR_FILENO, "hit write: %s %s\n", call, path.c_str());
  if (kills) kill(getpid(), SIGKILL);
  return first_full != 0 && number >= first_full;
}

template <class Result, class... Arguments>
Result NeedingSpace(const char* call, const std::string& path, Arguments... arguments) {
  if (!Count(call, path)) return Real<Result(Arguments...)>(call)(arguments...);
  errno = ENOSPC;
  return -1;
}

template <class... Arguments>
int NeedingNoSpace(const char* call, const std::string& path, Arguments... arguments) {
  Count(call, path);
  return Real<int(Arguments...)>(call)(arguments...);
}

}  // namespace

// The server repeats a refused asynchronous write with one of the calls below.
std::optional<long> fulmar::preload::Answer(long number, const Arguments& arguments) {
  if (number != SYS_io_submit) return std::nullopt;
  const iocb& request = **reinterpret_cast<iocb**>(arguments[2]);  // NOLINT(performance-no-int-to-ptr)
  if (!Count("io_submit", PathOf(static_cast<int>(request.aio_fildes)))) return std::nullopt;
  errno = EAGAIN;
  return -1;
}

// NOLINTBEGIN(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" {
ssize_t write(int fd, const void* data, size_t size) {
  return NeedingSpace<ssize_t>("write", PathOf(fd), fd, data, size);
}
ssize_t pwrite(int fd, const void* data, size_t size, off_t offset) {
  return NeedingSpace<ssize_t>("pwrite", PathOf(fd), fd, data, size, offset);
}
ssize_t pwritev(int fd, const iovec* pieces, int count, off_t offset) {
  return NeedingSpace<ssize_t>("pwritev", PathOf(fd), fd, pieces, count, offset);
}
ssize_t pwritev2(int fd, const iovec* pieces, int count, off_t offset, int flags) {
  return NeedingSpace<ssize_t>("pwritev2", PathOf(fd), fd, pieces, count, offset, flags);
}
int fallocate(int fd, int mode, off_t offset, off_t size) {
  return NeedingSpace<int>("fallocate", PathOf(fd), fd, mode, offset, size);
}
int ftruncate(int fd, off_t size) noexcept { return NeedingNoSpace("ftruncate", PathOf(fd), fd, size); }
int rename(const char* from, const char* to) noexcept { return NeedingNoSpace("rename", to, from, to); }
int unlink(const char* path) noexcept { return NeedingNoSpace("unlink", path, path); }
}
// NOLINTEND(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
