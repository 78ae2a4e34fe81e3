#ifndef FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_
#define FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/finding.h"

namespace fulmar::mirror {

struct FileToWrite {
  std::string name, text;
  bool has_secrets = false;  // Then only its owner can read it, from its first byte on.
};

struct WrittenFiles {
  std::vector<std::string> written, kept;  // paths
  Findings findings;                       // about kept files that are out of date
};

// Writes the files into the folder, which it creates. A first line with a checksum tells a later run whether somebody
// has edited a file, and which text that was. An edited file is kept. If its text has changed since, the new one is
// written beside it, as NAME.new.
absl::StatusOr<WrittenFiles> WriteFiles(const std::string& folder, const std::vector<FileToWrite>& files);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_WRITTEN_FILES_H_
