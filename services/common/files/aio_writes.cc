#include "services/common/files/aio_writes.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <utility>

#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"

namespace fulmar::common {
namespace {

// One log has one write under way; a process has few logs.
constexpr unsigned kMostWrites = 64;
constexpr long kXfsMagic = 0x58465342;

// Whether the file takes single blocks past the page cache. A kernel before 6.1 does not say, and is believed to.
bool TakesBlocks(const Fd& fd) {
  struct statx about = {};
  if (statx(fd.get(), "", AT_EMPTY_PATH, STATX_DIOALIGN, &about) != 0 || (about.stx_mask & STATX_DIOALIGN) == 0) return true;
  return about.stx_dio_offset_align <= kBlockBytes && about.stx_dio_mem_align <= kBlockBytes;
}

}  // namespace

// What is still to be written of one Write().
struct AioWrites::PendingWrite {
  int fd;
  const std::string& path;
  uint64_t offset;
  std::string_view rest;
  AsyncFile::Done done;
};

class AioWrites::AioFile final : public AsyncFile {
 public:
  AioFile(AioWrites& writes, Fd fd, std::string path) : writes_(writes), fd_(std::move(fd)), path_(std::move(path)) {}

  void Write(uint64_t offset, std::string_view blocks, Done done) override {
    writes_.Submit(std::make_unique<PendingWrite>(PendingWrite{fd_.get(), path_, offset, blocks, std::move(done)}));
  }

 private:
  AioWrites& writes_;
  const Fd fd_;
  const std::string path_;
};

AioWrites::AioWrites(EventLoop& loop) : loop_(loop), finished_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  // Edge-triggered: nobody has to read the counter.
  if (!finished_.valid() || syscall(SYS_io_setup, kMostWrites, &context_) != 0) context_ = 0;
  if (context_ != 0) FULMAR_CHECK(loop.Watch(finished_.get(), EPOLLIN | EPOLLET, *this), "no descriptor for finished writes");
}

AioWrites::~AioWrites() {
  if (context_ != 0) syscall(SYS_io_destroy, context_);
}

std::unique_ptr<AsyncFile> AioWrites::Open(const std::string& path) {
  if (context_ == 0) return nullptr;
  Fd fd(open(path.c_str(), O_WRONLY | O_DIRECT | O_CLOEXEC));
  struct statfs system = {};
  if (!fd.valid() || fstatfs(fd.get(), &system) != 0) return nullptr;
  if (system.f_type != EXT4_SUPER_MAGIC && system.f_type != kXfsMagic) return nullptr;
  if (!TakesBlocks(fd)) return nullptr;
  return std::make_unique<AioFile>(*this, std::move(fd), path);
}

void AioWrites::Submit(std::unique_ptr<PendingWrite> write) {
  iocb request = {};
  request.aio_data = reinterpret_cast<uint64_t>(write.get());
  request.aio_lio_opcode = IOCB_CMD_PWRITE;
  request.aio_rw_flags = RWF_DSYNC;
  request.aio_fildes = static_cast<uint32_t>(write->fd);
  request.aio_buf = reinterpret_cast<uint64_t>(write->rest.data());
  request.aio_nbytes = write->rest.size();
  request.aio_offset = static_cast<int64_t>(write->offset);
  request.aio_flags = IOCB_FLAG_RESFD;
  request.aio_resfd = static_cast<uint32_t>(finished_.get());
  iocb* requests[] = {&request};
  begun_.fetch_add(1, std::memory_order_release);
  if (syscall(SYS_io_submit, context_, 1, requests) == 1) {
    (void)write.release();  // OnReady() has it
    return;
  }
  // The kernel is short of something for now. Nothing was written yet, so this call may wait instead.
  const iovec piece = {const_cast<char*>(write->rest.data()), write->rest.size()};
  const ssize_t written = pwritev2(write->fd, &piece, 1, static_cast<off_t>(write->offset), RWF_DSYNC);
  loop_.Post([this, write = std::move(write), result = written < 0 ? -errno : written]() mutable { OnResult(std::move(write), result); });
}

void AioWrites::OnResult(std::unique_ptr<PendingWrite> write, int64_t result) {
  if (result > 0 && result < static_cast<int64_t>(write->rest.size())) {
    // A disk that fills up takes what fits. Only the next attempt says why it does not take the rest.
    write->offset += static_cast<uint64_t>(result);
    write->rest.remove_prefix(static_cast<size_t>(result));
    return Submit(std::move(write));
  }
  const int error = result > 0 ? 0 : result < 0 ? static_cast<int>(-result) : EIO;
  std::move(write->done)(error == 0 ? absl::OkStatus() : FileError(error, "io_submit", write->path));
}

void AioWrites::OnReady(uint32_t) {
  std::array<io_event, kMostWrites> events;
  timespec at_once = {};
  long count;
  do {
    count = syscall(SYS_io_getevents, context_, 0, events.size(), events.data(), &at_once);
    (void)begun_.load(std::memory_order_acquire);
    for (long i = 0; i < count; ++i) {
      const io_event& event = events[static_cast<size_t>(i)];
      OnResult(std::unique_ptr<PendingWrite>(reinterpret_cast<PendingWrite*>(event.data)), event.res);
    }
  } while (count == static_cast<long>(events.size()) || (count < 0 && errno == EINTR));
}

}  // namespace fulmar::common
