#ifndef FULMAR_BACKUP_SOURCE_LOG_H_
#define FULMAR_BACKUP_SOURCE_LOG_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/common/files/files.h"
#include "services/log/backup/log_copy.h"
#include "services/log/storage/recovery.h"

namespace fulmar::backup {

// Reads the folder of a log, which a server may use meanwhile, up to where the log ended when this was opened. It
// verifies each entry that it passes, and changes nothing.
// Borrows: the files. Threads: one at a time; calls block.
// Errors: DataLoss (damage, with file and byte), as Files. Retention or a new leader can cause these too; then it
// helps to open the log again.
class SourceLog {
 public:
  using OnDamage = std::function<void(LogPosition segment)>;
  // `on_damage` is called whenever a read of a segment, also a later one, ends with DataLoss.
  // Errors: NotFound (there is no log), Unavailable (the others are filling this replica).
  static absl::StatusOr<SourceLog> Open(
      common::Files& files, const std::string& dir, OnDamage on_damage = [](LogPosition) {});

  const std::string& shard() const { return segments_.back().header.shard_name; }
  const std::vector<log::RecoveredSegment>& segments() const { return segments_; }
  LogPosition begin() const { return segments_.front().header.base; }
  const log::LogCursor& first() const { return first_; }  // as LogCopy::first
  const log::LogCursor& end() const { return end_; }
  // What it lacks before begin() although retention has not removed it; empty: nothing.
  const std::string& lost_beginning() const { return lost_beginning_; }
  const std::string& lost_end() const { return lost_end_; }  // what it lacks after end(); empty: nothing
  const log::LogFacts& facts() const { return facts_; }
  Epoch epoch() const { return {facts_.HistoryUpTo(end_.term), end_.term}; }  // of its last entry
  bool IsUnusedSinceRestore() const;
  // Whether others may have acknowledged entries without this replica. Without raft.state, they may.
  bool has_other_replicas() const { return !facts_.IsAlone(); }
  uint64_t replica() const { return facts_.state ? facts_.state->node_id : 0; }  // 0 without raft.state
  const log::RecoveredSegment& SegmentAt(LogPosition position) const;

  // Goes to the first end of an entry from `position` on, but not beyond begin() and end().
  absl::StatusOr<log::LogCursor> Seek(LogPosition position);

  struct Cut {
    std::string bytes;  // a segment file
    log::LogCursor begin, end;
  };
  // The entries from `from` on, until `limit` or the end of their segment is reached, or they have `enough_bytes`.
  absl::StatusOr<Cut> CutPiece(LogPosition from, LogPosition limit, uint64_t enough_bytes);

 private:
  SourceLog(common::Files& files, OnDamage on_damage) : files_(&files), on_damage_(std::move(on_damage)) {}
  absl::Status ListSegments(const std::string& dir);
  absl::StatusOr<log::ScannedFrame> NextFrame();
  absl::Status Enter(const log::RecoveredSegment& segment);
  absl::Status FindEnd();
  absl::Status FindFirst();

  common::Files* files_;
  OnDamage on_damage_;
  std::vector<log::RecoveredSegment> segments_;
  log::LogCursor first_, end_;
  std::string lost_beginning_, lost_end_;
  log::LogFacts facts_;
  LogPosition entered_ = {-1};  // the segment that the next two read
  std::unique_ptr<common::File> file_;
  std::unique_ptr<log::FrameScanner> scanner_;
};

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_SOURCE_LOG_H_
