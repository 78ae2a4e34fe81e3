#include "services/backup/folder_target.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/backup/catalog.h"
#include "services/common/base/status.h"

namespace fulmar::backup {
namespace {

class FolderLock final : public TargetLock {
 public:
  // `pieces`: those that the target has now, sorted.
  FolderLock(Target& target, std::unique_ptr<common::File> file, int64_t generation, std::vector<std::string> pieces)
      : target_(target), file_(std::move(file)), generation_(generation), pieces_before_(std::move(pieces)) {}

  int64_t generation() const override { return generation_; }
  absl::Status Renew() override { return absl::OkStatus(); }
  absl::Status Confirm() override { return absl::OkStatus(); }
  void Release() override { file_.reset(); }

  void RemoveNewPieces() override {
    if (!absl::IsNotFound(target_.Read(ManifestPath(generation_), 1).status())) return;
    for (const std::string& name : target_.List(kPiecesFolder).value_or(std::vector<std::string>())) {
      const std::optional<PieceName> piece = PieceName::Parse(name);
      const bool is_new = !std::binary_search(pieces_before_.begin(), pieces_before_.end(), name);
      if (piece && piece->generation == generation_ && is_new) target_.Remove(piece->Path()).IgnoreError();
    }
  }

 private:
  Target& target_;
  std::unique_ptr<common::File> file_;
  const int64_t generation_;
  const std::vector<std::string> pieces_before_;
};

// Of common::ReplaceFile().
bool IsUnfinished(std::string_view name) {
  const std::string_view finished = absl::StripSuffix(name, ".new");
  return finished != name && (PieceName::Parse(finished) || ParseManifestName(finished));
}

}  // namespace

std::string FolderTarget::NameOf(std::string_view path) const { return absl::StrCat(dir_, "/", path); }

absl::StatusOr<std::string> FolderTarget::Read(std::string_view path, uint64_t most) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files_.Open(NameOf(path), common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  std::string bytes(std::min(size, most), '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file->PRead(0, bytes.size(), bytes.data()));
  bytes.resize(got);
  return bytes;
}

absl::Status FolderTarget::Write(std::string_view path, std::string_view bytes) {
  absl::Status written = common::ReplaceFile(files_, NameOf(path), bytes);
  if (absl::IsResourceExhausted(written)) files_.Remove(NameOf(path) + ".new").IgnoreError();
  return written;
}

absl::Status FolderTarget::Remove(std::string_view path) {
  if (absl::Status removed = files_.Remove(NameOf(path)); !removed.ok() && !absl::IsNotFound(removed)) return removed;
  return files_.SyncDir(NameOf(path.substr(0, path.find('/'))));
}

absl::StatusOr<std::vector<std::string>> FolderTarget::List(std::string_view folder) {
  absl::StatusOr<std::vector<std::string>> names = files_.List(NameOf(folder));
  if (absl::IsNotFound(names.status())) return std::vector<std::string>();
  return names;
}

// A run that was killed may have given a file its name without making that durable, and this run builds on it.
absl::Status FolderTarget::CleanUpAfterCrash(std::string_view folder) {
  FULMAR_RETURN_IF_ERROR(files_.MakeDirs(NameOf(folder)));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, List(folder));
  for (const std::string& name : names) {
    if (IsUnfinished(name)) FULMAR_RETURN_IF_ERROR(Remove(absl::StrCat(folder, "/", name)));
  }
  return files_.SyncDir(NameOf(folder));
}

absl::StatusOr<std::unique_ptr<TargetLock>> FolderTarget::TryLock() {
  FULMAR_RETURN_IF_ERROR(files_.MakeDirs(dir_));
  absl::StatusOr<std::unique_ptr<common::File>> file = files_.Lock(NameOf("LOCK"));
  if (absl::IsUnavailable(file.status())) return std::unique_ptr<TargetLock>();
  FULMAR_RETURN_IF_ERROR(file.status());
  FULMAR_RETURN_IF_ERROR(CleanUpAfterCrash(kPiecesFolder));
  FULMAR_RETURN_IF_ERROR(CleanUpAfterCrash(kGenerationsFolder));
  FULMAR_ASSIGN_OR_RETURN(const int64_t newest, NewestGeneration(*this));
  FULMAR_ASSIGN_OR_RETURN(std::vector<std::string> pieces, List(kPiecesFolder));
  return std::make_unique<FolderLock>(*this, *std::move(file), newest + 1, std::move(pieces));
}

}  // namespace fulmar::backup
