#ifndef FULMAR_COMMON_FILES_H_
#define FULMAR_COMMON_FILES_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace fulmar::common {

// What a file system reads and writes at least.
inline constexpr size_t kBlockBytes = 4096;

// One open file. Calls block. Threads: PRead from any, the others from one thread at a time.
// Errors: NotFound, AlreadyExists, ResourceExhausted (ENOSPC, EDQUOT), DataLoss (EIO), PermissionDenied,
// Unavailable (a shortage, see base/shortage.h), else Unknown; the text names the path, the call and errno. A short PRead at the end of the file returns what is there.
class File {
 public:
  virtual ~File() = default;  // closes
  virtual absl::StatusOr<size_t> PRead(uint64_t offset, size_t size, char* out) const = 0;
  // Writes all or fails; after an error the range is undefined.
  virtual absl::Status PWrite(uint64_t offset, std::string_view data) = 0;
  // PWrite() of whole blocks, past the page cache where the file system can: nothing is copied there, and a later Sync() has less to do. Their
  // address, their size and `offset` are multiples of kBlockBytes.
  virtual absl::Status PWriteBlocks(uint64_t offset, std::string_view blocks) = 0;
  // fdatasync. After an error the unsynced bytes may be lost, and a retry would not say so. After a full disk or a shortage: write them again first.
  virtual absl::Status Sync() = 0;
  virtual absl::Status Truncate(uint64_t size) = 0;
  // Writes `size` zeros at `offset`, both multiples of kBlockBytes, as PWriteBlocks() does, and syncs them: real blocks and not a hole, so that later
  // writes there neither allocate nor change metadata. After an error, which ResourceExhausted is the usual one of, size and content are undefined
  // and space may be taken: remove the file.
  virtual absl::Status ZeroFill(uint64_t offset, uint64_t size) = 0;
  // Like ZeroFill() at the end of the file, but only reserves the blocks. That takes hardly any time, but the first write to each of them changes
  // metadata, which makes its sync slower. Unimplemented: the file system cannot, and nothing has changed.
  virtual absl::Status Allocate(uint64_t /*offset*/, uint64_t /*size*/) { return absl::UnimplementedError("space cannot be reserved"); }
  // Where the first block begins that Allocate() has reserved and nobody has written; Size() if none is known.
  virtual absl::StatusOr<uint64_t> WrittenSize() const { return Size(); }
  virtual absl::StatusOr<uint64_t> Size() const = 0;
  virtual const std::string& path() const = 0;
};

enum class OpenMode { kRead, kReadWrite, kCreate /* must not exist */, kCreateOrOpen };

// The file system as the core sees it. Real: PosixFiles. Simulated: SimFiles (power loss, EIO, ENOSPC, bit flips).
class Files {
 public:
  virtual ~Files() = default;
  virtual absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) = 0;
  // Makes the folders of `dir` that are missing; they are durable on return.
  virtual absl::Status MakeDirs(const std::string& dir) = 0;
  // Names (not paths) of the entries of `dir`, sorted.
  virtual absl::StatusOr<std::vector<std::string>> List(const std::string& dir) = 0;
  virtual absl::StatusOr<bool> Exists(const std::string& path) = 0;
  // A file or an empty folder.
  virtual absl::Status Remove(const std::string& path) = 0;
  virtual absl::Status Rename(const std::string& from, const std::string& to) = 0;
  // Makes creations, removals and renames inside `dir` durable.
  virtual absl::Status SyncDir(const std::string& dir) = 0;
  virtual absl::StatusOr<uint64_t> FreeBytes(const std::string& dir) = 0;
  // Holds an exclusive lock on `path` (created if missing) while the result lives. Unavailable, unless it is a shortage: someone else has it.
  virtual absl::StatusOr<std::unique_ptr<File>> Lock(const std::string& path) = 0;
};

// Small helpers on top of the interface.
absl::StatusOr<std::string> ReadWholeFile(Files& files, const std::string& path);
// Writes a new file next to `path`, syncs it, renames it over `path` and syncs the folder: old or new, never half.
absl::Status ReplaceFile(Files& files, const std::string& path, std::string_view data);

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_FILES_H_
