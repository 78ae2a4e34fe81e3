#include "services/fulmar/config/exec_beside.h"

#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar {

absl::StatusOr<std::string> FindBeside(const std::string& program) {
  char own[PATH_MAX];
  const ssize_t length = readlink("/proc/self/exe", own, sizeof own);
  if (length <= 0) return absl::InternalError(absl::StrCat("/proc/self/exe: ", std::strerror(errno)));
  const std::string self(own, static_cast<size_t>(length));
  std::string path = absl::StrCat(self.substr(0, self.rfind('/') + 1), program);
  if (access(path.c_str(), X_OK) == 0) return path;
  const int error = errno;
  const std::string remedy =
      error == ENOENT
          ? absl::StrCat(". This command needs that program beside this one; in a checkout, `tools/build release ",
                         program, "` builds it")
          : "";
  return absl::NotFoundError(absl::StrCat("cannot start ", path, ": ", std::strerror(error), remedy));
}

absl::Status ExecBeside(const std::string& program, std::vector<std::string> arguments) {
  FULMAR_ASSIGN_OR_RETURN(std::string path, FindBeside(program));
  std::vector<char*> argv = {path.data()};
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  execv(path.c_str(), argv.data());
  return absl::NotFoundError(absl::StrCat("cannot start ", path, ": ", std::strerror(errno)));
}

}  // namespace fulmar
