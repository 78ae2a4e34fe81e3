#include "services/backup/log_restore.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "services/backup/piece_reader.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"

namespace fulmar::backup {
namespace {

// Joins pieces to segments of the size that their source had, because retention counts and removes whole segments.
class SegmentJoiner {
 public:
  SegmentJoiner(common::Files& files, std::string dir) : files_(files), dir_(std::move(dir)) {}

  absl::Status Add(const PieceEntries& entries, const log::CopyOptions& options) {
    const bool begins_segment = file_ == nullptr || size_ + entries.frames.size() > open_.file_bytes;
    if (begins_segment) FULMAR_RETURN_IF_ERROR(BeginSegment(entries.header));
    FULMAR_RETURN_IF_ERROR(file_->PWrite(size_, entries.frames));
    size_ += entries.frames.size();
    end_ = entries.end;
    return begins_segment ? options.on_segment(open_, end_.position) : absl::OkStatus();
  }

  absl::Status Finish(uint64_t replica, const History& source, log::NewHistory history) {
    FULMAR_RETURN_IF_ERROR(file_->Sync());
    FULMAR_RETURN_IF_ERROR(files_.SyncDir(log::SegmentsDir(dir_)));
    return log::FinishRestore(files_, dir_, open_, end_, replica, source, history);
  }

  int64_t segments() const { return segments_; }

 private:
  absl::Status BeginSegment(const log::SegmentHeader& header) {
    if (file_ != nullptr) FULMAR_RETURN_IF_ERROR(file_->Sync());
    FULMAR_ASSIGN_OR_RETURN(file_, files_.Open(log::SegmentPath(dir_, header.base), common::OpenMode::kCreate));
    open_ = header;
    size_ = log::kSegmentHeaderBytes;
    ++segments_;
    return file_->PWrite(0, log::EncodeSegmentHeader(header));
  }

  common::Files& files_;
  const std::string dir_;
  std::unique_ptr<common::File> file_;
  log::SegmentHeader open_;
  uint64_t size_ = 0;
  log::LogCursor end_;
  int64_t segments_ = 0;
};

absl::Status WithAdviceOfPartial(std::string_view problem) {
  return absl::DataLossError(absl::StrCat(problem, ". With --partial, a restore gives you what is there"));
}

void NoteMissing(log::CopiedLog& read, std::string_view part, const absl::Status& damage) {
  absl::StrAppend(&read.missing, read.missing.empty() ? "" : "; ", part, ", because ", damage.message());
}

absl::StatusOr<log::CopiedLog> ReadCopy(Target& target, const LogCopy& copy, const log::CopyOptions& options,
                                        absl::FunctionRef<absl::Status(const PieceEntries&)> take) {
  log::CopiedLog read{.shard_name = copy.shard, .missing = copy.missing};
  std::optional<log::LogCursor> end;
  const int64_t begin = copy.pieces.front().name.begin;
  for (const Piece& piece : copy.pieces) {
    FULMAR_ASSIGN_OR_RETURN(const PieceEntries entries, ReadPieceEntries(target, piece, end));
    const bool damaged = !entries.damage.ok();
    if (damaged && !options.partial) return WithAdviceOfPartial(entries.damage.message());
    if (damaged && !end && &piece != &copy.pieces.back()) {
      NoteMissing(read, absl::StrCat("the entries up to ", piece.end.next_index.value - 1), entries.damage);
      continue;
    }
    if (!damaged || !entries.frames.empty()) {
      FULMAR_RETURN_IF_ERROR(take(entries));
      end = entries.end;
      read.bytes += log::kSegmentHeaderBytes + entries.frames.size();
    }
    if (damaged) {
      NoteMissing(read, "its end", entries.damage);
      break;
    }
    options.progress(piece.name.end - begin, copy.pieces.back().name.end - begin);
  }
  if (!end) return absl::NotFoundError("the backup lacks " + read.missing);
  read.last_index = {end->next_index.value - 1};
  read.last_time = absl::FromUnixMillis(end->time_ms);
  return read;
}

// Of frames that were verified.
absl::Status VisitFrames(std::string_view frames, VisitRecord visit) {
  std::vector<log::RecordView> records;
  while (!frames.empty()) {
    const std::optional<log::FrameHeader> frame = log::ParseFrameHeader(frames.substr(0, log::kFrameHeaderBytes));
    if (!frame) return absl::DataLossError("an entry has no valid header");
    const std::string_view payload = frames.substr(log::kFrameHeaderBytes, frame->payload_bytes);
    frames.remove_prefix(log::kFrameHeaderBytes + payload.size());
    if (frame->kind != log::EntryKind::kRecords) continue;
    records.clear();
    if (!log::SplitRecords(payload, frame->record_count, records))
      return absl::DataLossError(absl::StrCat("entry ", frame->index.value, " does not consist of records"));
    const int64_t begin = frame->position.value + static_cast<int64_t>(log::kFrameHeaderBytes);
    for (const log::RecordView& record : records) FULMAR_RETURN_IF_ERROR(visit(record, {begin + record.offset}));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<log::CopiedLog> RestoreCopy(Target& target, const LogCopy& copy, common::Files& files,
                                           const std::string& dir, uint64_t replica, const log::CopyOptions& options) {
  if (!copy.missing.empty() && !options.partial) return WithAdviceOfPartial("the backup lacks " + copy.missing);
  FULMAR_RETURN_IF_ERROR(log::BeginRestore(files, dir));
  SegmentJoiner joiner(files, dir);
  const auto join = [&](const PieceEntries& entries) { return joiner.Add(entries, options); };
  FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored, ReadCopy(target, copy, options, join));
  FULMAR_RETURN_IF_ERROR(joiner.Finish(replica, copy.history, options.history));
  restored.segments = joiner.segments();
  return restored;
}

absl::StatusOr<log::RestoreSize> SizeOfCopy(Target& target, const LogCopy& copy) {
  FULMAR_ASSIGN_OR_RETURN(const PieceEntries last, ReadPieceEntries(target, copy.pieces.back(), std::nullopt));
  return log::RestoreSize{.log_bytes = copy.Bytes(), .segment_bytes = last.header.file_bytes};
}

absl::StatusOr<log::CopiedLog> VerifyCopy(Target& target, const LogCopy& copy, const log::CopyOptions& options) {
  return ReadCopy(target, copy, options, [](const PieceEntries&) { return absl::OkStatus(); });
}

absl::Status ReadRecords(Target& target, const LogCopy& copy, const log::CopyOptions& options, VisitRecord visit) {
  const auto take = [&](const PieceEntries& entries) { return VisitFrames(entries.frames, visit); };
  return ReadCopy(target, copy, options, take).status();
}

absl::Status ReadRecords(SourceLog& source, VisitRecord visit) {
  constexpr uint64_t kReadAtOnce = 8 << 20;
  for (LogPosition at = source.begin(); at < source.end().position;) {
    FULMAR_ASSIGN_OR_RETURN(const SourceLog::Cut cut, source.CutPiece(at, source.end().position, kReadAtOnce));
    FULMAR_RETURN_IF_ERROR(VisitFrames(std::string_view(cut.bytes).substr(log::kSegmentHeaderBytes), visit));
    at = cut.end.position;
  }
  return absl::OkStatus();
}

}  // namespace fulmar::backup
