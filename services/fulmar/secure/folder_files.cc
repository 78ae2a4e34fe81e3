#include "services/fulmar/secure/folder_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"

namespace fulmar::secure {
namespace {

absl::Status SetMode(const std::string& path, mode_t mode) {
  return chmod(path.c_str(), mode) == 0 ? absl::OkStatus() : absl::ErrnoToStatus(errno, "chmod " + path);
}

constexpr char kBeforeChecksum[] = "# `fulmar secure` keeps this file up to date until you edit it. Checksum: ";

std::string WithChecksum(const std::string& text) {
  return absl::StrFormat("%s%s%08x\n", text, kBeforeChecksum, common::Crc32c(text));
}

}  // namespace

FolderFiles::FolderFiles(std::string folder) : folder_(std::move(folder)), earlier_umask_(umask(0077)) {}

FolderFiles::~FolderFiles() { umask(earlier_umask_); }

absl::StatusOr<std::unique_ptr<FolderFiles>> FolderFiles::Open(const std::string& folder) {
  std::unique_ptr<FolderFiles> made(new FolderFiles(folder));
  FULMAR_RETURN_IF_ERROR(made->files_.MakeDirs(folder));
  if (struct stat found = {}; stat(folder.c_str(), &found) == 0 && (found.st_mode & S_IWOTH) != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("everybody may write to ", folder, ", and could put keys of their own there; name a new folder"));
  }
  FULMAR_ASSIGN_OR_RETURN(made->lock_, made->files_.Lock(made->PathOf(".lock")));
  return made;
}

absl::Status FolderFiles::MakeSharedFolder(const std::string& name) {
  FULMAR_RETURN_IF_ERROR(files_.MakeDirs(PathOf(name)));
  return SetMode(PathOf(name), 0750);
}

absl::StatusOr<std::string> FolderFiles::Read(const std::string& name) {
  absl::StatusOr<std::string> text = common::ReadWholeFile(files_, PathOf(name));
  return absl::IsNotFound(text.status()) ? "" : text;
}

absl::StatusOr<bool> FolderFiles::Write(const std::string& name, const std::string& text, Readers readers) {
  FULMAR_ASSIGN_OR_RETURN(const std::string present, Read(name));
  if (present == text) return false;
  // The file gets its name only after its mode. A run that was interrupted in between left a draft, which goes here.
  const std::string path = PathOf(name), draft = path + ".draft";
  FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files_, draft, text));
  if (struct stat old = {}; stat(path.c_str(), &old) == 0) std::ignore = chown(draft.c_str(), old.st_uid, old.st_gid);
  FULMAR_RETURN_IF_ERROR(SetMode(draft, std::to_underlying(readers)));
  FULMAR_RETURN_IF_ERROR(files_.Rename(draft, path));
  FULMAR_RETURN_IF_ERROR(files_.SyncDir(std::filesystem::path(path).parent_path()));
  return true;
}

absl::Status FolderFiles::Remove(const std::string& name) {
  if (const absl::Status removed = files_.Remove(PathOf(name)); !absl::IsNotFound(removed))
    FULMAR_RETURN_IF_ERROR(removed);
  return files_.SyncDir(folder_);
}

absl::StatusOr<FolderFiles::Refreshed> FolderFiles::Refresh(const std::string& name, std::string text,
                                                            Readers readers) {
  FULMAR_ASSIGN_OR_RETURN(const std::string present, Read(name));
  // An edit that the operator has also made in the original is not lost.
  const bool may_write =
      present.empty() || present == text || present == WithChecksum(present.substr(0, present.rfind(kBeforeChecksum)));
  if (!may_write) return Refreshed::kEdited;
  if (!text.ends_with('\n')) text += '\n';
  FULMAR_ASSIGN_OR_RETURN(const bool is_written, Write(name, WithChecksum(text), readers));
  return is_written ? Refreshed::kWritten : Refreshed::kSame;
}

}  // namespace fulmar::secure
