#include "services/index/rocks/rocks_files.h"

#include <algorithm>
#include <cstring>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "rocksdb/env.h"
#include "services/common/base/shortage.h"
#include "services/common/encoding/crc32c.h"

namespace fulmar::index {
namespace {

uint64_t ThisThread() { return rocksdb::Env::Default()->GetThreadID(); }

bool MayPass(const rocksdb::Status& status) { return SaysDiskFull(status) || SaysShortage(status); }

}  // namespace

// An attempt that failed may have written a part, so every attempt says where its bytes go.
class PatientFiles::File : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  File(PatientFiles& files, std::unique_ptr<rocksdb::FSWritableFile> file, std::string path)
      : FSWritableFileOwnerWrapper(std::move(file)), files_(files), path_(std::move(path)) {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = files_.Insist([&] { return target()->PositionedAppend(data, end_, options, debug); });
    if (!status.ok()) return status;
    end_ += data.size();
    checksum_ = common::Crc32cExtend(checksum_, {data.data(), data.size()});
    return status;
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, const rocksdb::DataVerificationInfo&,
                           rocksdb::IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = FSWritableFileOwnerWrapper::Truncate(size, options, debug);
    if (status.ok()) end_ = size;
    return status;
  }
  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return Insist(options, debug, [&] { return target()->Sync(options, debug); });
  }
  rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return Insist(options, debug, [&] { return target()->Fsync(options, debug); });
  }
  // The kernel reports a failed write only once, and may do so here instead of at the sync.
  rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return Insist(options, debug, [&] { return target()->RangeSync(offset, bytes, options, debug); });
  }

 private:
  // Some file systems look for space only when a file is synced. The kernel then counts what it could not write as written, and the next sync would
  // report success; so everything is written again before that.
  rocksdb::IOStatus Insist(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug, absl::FunctionRef<rocksdb::IOStatus()> sync) {
    return files_.Insist([&] {
      rocksdb::IOStatus status = lost_ ? WriteAgain(options, debug) : rocksdb::IOStatus::OK();
      if (status.ok()) status = sync();
      lost_ = MayPass(status);
      return status;
    });
  }

  // From the page cache, which usually still has it.
  rocksdb::IOStatus WriteAgain(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) {
    std::unique_ptr<rocksdb::FSRandomAccessFile> reader;
    rocksdb::IOStatus status = files_.target()->NewRandomAccessFile(path_, rocksdb::FileOptions(), &reader, debug);
    std::vector<char> scratch(1 << 20);
    uint32_t checksum = 0;
    for (uint64_t at = 0; status.ok() && at < end_;) {
      rocksdb::Slice piece;
      status = reader->Read(at, std::min<uint64_t>(scratch.size(), end_ - at), options, &piece, scratch.data(), debug);
      if (!status.ok() || piece.empty()) break;
      checksum = common::Crc32cExtend(checksum, {piece.data(), piece.size()});
      status = target()->PositionedAppend(piece, at, options, debug);
      at += piece.size();
    }
    if (!status.ok() || checksum == checksum_) return status;
    return rocksdb::IOStatus::IOError(path_, "a full disk has lost a part of it");
  }

  PatientFiles& files_;
  const std::string path_;
  uint64_t end_ = 0;
  uint32_t checksum_ = 0;
  bool lost_ = false;  // what was written since the last sync
};

class PatientFiles::Table : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  Table(PatientFiles& files, std::unique_ptr<rocksdb::FSRandomAccessFile> file) : FSRandomAccessFileOwnerWrapper(std::move(file)), files_(files) {}

  rocksdb::IOStatus Read(uint64_t offset, size_t size, const rocksdb::IOOptions& options, rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* debug) const override {
    const auto read = [&] { return target()->Read(offset, size, options, result, scratch, debug); };
    rocksdb::IOStatus status = read();
    return SaysShortage(status) ? files_.Insist(read) : status;
  }

 private:
  PatientFiles& files_;
};

bool SaysShortage(const rocksdb::Status& status) {
  // RocksDB has no codes for these, and ends its text with the system's.
  return status.IsIOError() && std::ranges::any_of(kErrnosOfShortage, [&](int error) { return absl::EndsWith(status.ToString(), std::strerror(error)); });
}

bool SaysDiskFull(const rocksdb::Status& status) {
  // RocksDB has no code for a quota that is used up.
  return status.IsNoSpace() || (status.IsIOError() && absl::StrContains(status.ToString(), "quota exceeded"));
}

void PatientFiles::BeginOpening(absl::AnyInvocable<bool()> make_room) {
  absl::MutexLock lock(&mutex_);
  make_room_ = std::move(make_room);
  opener_ = ThisThread();
}

void PatientFiles::EndOpening() {
  absl::MutexLock lock(&mutex_);
  opener_ = std::nullopt;
  make_room_ = nullptr;
}

void PatientFiles::Stop() {
  absl::MutexLock lock(&mutex_);
  stopped_ = true;
}

rocksdb::IOStatus PatientFiles::NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                                std::unique_ptr<rocksdb::FSWritableFile>* result, rocksdb::IODebugContext* debug) {
  std::unique_ptr<rocksdb::FSWritableFile> file;
  rocksdb::IOStatus status = Insist([&] { return target()->NewWritableFile(path, options, &file, debug); });
  if (status.ok()) *result = std::make_unique<File>(*this, std::move(file), path);
  return status;
}

rocksdb::IOStatus PatientFiles::NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                                                    std::unique_ptr<rocksdb::FSRandomAccessFile>* result, rocksdb::IODebugContext* debug) {
  std::unique_ptr<rocksdb::FSRandomAccessFile> file;
  rocksdb::IOStatus status = Insist([&] { return target()->NewRandomAccessFile(path, options, &file, debug); });
  if (status.ok()) *result = std::make_unique<Table>(*this, std::move(file));
  return status;
}

rocksdb::IOStatus PatientFiles::RenameFile(const std::string& from, const std::string& to, const rocksdb::IOOptions& options,
                                           rocksdb::IODebugContext* debug) {
  return Insist([&] { return target()->RenameFile(from, to, options, debug); });
}

rocksdb::IOStatus PatientFiles::Insist(absl::FunctionRef<rocksdb::IOStatus()> attempt) {
  bool waiting = false;
  while (true) {
    rocksdb::IOStatus status = attempt();
    absl::MutexLock lock(&mutex_);
    if (SaysDiskFull(status) && opener_ == ThisThread() && make_room_()) continue;
    // The opener would have to wait for others before it could fail itself.
    if (MayPass(status) && opener_ == ThisThread()) stopped_ = true;
    if (!MayPass(status) || stopped_) {
      if (waiting && --waiting_ == 0) on_wait_(rocksdb::IOStatus::OK());
      return status;
    }
    if (!waiting) ++waiting_;
    waiting = true;
    on_wait_(status);
    mutex_.AwaitWithTimeout(absl::Condition(&stopped_), retry_);
  }
}

}  // namespace fulmar::index
