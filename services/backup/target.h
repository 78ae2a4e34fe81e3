#ifndef FULMAR_BACKUP_TARGET_H_
#define FULMAR_BACKUP_TARGET_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace fulmar::backup {

// The right to make the next generation of a target. If it is destroyed without Release(), it ends as after a crash.
class TargetLock {
 public:
  virtual ~TargetLock() = default;
  // Above that of every published generation.
  virtual int64_t generation() const = 0;
  // Call it between two steps of work; it is cheap most of the time. Errors: as Confirm().
  virtual absl::Status Renew() = 0;
  // Errors: Cancelled (this run was silent for too long, and another one has taken over), as Target.
  virtual absl::Status Confirm() = 0;
  // Removes the pieces that this run has added, unless its manifest has arrived. Does nothing where a lock can pass to
  // another run, which may be using them.
  virtual void RemoveNewPieces() {}
  virtual void Release() = 0;
};

// A folder or a bucket with backups. Paths are relative to it. Threads: one at a time; calls block.
class Target {
 public:
  virtual ~Target() = default;
  // For messages.
  virtual std::string NameOf(std::string_view path) const = 0;
  // The first `most` bytes. Errors: NotFound, DataLoss (the disk cannot read it), and those of the storage.
  virtual absl::StatusOr<std::string> Read(std::string_view path, uint64_t most) = 0;
  // Durable and whole when it returns OK. After an error, the file is as before or whole.
  virtual absl::Status Write(std::string_view path, std::string_view bytes) = 0;
  // Durable when it returns OK, which it also does if there is no such file.
  virtual absl::Status Remove(std::string_view path) = 0;
  // The names in a folder, sorted. None if there is no such folder.
  virtual absl::StatusOr<std::vector<std::string>> List(std::string_view folder) = 0;
  // Null: another run has the lock.
  virtual absl::StatusOr<std::unique_ptr<TargetLock>> TryLock() = 0;
};

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_TARGET_H_
