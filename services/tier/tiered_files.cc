#include "services/tier/tiered_files.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"
#include "services/tier/read_only_file.h"

namespace fulmar::tier {
namespace {

bool IsSegment(std::string_view path) { return log::ParseSegmentName(path.substr(path.rfind('/') + 1)).has_value(); }
std::string FolderOf(const std::string& path) { return path.substr(0, path.rfind('/')); }

}  // namespace

struct TieredFiles::Content {
  std::unique_ptr<common::File> file;
  std::optional<Stub> stub;  // nothing: `file` is the segment itself
};

// Shared by all who have a segment open. When it moves they go on with the stub, or its disk space would stay in use.
struct TieredFiles::Opened {
  std::shared_ptr<const Content> Get() {
    const absl::MutexLock lock(&mutex);
    return content;
  }
  void Set(std::shared_ptr<const Content> other) {
    const absl::MutexLock lock(&mutex);
    content.swap(other);
  }

  absl::Mutex mutex;
  std::shared_ptr<const Content> content ABSL_GUARDED_BY(mutex);
};

class TieredFiles::SegmentFile final : public ReadOnlyFile {
 public:
  SegmentFile(std::string path, std::shared_ptr<Opened> opened, BlockCache& blocks)
      : ReadOnlyFile(std::move(path)), opened_(std::move(opened)), blocks_(blocks) {}

  absl::StatusOr<uint64_t> Size() const override {
    const std::shared_ptr<const Content> content = opened_->Get();
    return content->stub ? content->stub->size() : content->file->Size();
  }

  absl::StatusOr<size_t> PRead(uint64_t offset, size_t size, char* out) const override {
    const std::shared_ptr<const Content> content = opened_->Get();
    if (!content->stub) return content->file->PRead(offset, size, out);
    const Stub& stub = *content->stub;
    size_t done = offset < stub.head.size() ? stub.head.copy(out, size, offset) : 0;
    auto block = std::partition_point(stub.blocks.begin(), stub.blocks.end(),
                                      [&](const Stub::Block& each) { return each.begin + each.size <= offset + done; });
    for (; done < size && block != stub.blocks.end(); ++block) {
      const absl::StatusOr<common::SharedBytes> bytes = blocks_.Get(*block, *content->file);
      if (!bytes.ok())
        return absl::UnavailableError(
            absl::StrCat(path(), " cannot be read from object storage: ", bytes.status().message()));
      done += bytes->view().copy(out + done, size - done, offset + done - block->begin);
    }
    return done;
  }

 private:
  const std::shared_ptr<Opened> opened_;
  BlockCache& blocks_;
};

absl::StatusOr<std::shared_ptr<const TieredFiles::Content>> TieredFiles::ContentOf(const std::string& path) {
  auto content = std::make_shared<Content>();
  FULMAR_ASSIGN_OR_RETURN(content->file, local_.Open(path, common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(const bool moved, Stub::IsIn(*content->file));
  if (moved) {
    FULMAR_ASSIGN_OR_RETURN(content->stub, Stub::Read(*content->file));
  }
  return content;
}

absl::StatusOr<std::shared_ptr<TieredFiles::Opened>> TieredFiles::OpenSegment(const std::string& path) {
  const absl::MutexLock lock(&mutex_);
  std::erase_if(opened_, [](const auto& each) { return each.second.expired(); });
  if (std::shared_ptr<Opened> known = opened_[path].lock()) return known;
  FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<const Content> content, ContentOf(path));
  auto opened = std::make_shared<Opened>();
  opened->Set(std::move(content));
  opened_[path] = opened;
  return opened;
}

absl::StatusOr<std::unique_ptr<common::File>> TieredFiles::Open(const std::string& path, common::OpenMode mode) {
  if (mode != common::OpenMode::kRead || !IsSegment(path)) return local_.Open(path, mode);
  FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<Opened> opened, OpenSegment(path));
  return std::make_unique<SegmentFile>(path, std::move(opened), blocks_);
}

absl::StatusOr<bool> TieredFiles::HasMoved(const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, local_.Open(path, common::OpenMode::kRead));
  return Stub::IsIn(*file);
}

// A stub may be replaced by another meanwhile, but never by a segment.
absl::StatusOr<std::string> TieredFiles::StubOf(const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(const bool moved, HasMoved(path));
  return moved ? common::ReadWholeFile(local_, path) : std::string();
}

absl::StatusOr<std::set<std::string>> TieredFiles::FoldersOf(const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(const std::shared_ptr<const Content> content, ContentOf(path));
  std::set<std::string> folders;
  if (!content->stub) return folders;
  for (const Stub::Block& block : content->stub->blocks) folders.insert(FolderOf(block.object));
  return folders;
}

absl::Status TieredFiles::Remove(const std::string& path) {
  if (!IsSegment(path)) return local_.Remove(path);
  const absl::MutexLock lock(&mutex_);
  opened_.erase(path);
  return local_.Remove(path);
}

absl::Status TieredFiles::Rename(const std::string& from, const std::string& to) {
  if (!IsSegment(from)) return local_.Rename(from, to);
  const absl::MutexLock lock(&mutex_);
  opened_.erase(from);
  const absl::StatusOr<bool> moved = HasMoved(from);
  if (moved.ok() && !*moved) return local_.Rename(from, to);
  // Not found: an earlier attempt may have failed at the sync.
  if (!absl::IsNotFound(moved.status())) FULMAR_RETURN_IF_ERROR(moved.ok() ? local_.Remove(from) : moved.status());
  FULMAR_RETURN_IF_ERROR(local_.SyncDir(FolderOf(from)));
  return absl::NotFoundError(absl::StrCat(from, " is not on the disk"));
}

absl::Status TieredFiles::WriteStub(const std::string& path, std::string_view bytes) {
  local_.Remove(path).IgnoreError();  // of an attempt that failed
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, local_.Open(path, common::OpenMode::kCreate));
  FULMAR_RETURN_IF_ERROR(file->PWrite(0, bytes));
  return file->Sync();
}

absl::Status TieredFiles::MoveOut(const std::string& path, int64_t end, const Pieces& pieces) {
  FULMAR_ASSIGN_OR_RETURN(const std::shared_ptr<Opened> opened, OpenSegment(path));
  const std::shared_ptr<const Content> segment = opened->Get();  // closing it takes time, and comes after the lock
  FULMAR_ASSIGN_OR_RETURN(const std::string stub, MakeStub(SegmentFile(path, opened, blocks_), end, pieces));
  const std::string unfinished = FolderOf(path) + "/stub.tmp";
  FULMAR_RETURN_IF_ERROR(WriteStub(unfinished, stub));
  {
    const absl::MutexLock lock(&mutex_);
    if (opened_[path].lock() != opened) return local_.Remove(unfinished);  // retention was faster
    FULMAR_RETURN_IF_ERROR(local_.Rename(unfinished, path));
    FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<const Content> content, ContentOf(path));
    opened->Set(std::move(content));
  }
  return local_.SyncDir(FolderOf(path));
}

}  // namespace fulmar::tier
