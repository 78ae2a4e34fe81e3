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

std::string HeadingOf(std::string_view text) {
  return absl::StrCat("# Written by `fulmar mirror check`, which replaces it only until you edit it (",
                      absl::Hex(common::Crc32c(text), absl::kZeroPad8), ").");
}

std::string WithHeading(std::string_view text) { return absl::StrCat(HeadingOf(text), "\n", text); }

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

absl::Status WriteFile(common::Files& disk, const std::string& path, const FileToWrite& file, WrittenFiles& result) {
  const absl::StatusOr<std::string> old = common::ReadWholeFile(disk, path);
  if (!old.ok() && !absl::IsNotFound(old.status())) return old.status();
  const bool is_edited = old.ok() && *old != WithHeading(old->substr(old->find('\n') + 1));
  const bool is_outdated = is_edited && old->find(HeadingOf(file.text)) == std::string::npos;
  const std::string beside = path + ".new";
  if (is_edited) result.kept.push_back(path);
  if (is_outdated) {
    result.findings.insert(
        Decision(absl::StrCat("edited:", file.name),
                 absl::StrCat(path, " has been edited, and lacks what is new in ", beside,
                              "; take that over together with the first line, which shows that you have")));
  } else if (unlink(beside.c_str()) != 0 && errno != ENOENT) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot remove ", beside));
  }
  if (is_edited && !is_outdated) return absl::OkStatus();
  result.written.push_back(is_outdated ? beside : path);
  return Replace(result.written.back(), WithHeading(file.text), file.has_secrets ? 0600 : 0644);
}

}  // namespace

absl::StatusOr<WrittenFiles> WriteFiles(const std::string& folder, const std::vector<FileToWrite>& files) {
  common::PosixFiles disk;
  WrittenFiles result;
  FULMAR_RETURN_IF_ERROR(disk.MakeDirs(folder));
  for (const FileToWrite& file : files) FULMAR_RETURN_IF_ERROR(WriteFile(disk, folder + "/" + file.name, file, result));
  FULMAR_RETURN_IF_ERROR(disk.SyncDir(folder));
  return result;
}

}  // namespace fulmar::mirror
