#include "services/backup/source_log.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"

namespace fulmar::backup {

absl::StatusOr<SourceLog> SourceLog::Open(common::Files& files, const std::string& dir, OnDamage on_damage) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(log::SegmentsDir(dir)));
  if (!exists) return absl::NotFoundError("no log in " + dir);
  SourceLog source(files, std::move(on_damage));
  FULMAR_ASSIGN_OR_RETURN(source.facts_, log::ReadLogFacts(files, dir));
  FULMAR_RETURN_IF_ERROR(source.facts_.damage);
  if (source.facts_.state && source.facts_.state->replaced_by)
    return absl::UnavailableError("the other replicas are filling the log in " + dir);
  FULMAR_RETURN_IF_ERROR(source.ListSegments(dir));
  if (source.segments_.empty()) return absl::NotFoundError("the log in " + dir + " has no segment yet");
  source.lost_beginning_ = log::LostBeginning(files, dir, source.begin());
  FULMAR_RETURN_IF_ERROR(source.FindEnd());
  FULMAR_RETURN_IF_ERROR(source.FindFirst());
  FULMAR_ASSIGN_OR_RETURN(source.lost_end_, log::LostEnd(files, dir, source.facts_, source.segments_, source.end_));
  return source;
}

// A server begins with an entry of its own term.
bool SourceLog::IsUnusedSinceRestore() const {
  return facts_.IsAlone() && IsBeforeRestore(end_.term, facts_.state->epoch());
}

const log::RecoveredSegment& SourceLog::SegmentAt(LogPosition position) const {
  const auto after = std::partition_point(segments_.begin() + 1, segments_.end(),
                                          [&](const auto& segment) { return segment.header.base <= position; });
  return *(after - 1);
}

absl::Status SourceLog::Enter(const log::RecoveredSegment& segment) {
  scanner_.reset();
  entered_ = {-1};
  FULMAR_ASSIGN_OR_RETURN(file_, files_->Open(segment.path, common::OpenMode::kRead));
  scanner_ =
      std::make_unique<log::FrameScanner>(*file_, segment.header.base, log::LogCursor::AtBeginOf(segment.header));
  entered_ = segment.header.base;
  return absl::OkStatus();
}

absl::Status SourceLog::ListSegments(const std::string& dir) {
  absl::StatusOr<std::vector<log::RecoveredSegment>> listed = log::ListSegments(*files_, dir);
  if (listed.ok()) {
    segments_ = *std::move(listed);
    return absl::OkStatus();
  }
  if (!absl::IsDataLoss(listed.status())) return listed.status();
  for (const std::string& name : files_->List(log::SegmentsDir(dir)).value_or(std::vector<std::string>())) {
    const std::optional<LogPosition> base = log::ParseSegmentName(name);
    if (!base) continue;
    const auto file = files_->Open(log::SegmentPath(dir, *base), common::OpenMode::kRead);
    if (file.ok() && absl::IsDataLoss(log::ReadSegmentHeader(**file).status())) on_damage_(*base);
  }
  return listed.status();
}

absl::StatusOr<log::ScannedFrame> SourceLog::NextFrame() {
  absl::StatusOr<log::ScannedFrame> frame = log::NextFrame(*file_, *scanner_);
  if (absl::IsDataLoss(frame.status())) on_damage_(entered_);
  return frame;
}

absl::Status SourceLog::FindEnd() {
  const absl::StatusOr<log::LogCursor> end = log::FindEndOfLastSegment(*files_, segments_.back());
  if (absl::IsDataLoss(end.status())) on_damage_(segments_.back().header.base);
  FULMAR_ASSIGN_OR_RETURN(end_, end);
  segments_.back().end = end_.position;
  return absl::OkStatus();
}

absl::Status SourceLog::FindFirst() {
  first_ = log::LogCursor::AtBeginOf(segments_.front().header);
  while (first_.time_ms == 0 && first_.position < end_.position) {
    FULMAR_ASSIGN_OR_RETURN(first_, Seek({first_.position.value + 1}));
  }
  return absl::OkStatus();
}

absl::StatusOr<log::LogCursor> SourceLog::Seek(LogPosition position) {
  position = std::clamp(position, begin(), end_.position);
  const log::RecoveredSegment& segment = SegmentAt(position);
  if (entered_ != segment.header.base || scanner_->cursor().position > position) FULMAR_RETURN_IF_ERROR(Enter(segment));
  while (scanner_->cursor().position < position) FULMAR_RETURN_IF_ERROR(NextFrame().status());
  return scanner_->cursor();
}

absl::StatusOr<SourceLog::Cut> SourceLog::CutPiece(LogPosition from, LogPosition limit, uint64_t enough_bytes) {
  Cut cut;
  FULMAR_ASSIGN_OR_RETURN(cut.begin, Seek(from));
  const log::RecoveredSegment& segment = SegmentAt(from);
  cut.bytes = log::EncodeSegmentHeader(cut.begin.ToHeader(segment.header.shard_name, segment.header.file_bytes));
  limit = std::min(limit, segment.end);
  while (scanner_->cursor().position < limit && cut.bytes.size() < log::kSegmentHeaderBytes + enough_bytes) {
    FULMAR_ASSIGN_OR_RETURN(log::ScannedFrame frame, NextFrame());
    log::AppendFrame(frame, cut.bytes);
  }
  cut.end = scanner_->cursor();
  return cut;
}

}  // namespace fulmar::backup
