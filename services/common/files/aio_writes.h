#ifndef FULMAR_COMMON_AIO_WRITES_H_
#define FULMAR_COMMON_AIO_WRITES_H_

#include <linux/aio_abi.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "services/common/files/async_writes.h"
#include "services/common/system/fd.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

// Linux's asynchronous I/O (io_submit), past the page cache, with its completions told on an event loop. Unlike io_uring it is allowed in containers
// by default.
// Borrows: the loop, which runs until the last write is done.
class AioWrites final : public AsyncWrites, private Watcher {
 public:
  explicit AioWrites(EventLoop& loop);
  ~AioWrites() override;  // after every file of it
  AioWrites(const AioWrites&) = delete;
  AioWrites& operator=(const AioWrites&) = delete;

  // Null without kernel support, on file systems that are not known to leave the caller alone (ext4 and XFS do), and on disks whose sectors are
  // larger than kBlockBytes.
  std::unique_ptr<AsyncFile> Open(const std::string& path) override;

 private:
  class AioFile;
  struct PendingWrite;
  void Submit(std::unique_ptr<PendingWrite> write);
  // `result` as the kernel gives it: bytes, or minus errno.
  void OnResult(std::unique_ptr<PendingWrite> write, int64_t result);
  void OnReady(uint32_t events) override;

  EventLoop& loop_;
  aio_context_t context_ = 0;  // 0: not to be had
  const Fd finished_;          // counts the writes that are done
  std::atomic<uint64_t> begun_{0};  // orders what Write() did before OnReady(), also for those who do not see through the kernel
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_AIO_WRITES_H_
