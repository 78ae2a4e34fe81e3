#include "services/fulmar/commands/folder_owner.h"

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <filesystem>

#include "absl/strings/str_cat.h"

namespace fulmar {

absl::Status WriteAsOwnerOf(const std::string& folder) {
  if (geteuid() != 0) return absl::OkStatus();
  std::error_code ignored;
  std::filesystem::path path = std::filesystem::absolute(folder, ignored);
  struct stat owner = {};
  while (stat(path.c_str(), &owner) != 0 && path.has_relative_path()) path = path.parent_path();
  if (owner.st_uid == 0) return absl::OkStatus();

  // Another user for files takes root's rights over files away, so they are set again.
  __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> rights = {};
  const bool has_rights = syscall(SYS_capget, &header, rights.data()) == 0;
  setfsgid(owner.st_gid);
  setfsuid(owner.st_uid);
  const bool is_owner = static_cast<uid_t>(setfsuid(owner.st_uid)) == owner.st_uid;  // It returns the former one.
  if (has_rights && is_owner && syscall(SYS_capset, &header, rights.data()) == 0) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat(path.string(), " belongs to user ", owner.st_uid,
                                                  ", whose server could not open root's files: run this as that user"));
}

}  // namespace fulmar
