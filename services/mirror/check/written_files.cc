#include "services/mirror/check/written_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/files/posix_files.h"

namespace fulmar::mirror {
namespace {

std::string WithHeading(std::string_view text) {
  return absl::StrCat("# Written by `fulmar mirror check`, which replaces it only until you edit it (",
                      absl::Hex(common::Crc32c(text), absl::kZeroPad8), ").\n", text);
}

absl::Status CheckNotEdited(common::Files& files, const std::string& path) {
  const absl::StatusOr<std::string> old = common::ReadWholeFile(files, path);
  if (!old.ok()) return absl::IsNotFound(old.status()) ? absl::OkStatus() : old.status();
  if (*old == WithHeading(old->substr(old->find('\n') + 1))) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      path, " has been edited or is not from this command, so nothing is written; remove it, or name another folder"));
}

// common::Files would let the owner's group read the new file.
absl::Status Replace(const std::string& path, std::string_view text, mode_t mode) {
  std::string temporary = path + ".XXXXXX";
  const int fd = mkstemp(temporary.data());
  if (fd < 0) return absl::ErrnoToStatus(errno, absl::StrCat("cannot write ", path));
  for (ssize_t written = 0; !text.empty() && (written = write(fd, text.data(), text.size())) > 0;)
    text.remove_prefix(static_cast<size_t>(written));
  const bool is_done =
      text.empty() && fchmod(fd, mode) == 0 && fsync(fd) == 0 && rename(temporary.c_str(), path.c_str()) == 0;
  const int error = errno;
  close(fd);
  if (is_done) return absl::OkStatus();
  unlink(temporary.c_str());
  return absl::ErrnoToStatus(error, absl::StrCat("cannot write ", path));
}

}  // namespace

absl::Status WriteFiles(const std::string& folder, const std::vector<FileToWrite>& files) {
  common::PosixFiles disk;
  FULMAR_RETURN_IF_ERROR(disk.MakeDirs(folder));
  for (const FileToWrite& file : files) FULMAR_RETURN_IF_ERROR(CheckNotEdited(disk, folder + "/" + file.name));
  for (const FileToWrite& file : files)
    FULMAR_RETURN_IF_ERROR(Replace(folder + "/" + file.name, WithHeading(file.text), file.has_secrets ? 0600 : 0644));
  return disk.SyncDir(folder);
}

}  // namespace fulmar::mirror
