#ifndef FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_
#define FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace fulmar::mirror {

struct FileToWrite {
  std::string name, text;
  bool has_secrets = false;  // Then only its owner can read it, from its first byte on.
};

// Writes the files into the folder, which it creates. A first line with a checksum tells a later run whether somebody
// has edited a file. Errors: FailedPrecondition if that has happened, and then nothing is written.
absl::Status WriteFiles(const std::string& folder, const std::vector<FileToWrite>& files);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_
