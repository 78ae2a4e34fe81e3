#ifndef FULMAR_FULMAR_RESTORE_SPACE_H_
#define FULMAR_FULMAR_RESTORE_SPACE_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/tier/mover.h"

namespace fulmar {

// The disk space of `fulmar restore`. Calls block.

struct PlannedLog {
  std::string dir;  // need not exist
  log::RestoreSize size;
  bool can_move = false, moves = false;  // its closed segments, to object storage
  bool keeps_old = false;                // the segments that are there now stay on the disk
};
// Changes nothing. The segments that an earlier attempt has left count as free space.
// Errors: ResourceExhausted (says what is needed), as Files.
absl::Status CheckLogsFit(const std::vector<PlannedLog>& logs);

// Moves the segments of a log to object storage while it is being restored. They get a new folder, which the broker
// later treats as any earlier folder of its log.
// Borrows: `place`.
class RestoreMover {
 public:
  // Errors: InvalidArgument, or that the storage fails the check of a broker.
  static absl::Status Check(BackupPlace& place, const std::string& location);
  RestoreMover(BackupPlace& place, std::string dir, std::string location)
      : place_(place), dir_(std::move(dir)), location_(std::move(location)) {}

  // For log::CopyOptions::on_segment.
  absl::Status OnSegment(const log::SegmentHeader& segment, LogPosition end);

 private:
  BackupPlace& place_;
  const std::string dir_, location_;
  bool has_segment_ = false;
  std::optional<tier::Mover> mover_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RESTORE_SPACE_H_
