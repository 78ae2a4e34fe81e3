#ifndef FULMAR_FULMAR_BACKUP_COMMAND_H_
#define FULMAR_FULMAR_BACKUP_COMMAND_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"

namespace fulmar {

struct BackupArguments {
  std::string data, to;
  int64_t keep = 7;
  double lock_wait_seconds = 300;
  bool no_verify = false, partial = false;
  std::optional<int64_t> take_over;  // as backup::RunOptions
};
// `fulmar backup`: copies every log below the data folder `data` into `to`, a folder or s3://BUCKET/FOLDER, while a server works there or not. Says what it did on standard error.
// Blocking. Errors: NotFound (there is none), those of backup::BackUp.
absl::Status BackUp(const BackupArguments& arguments);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_BACKUP_COMMAND_H_
