#ifndef FULMAR_LOG_STORAGE_SEGMENT_REPAIR_H_
#define FULMAR_LOG_STORAGE_SEGMENT_REPAIR_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/files/files.h"
#include "services/log/format/frame_scanner.h"
#include "services/log/storage/recovery.h"

// Finds the damaged places of a segment file, and writes the right bytes there. All of these block.
// They touch only the entries up to `last`, which must be committed and durable, because only those never change.
namespace fulmar::log {

struct Damage {
  bool is_header = false;  // It is the segment's header block, or the whole file, and no frame.
  LogCursor at;            // The first damaged frame.
  LogPosition end;         // Where sound frames go on, or the segment ends.
  absl::Status why;        // DataLoss, with the file and the byte.
};

struct CheckedPart {
  std::vector<Damage> found;
  std::optional<LogCursor> next;  // Nothing: the segment is done.
};
// Verifies about `bytes` of the segment, from `from` on, or else from its header. Errors: those of Files that say
// nothing about the file, such as a lack of descriptors.
absl::StatusOr<CheckedPart> CheckPart(common::Files& files, const RecoveredSegment& segment,
                                      std::optional<LogCursor> from, LogIndex last, int64_t bytes);

// Returns about `bytes` of whole frames from `from` on, for another replica. Errors: DataLoss (not even the first one
// is sound), as Files.
absl::StatusOr<std::string> CopyFrames(common::Files& files, const RecoveredSegment& segment, LogCursor from,
                                       LogIndex last, int64_t bytes);

// The following two write to the segment, so the log's writer must have no job meanwhile. What they write is durable
// and read back when they return.
// Errors: DataLoss or NotFound (this file cannot be repaired), others (it may work later).

// What follows the frames of a segment, whose chain a repair must not break.
struct Sequel {
  std::string next_segment;   // Its path; empty for the open segment.
  uint32_t writer_chain = 0;  // SegmentWriter::chain().
};
// Writes what `copy`, which is of CopyFrames(), has of the damaged frames. Returns the cursor after the last of them.
absl::StatusOr<LogCursor> RepairFrames(common::Files& files, const RecoveredSegment& segment, const Damage& damage,
                                       std::string_view copy, LogIndex last, const Sequel& sequel);
// Writes the header that `segment` has in memory.
absl::Status RepairHeader(common::Files& files, const RecoveredSegment& segment);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_STORAGE_SEGMENT_REPAIR_H_
