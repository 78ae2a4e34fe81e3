#ifndef FULMAR_FULMAR_TEMPORARY_FOLDER_H_
#define FULMAR_FULMAR_TEMPORARY_FOLDER_H_

#include <sys/types.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace fulmar {

// A new folder in $TMPDIR or /tmp that does not outlast this object.
// Owns:  a child process, the keeper. It makes the folder, and removes it when its connection to us closes.
// Crash: the kernel closes that connection, so the folder goes even after SIGKILL. The keeper has a session of its own,
//        which signals to our process group do not reach.
class TemporaryFolder {
 public:
  // It forks, so call it before the process has a second thread.
  static absl::StatusOr<std::unique_ptr<TemporaryFolder>> Make();
  TemporaryFolder(const TemporaryFolder&) = delete;
  TemporaryFolder& operator=(const TemporaryFolder&) = delete;
  // Returns when the folder is gone.
  ~TemporaryFolder();

  const std::string& path() const { return path_; }

 private:
  TemporaryFolder() = default;

  std::string path_;
  pid_t keeper_ = -1;
  int connection_ = -1;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_TEMPORARY_FOLDER_H_
