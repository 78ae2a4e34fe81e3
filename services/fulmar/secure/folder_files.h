#ifndef FULMAR_FULMAR_SECURE_FOLDER_FILES_H_
#define FULMAR_FULMAR_SECURE_FOLDER_FILES_H_

#include <sys/types.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "services/common/files/posix_files.h"

namespace fulmar::secure {

// Who may read a file.
enum class Readers : mode_t { kOwner = 0600, kGroup = 0640, kAll = 0644 };

// The files of the operator's folder, by their names below it.
// Owns:    a lock on the folder, and the process's umask.
// Crash:   every file is either the old or the new one, and never has more readers than it should.
class FolderFiles {
 public:
  // Makes the folder if it is missing. Errors: Unavailable (another run has it), FailedPrecondition (it is not safe).
  static absl::StatusOr<std::unique_ptr<FolderFiles>> Open(const std::string& folder);
  ~FolderFiles();

  std::string PathOf(const std::string& name) const { return folder_ + "/" + name; }
  // The folders above it are only their owner's. It is also its group's, which a container can then be given.
  absl::Status MakeSharedFolder(const std::string& name);
  // A missing file reads as an empty one.
  absl::StatusOr<std::string> Read(const std::string& name);
  // Returns whether the file had another text. A replaced file keeps its owner and its group if the caller may do that.
  absl::StatusOr<bool> Write(const std::string& name, const std::string& text, Readers readers);
  // A missing file is no error.
  absl::Status Remove(const std::string& name);

  // Like Write() for a YAML file, unless the operator has edited it. A checksum in its last line tells that.
  enum class Refreshed { kSame, kWritten, kEdited };
  absl::StatusOr<Refreshed> Refresh(const std::string& name, std::string text, Readers readers);

 private:
  explicit FolderFiles(std::string folder);

  const std::string folder_;
  const mode_t earlier_umask_;
  common::PosixFiles files_;
  std::unique_ptr<common::File> lock_;
};

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_FOLDER_FILES_H_
