#ifndef FULMAR_TIER_TIERED_FILES_H_
#define FULMAR_TIER_TIERED_FILES_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "services/common/files/files.h"
#include "services/tier/block_cache.h"
#include "services/tier/pieces.h"

namespace fulmar::tier {

// The files of `local`, in which a segment that has moved to object storage reads as it did before. So the log knows
// nothing of object storage.
//
// Whatever is wrong with the storage is Unavailable here: NotFound would make consumers skip the message as deleted,
// and DataLoss would make a replica give up its log.
// Borrows: `local` and `blocks`; it outlives the files that it has opened. Threads: any.
class TieredFiles final : public common::Files {
 public:
  TieredFiles(common::Files& local, BlockCache& blocks) : local_(local), blocks_(blocks) {}

  // Replaces a closed segment, which ends at the position `end`, by its stub. After a crash, one of the two is there.
  // A stub is replaced by one that uses `pieces`.
  // Threads: one at a time. Errors: as MakeStub().
  absl::Status MoveOut(const std::string& path, int64_t end, const Pieces& pieces);
  absl::StatusOr<bool> HasMoved(const std::string& path);
  // The bytes of the stub at `path`; empty: the segment is on the disk.
  absl::StatusOr<std::string> StubOf(const std::string& path);
  // Durable when it returns, except for its name, which is not that of a segment.
  absl::Status WriteStub(const std::string& path, std::string_view bytes);
  // Where a segment is in the storage; none: it is on the disk.
  absl::StatusOr<std::set<std::string>> FoldersOf(const std::string& path);

  absl::StatusOr<std::unique_ptr<common::File>> Open(const std::string& path, common::OpenMode mode) override;
  absl::Status Remove(const std::string& path) override;
  // A stub is no room for a new segment: it is removed instead, and the answer is NotFound.
  absl::Status Rename(const std::string& from, const std::string& to) override;

  absl::Status MakeDirs(const std::string& dir) override { return local_.MakeDirs(dir); }
  absl::StatusOr<std::vector<std::string>> List(const std::string& dir) override { return local_.List(dir); }
  absl::StatusOr<bool> Exists(const std::string& path) override { return local_.Exists(path); }
  absl::Status SyncDir(const std::string& dir) override { return local_.SyncDir(dir); }
  absl::StatusOr<uint64_t> FreeBytes(const std::string& dir) override { return local_.FreeBytes(dir); }
  absl::StatusOr<std::unique_ptr<common::File>> Lock(const std::string& path) override { return local_.Lock(path); }

 private:
  struct Content;
  struct Opened;
  class SegmentFile;
  absl::StatusOr<std::shared_ptr<const Content>> ContentOf(const std::string& path);
  absl::StatusOr<std::shared_ptr<Opened>> OpenSegment(const std::string& path);

  common::Files& local_;
  BlockCache& blocks_;
  absl::Mutex mutex_;  // also while the name of a segment is given to another file
  std::map<std::string, std::weak_ptr<Opened>> opened_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_TIERED_FILES_H_
