// Preloaded into a server: from the moment at which the file $FULMAR_FAILING_SYNC exists, fdatasync and fsync of the files in $FULMAR_FAILING_SYNC_DIR
// answer EIO, as a dying disk does. So does pwritev2, which writes and syncs at once; io_submit takes nothing for them.
// While the file $FULMAR_SLOW_SYNC holds two numbers, each of these calls instead takes a random time between them, in milliseconds.
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <random>
#include <string>
#include <string_view>
#include <thread>

#include "tests/preload.h"

namespace {

using fulmar::preload::Real;

bool IsHit(int fd, const char* trigger) {
  static const char* const dir = std::getenv("FULMAR_FAILING_SYNC_DIR");
  if (trigger == nullptr || dir == nullptr || access(trigger, F_OK) != 0) return false;
  char path[4096];
  const ssize_t size = readlink(("/proc/self/fd/" + std::to_string(fd)).c_str(), path, sizeof path);
  return size > 0 && std::string_view(path, static_cast<size_t>(size)).find(dir) != std::string_view::npos;
}

bool Fails(int fd) {
  static const char* const trigger = std::getenv("FULMAR_FAILING_SYNC");
  return IsHit(fd, trigger);
}

std::chrono::milliseconds DelayOf(int fd) {
  static const char* const trigger = std::getenv("FULMAR_SLOW_SYNC");
  int least = 0, most = 0;
  if (!IsHit(fd, trigger) || !(std::ifstream(trigger) >> least >> most)) return {};
  std::random_device random;
  return std::chrono::milliseconds(std::uniform_int_distribution(least, most)(random));
}

int Fail(int error) {
  errno = error;
  return -1;
}

int Sync(int fd, const char* name) {
  std::this_thread::sleep_for(DelayOf(fd));
  return Fails(fd) ? Fail(EIO) : Real<int(int)>(name)(fd);
}

}  // namespace

std::optional<long> fulmar::preload::Answer(long number, const Arguments& arguments) {
  if (number != SYS_io_submit) return std::nullopt;
  const iocb& request = **reinterpret_cast<iocb**>(arguments[2]);
  const auto fd = static_cast<int>(request.aio_fildes);
  if (Fails(fd)) return Fail(EAGAIN);
  const std::chrono::milliseconds delay = DelayOf(fd);
  if (delay.count() == 0) return std::nullopt;
  // A slow disk holds up the write, and not its caller.
  std::thread([delay, context = arguments[0], late = iocb(request)]() mutable {
    std::this_thread::sleep_for(delay);
    iocb* requests[] = {&late};
    Real<long(long, ...)>("syscall")(SYS_io_submit, context, 1, requests);
  }).detach();
  return 1;
}

extern "C" {
int fdatasync(int fd) { return Sync(fd, "fdatasync"); }
int fsync(int fd) { return Sync(fd, "fsync"); }

ssize_t pwritev2(int fd, const iovec* pieces, int count, off_t offset, int flags) {
  return Fails(fd) ? Fail(EIO) : Real<ssize_t(int, const iovec*, int, off_t, int)>("pwritev2")(fd, pieces, count, offset, flags);
}
}
