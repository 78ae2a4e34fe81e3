#ifndef FULMAR_COMMON_ASYNC_WRITES_H_
#define FULMAR_COMMON_ASYNC_WRITES_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/common/files/files.h"

namespace fulmar::common {

// An open file that is written while no thread waits. It shares its bytes with every File of the same path; only one of them writes at a time.
class AsyncFile {
 public:
  // On any thread, and never from within Write(). Errors as File's; after one the range is undefined. After a full disk or a shortage,
  // all of it may be written again. Any other error is final.
  using Done = absl::AnyInvocable<void(absl::Status) &&>;

  virtual ~AsyncFile() = default;  // with no write under way
  // Writes `blocks` and makes them durable. Their address, their size and `offset` are multiples of kBlockBytes; they live until `done`. The range
  // has been written before (File::ZeroFill()): otherwise the caller may wait after all.
  virtual void Write(uint64_t offset, std::string_view blocks, Done done) = 0;
};

// Durable writes without a thread that waits for them: for a few blocks at a time, where waking a thread costs more than the write itself.
// Real: AioWrites. Simulated: SimAsyncWrites.
class AsyncWrites {
 public:
  virtual ~AsyncWrites() = default;
  // Null where it cannot be had; File's calls are the way then. Any thread.
  virtual std::unique_ptr<AsyncFile> Open(const std::string& path) = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_ASYNC_WRITES_H_
