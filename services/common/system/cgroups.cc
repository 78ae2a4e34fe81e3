#include "services/common/system/cgroups.h"

#include <algorithm>
#include <fstream>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace fulmar::common {

std::vector<std::string> CgroupFolders(const std::string& cgroups, const std::string& mount,
                                       std::string_view controller) {
  std::vector<std::string> folders;
  for (const absl::string_view line : absl::StrSplit(cgroups, '\n', absl::SkipEmpty())) {
    const std::vector<std::string> parts = absl::StrSplit(line, absl::MaxSplits(':', 2));  // id : controllers : path
    if (parts.size() != 3) continue;
    const std::vector<std::string> controllers = absl::StrSplit(parts[1], ',');
    const bool is_first_version = !parts[1].empty();
    if (is_first_version && std::find(controllers.begin(), controllers.end(), controller) == controllers.end())
      continue;
    const std::string root = is_first_version ? absl::StrCat(mount, "/", controller) : mount;
    // Inside a container the path may be one that only the host has; the group itself is the root then.
    folders.push_back(root);
    for (std::string path = parts[2]; path.size() > 1 && path.starts_with('/'); path.resize(path.rfind('/')))
      folders.push_back(root + path);
  }
  return folders;
}

std::string ReadKernelText(const std::string& path) {
  std::ifstream in(path);
  return {std::istreambuf_iterator<char>(in), {}};
}

}  // namespace fulmar::common
