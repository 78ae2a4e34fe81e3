#ifndef FULMAR_INDEX_FULL_DISK_ENV_H_
#define FULMAR_INDEX_FULL_DISK_ENV_H_

#include <algorithm>
#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

namespace fulmar::index {

// For tests: the real file system, on which files grow only into `room` while `full` is set.
class FullDiskFiles : public rocksdb::FileSystemWrapper {
 public:
  FullDiskFiles() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "FullDiskFiles"; }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* debug) override {
    std::unique_ptr<rocksdb::FSWritableFile> file;
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, &file, debug);
    if (status.ok()) *result = std::make_unique<LimitedFile>(*this, std::move(file), path);
    return status;
  }

  rocksdb::IOStatus ReopenWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                       std::unique_ptr<rocksdb::FSWritableFile>* result,
                                       rocksdb::IODebugContext* debug) override {
    std::unique_ptr<rocksdb::FSWritableFile> file;
    rocksdb::IOStatus status = target()->ReopenWritableFile(path, options, &file, debug);
    if (status.ok()) *result = std::make_unique<LimitedFile>(*this, std::move(file), path);
    return status;
  }

  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    const uint64_t size = SizeOf(path);
    rocksdb::IOStatus status = target()->DeleteFile(path, options, debug);
    if (status.ok()) Free(size);
    absl::MutexLock lock(&mutex_);
    if (status.ok() && path.find(".sst") != std::string::npos) deleted_tables_.push_back(size);
    return status;
  }
  rocksdb::IOStatus GetFreeSpace(const std::string& path, const rocksdb::IOOptions& options, uint64_t* free, rocksdb::IODebugContext* debug) override {
    if (!full) return target()->GetFreeSpace(path, options, free, debug);
    *free = room;
    return rocksdb::IOStatus::OK();
  }

  // Waits until so many tables are deleted, and returns the sizes that they had then.
  std::vector<uint64_t> AwaitDeletedTables(size_t count) {
    const auto enough = [&] { return deleted_tables_.size() >= count; };
    absl::MutexLock lock(&mutex_, absl::Condition(&enough));
    return deleted_tables_;
  }

  std::atomic<bool> full = false;
  std::atomic<uint64_t> room = 0;  // bytes that are left
  std::atomic<int> snatched = 0;  // so many times, somebody else takes the space that has just become free
  std::atomic<bool> broken = false;  // no sync succeeds
  std::atomic<int> refused = 0;
  std::atomic<int> late = 0;  // so many syncs find no space, as on file systems that look for it late; what they were for is lost
  std::atomic<int> late_ranges = 0;  // the same for syncs of a range
  std::atomic<uint64_t> most_unsynced = 0;  // bytes of a file that waited for a sync of either kind

 private:
  uint64_t SizeOf(const std::string& path) {
    uint64_t size = 0;
    target()->GetFileSize(path, rocksdb::IOOptions(), &size, nullptr).PermitUncheckedError();
    return size;
  }
  void Free(uint64_t bytes) {
    if (full && !(snatched > 0 && snatched-- > 0)) room += bytes;
  }

  class LimitedFile : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    LimitedFile(FullDiskFiles& disk, std::unique_ptr<rocksdb::FSWritableFile> file, std::string path)
        : FSWritableFileOwnerWrapper(std::move(file)), disk_(disk), path_(std::move(path)) {}
    rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      if (const uint64_t before = disk_.SizeOf(path_); before > size) disk_.Free(before - size);
      return FSWritableFileOwnerWrapper::Truncate(size, options, debug);
    }
    using FSWritableFileOwnerWrapper::PositionedAppend;
    rocksdb::IOStatus PositionedAppend(const rocksdb::Slice& data, uint64_t offset, const rocksdb::IOOptions& options,
                                       rocksdb::IODebugContext* debug) override {
      if (offset == 0) lost_ = false;
      const uint64_t end = offset + data.size();
      disk_.most_unsynced = std::max(disk_.most_unsynced.load(), end - std::min(synced_, end));
      if (disk_.full && disk_.room >= data.size()) disk_.room -= data.size();
      else if (disk_.full) return Refuse(data, offset, options, debug);
      return FSWritableFileOwnerWrapper::PositionedAppend(data, offset, options, debug);
    }
    rocksdb::IOStatus Refuse(const rocksdb::Slice& data, uint64_t offset, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) {
      ++disk_.refused;
      // Half of it still found its place.
      FSWritableFileOwnerWrapper::PositionedAppend({data.data(), data.size() / 2}, offset, options, debug).PermitUncheckedError();
      rocksdb::IOStatus status = rocksdb::IOStatus::NoSpace("No space left on device");
      status.SetRetryable(true);  // as the POSIX file system says it
      return status;
    }

    rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      if (disk_.late_ranges > 0 && disk_.late_ranges-- > 0) {
        lost_ = true;
        return rocksdb::IOStatus::NoSpace("No space left on device");
      }
      synced_ = offset + bytes;
      return FSWritableFileOwnerWrapper::RangeSync(offset, bytes, options, debug);
    }
    rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      if (disk_.broken) return rocksdb::IOStatus::IOError("Input/output error");
      if (disk_.late > 0 && disk_.late-- > 0) {
        lost_ = true;
        return rocksdb::IOStatus::NoSpace("No space left on device");
      }
      // Readers saw it in the page cache until now.
      if (lost_) FSWritableFileOwnerWrapper::PositionedAppend("lost", 0, options, debug).PermitUncheckedError();
      return FSWritableFileOwnerWrapper::Sync(options, debug);
    }
    rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      return disk_.broken ? rocksdb::IOStatus::IOError("Input/output error") : FSWritableFileOwnerWrapper::Fsync(options, debug);
    }

   private:
    FullDiskFiles& disk_;
    const std::string path_;
    bool lost_ = false;
    uint64_t synced_ = 0;
  };

  absl::Mutex mutex_;
  std::vector<uint64_t> deleted_tables_;
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_FULL_DISK_ENV_H_
