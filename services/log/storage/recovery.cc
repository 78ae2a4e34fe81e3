#include "services/log/storage/recovery.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/format/begin_note.h"
#include "services/log/format/segment_names.h"

namespace fulmar::log {
namespace {

using common::File;
using common::Files;
using common::OpenMode;

// Removes what a crash left half prepared, keeps spares of the right size.
absl::Status CollectSpares(Files& files, const LogOptions& options, RecoveredLog& log) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(SegmentsDir(options.dir)));
  for (const std::string& name : names) {
    const std::string path = absl::StrCat(SegmentsDir(options.dir), "/", name);
    if (ParseUnfinishedSpareName(name).has_value() || IsTakenSegmentName(name)) {
      FULMAR_RETURN_IF_ERROR(files.Remove(path));
    } else if (const std::optional<uint64_t> number = ParseSpareName(name)) {
      uint64_t bytes = 0;
      {
        FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(path, OpenMode::kRead));
        FULMAR_ASSIGN_OR_RETURN(bytes, file->Size());
      }
      log.next_spare_number = std::max(log.next_spare_number, *number + 1);
      if (bytes >= MinSpareBytes(options) && bytes <= static_cast<uint64_t>(options.segment_bytes) && bytes % common::kBlockBytes == 0) {
        log.spares.push_back({*number, bytes});
      } else {
        FULMAR_RETURN_IF_ERROR(files.Remove(path));
      }
    }
  }
  return absl::OkStatus();
}

absl::Status CreateFirstSegment(Files& files, const std::string& dir, const SegmentHeader& header) {
  const std::string path = UnfinishedSparePath(dir, 0);
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(path, OpenMode::kCreateOrOpen));
  FULMAR_RETURN_IF_ERROR(file->ZeroFill(0, header.file_bytes));
  return TurnIntoSegment(files, *file, path, dir, header);
}

// Of the log in `segments`; none when it has no entry yet.
absl::StatusOr<std::optional<LogStart>> FindStart(Files& files, const std::vector<RecoveredSegment>& segments) {
  const SegmentHeader& oldest = segments.front().header;
  if (oldest.first_index.value > 1)
    return LogStart{{oldest.first_index.value - 1}, oldest.previous_term, oldest.base, oldest.previous_time_ms};
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(segments.front().path, OpenMode::kRead));
  char bytes[kFrameHeaderBytes];
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file->PRead(kSegmentHeaderBytes, sizeof(bytes), bytes));
  const std::optional<FrameHeader> first = ParseFrameHeader({bytes, got});
  if (!first.has_value() || first->index.value != 1) return std::nullopt;
  return LogStart{first->index, first->term, first->end(), first->time_ms};
}

// The last segment that begins at or before `applied`; the oldest when nothing is applied.
absl::StatusOr<size_t> FirstToScan(const std::vector<RecoveredSegment>& segments, const AppliedPoint& applied) {
  if (applied.index.value == 0) return 0;
  size_t found = segments.size();
  for (size_t i = 0; i < segments.size() && segments[i].header.base <= applied.position; ++i) found = i;
  if (found == segments.size())
    return absl::DataLossError(absl::StrCat("the index has applied the log up to position ", applied.position.value,
                                            ", the oldest segment begins only at ", segments[0].header.base.value, " (",
                                            segments[0].path, "); rebuild the index"));
  return found;
}

absl::Status NotInLog(const AppliedPoint& applied, const RecoveredLog& log) {
  return absl::DataLossError(absl::StrCat(
      "the index has applied entry ", applied.index.value, " (term ", applied.term.value, ", ending at position ",
      applied.position.value, "), which is not in the log; its last entry is ", log.end.next_index.value - 1,
      ", ending at position ", log.end.position.value, " in ", log.segments.back().path,
      log.cut.empty() ? "" : absl::StrCat(", where a damaged tail was cut: ", log.cut)));
}

// Which of the entries found are known to be committed, and need not be given to Raft again: there may be millions.
class CommittedPrefix {
 public:
  CommittedPrefix(const LogOptions& options, const RaftState& state, LogIndex applied)
      : alone_(state.voters == std::vector<uint64_t>{options.node_id} && state.voters_outgoing.empty()),
        state_(state),
        committed_(std::max(state.committed, applied)) {}

  // Whether other replicas have all entries up to this one, and Raft needs none of them.
  bool MayBeRepaired(LogIndex index) const { return !alone_ && !ended_ && index <= committed_; }

  // True as long as all entries up to this one are.
  bool Holds(const FrameHeader& entry) {
    // A change of members that raft.state does not know yet must pass through Raft.
    const bool unknown_members = entry.kind == EntryKind::kConfChange && entry.index > state_.members_index;
    ended_ = ended_ || unknown_members || !(alone_ || entry.index <= committed_);
    return !ended_;
  }

 private:
  const bool alone_;  // what is durable here is committed
  const RaftState& state_;
  const LogIndex committed_;  // what was applied was committed
  bool ended_ = false;
};

// The next frame, or one that is damaged and can be repaired later, without its payload. Nothing: neither lies at the cursor.
absl::StatusOr<std::optional<ScannedFrame>> NextOrRepairable(FrameScanner& scanner, const CommittedPrefix& committed, RecoveredLog& log) {
  while (true) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> frame, scanner.Next());
    if (frame.has_value() || !committed.MayBeRepaired(scanner.cursor().next_index)) return frame;
    FULMAR_ASSIGN_OR_RETURN(const std::optional<FrameHeader> header, scanner.HeaderAtCursor());
    if (header.has_value() && header->kind == EntryKind::kConfChange) return std::nullopt;
    // Without its header, only a committed frame after it tells the term and the time of what is committed.
    FrameScanner ahead = scanner;
    FULMAR_ASSIGN_OR_RETURN(const bool goes_on, ahead.SkipDamage());
    if (!goes_on || (!header.has_value() && !committed.MayBeRepaired(ahead.cursor().next_index))) return std::nullopt;
    log.damaged.push_back(scanner.cursor().position);
    FULMAR_RETURN_IF_ERROR(scanner.SkipDamage().status());
    if (header.has_value()) return ScannedFrame{*header, {}};
  }
}

// Walks one segment to its end. `next`: the header of the segment behind it, null for the open one.
absl::Status ScanSegment(Files& files, const SegmentHeader* next, const AppliedPoint& applied,
                         CommittedPrefix& committed, RecoveredSegment& segment, RecoveredLog& log) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(segment.path, OpenMode::kRead));
  FrameScanner scanner(*file, segment.header.base, LogCursor::AtBeginOf(segment.header));
  while (next == nullptr || scanner.cursor().position < next->base) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> frame, NextOrRepairable(scanner, committed, log));
    if (!frame.has_value()) break;
    const FrameHeader& header = frame->header;
    if (header.index == applied.index)
      log.holds_applied = header.term == applied.term && header.end() == applied.position;
    const EntryMeta meta{header.index, header.term, header.kind, header.payload_bytes, header.time_ms, header.position};
    if (committed.Holds(header)) {
      log.before = meta;
    } else {
      log.entries.push_back(meta);
      if (header.kind == EntryKind::kConfChange) log.conf_changes[header.index.value] = std::string(frame->payload);
    }
    segment.empty = false;
    log.surely_durable = {header.durable_end()};
  }
  segment.end = scanner.cursor().position;
  segment.last_time_ms = scanner.cursor().time_ms;
  log.end = scanner.cursor();

  if (next != nullptr) {
    const LogCursor expected = LogCursor::AtBeginOf(*next);
    if (log.end.position != expected.position || log.end.next_index != expected.next_index ||
        log.end.term != expected.term || log.end.chain != expected.chain)
      return DamageAt(segment.path, scanner,
                      absl::StrCat("no valid entry, but the next segment goes on from position ", next->base.value));
    return absl::OkStatus();
  }
  FULMAR_ASSIGN_OR_RETURN(const std::optional<FrameHeader> proof, scanner.FindProofOfDamage());
  if (proof.has_value())
    return DamageAt(segment.path, scanner,
                    absl::StrCat("no valid entry, but entry ", proof->index.value, " at position ",
                                 proof->position.value, " was written after this place was durable"));
  FULMAR_ASSIGN_OR_RETURN(const bool torn, scanner.HasBytesAtCursor());
  if (torn) log.cut = absl::StrCat(segment.path, " at byte ", scanner.OffsetOf(log.end.position));
  return absl::OkStatus();
}

// What was read may lie in the page cache only (kill -9), and after a failed sync the cache may believe that the disk has
// it too. It must not be applied before it is durable, so the doubtful part is written once more.
absl::Status MakeTailDurable(const RecoveredLog& log) {
  const LogPosition base = log.segments.back().header.base;
  File& file = *log.open_file;
  uint64_t offset = kSegmentHeaderBytes + static_cast<uint64_t>(std::max(log.surely_durable, base).value - base.value);
  const uint64_t end = kSegmentHeaderBytes + static_cast<uint64_t>(log.end.position.value - base.value);
  std::string bytes;
  while (offset < end) {
    bytes.resize(std::min<uint64_t>(end - offset, 1 << 20));
    FULMAR_ASSIGN_OR_RETURN(const size_t got, file.PRead(offset, bytes.size(), bytes.data()));
    if (got != bytes.size()) return absl::DataLossError(absl::StrCat(file.path(), " became shorter while it was read"));
    FULMAR_RETURN_IF_ERROR(file.PWrite(offset, bytes));
    offset += got;
  }
  return file.Sync();
}

}  // namespace

absl::StatusOr<SegmentHeader> ReadSegmentHeader(const File& file) {
  std::string block(kSegmentHeaderBytes, '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file.PRead(0, block.size(), block.data()));
  absl::StatusOr<SegmentHeader> header = ParseSegmentHeader(std::string_view(block).substr(0, got));
  if (!header.ok()) return Annotate(header.status(), absl::StrCat(file.path(), " at byte 0"));
  return header;
}

uint64_t MinSpareBytes(const LogOptions& options) {
  return std::min(kFirstSegmentBytes, static_cast<uint64_t>(options.segment_bytes));
}

SegmentHeader FirstSegmentOf(const LogOptions& options, const LogStart& start) {
  return {.shard_name = options.shard_name,
          .base = start.position,
          .first_index = {start.index.value + 1},
          .previous_term = start.term,
          .previous_time_ms = start.time_ms,
          .file_bytes = MinSpareBytes(options)};
}

absl::Status ReplaceSegments(Files& files, const std::string& dir, const std::vector<SegmentHeader>& headers) {
  MoveBeginNote(files, dir, headers.front().base);
  std::set<LogPosition> in_place;  // since an attempt that failed
  for (size_t i = 0; i + 1 < headers.size(); ++i) {
    FULMAR_ASSIGN_OR_RETURN(const bool waits, files.Exists(TakenSegmentPath(dir, headers[i].base)));
    if (!waits) in_place.insert(headers[i].base);
  }
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(SegmentsDir(dir)));
  for (const std::string& name : names) {
    const std::optional<LogPosition> base = ParseSegmentName(name);
    if (base.has_value() && in_place.erase(*base) == 0) FULMAR_RETURN_IF_ERROR(files.Remove(SegmentPath(dir, *base)));
  }
  if (!in_place.empty()) return absl::DataLossError(absl::StrCat(TakenSegmentPath(dir, *in_place.begin()), " is missing"));
  FULMAR_RETURN_IF_ERROR(files.SyncDir(SegmentsDir(dir)));
  for (size_t i = 0; i + 1 < headers.size(); ++i) {
    const absl::Status renamed = files.Rename(TakenSegmentPath(dir, headers[i].base), SegmentPath(dir, headers[i].base));
    if (!absl::IsNotFound(renamed)) FULMAR_RETURN_IF_ERROR(renamed);
  }
  return CreateFirstSegment(files, dir, headers.back());
}

absl::Status RemoveTakenSegments(Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(SegmentsDir(dir)));
  for (const std::string& name : names)
    if (IsTakenSegmentName(name)) FULMAR_RETURN_IF_ERROR(files.Remove(absl::StrCat(SegmentsDir(dir), "/", name)));
  return absl::OkStatus();
}

absl::Status DamageAt(const std::string& path, const FrameScanner& scanner, std::string_view why) {
  return absl::DataLossError(absl::StrCat(path, " is damaged at byte ", scanner.OffsetOf(scanner.cursor().position),
                                          " (position ", scanner.cursor().position.value, ", entry ",
                                          scanner.cursor().next_index.value, "): ", why));
}

absl::StatusOr<ScannedFrame> NextFrame(const File& file, FrameScanner& scanner) {
  FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> frame, scanner.Next());
  if (!frame.has_value()) return DamageAt(file.path(), scanner, "no valid entry");
  return *frame;
}

absl::Status TurnIntoSegment(Files& files, File& file, const std::string& from, std::string_view dir,
                             const SegmentHeader& header) {
  // The header is durable before the name says that this is a segment: a file *.seg always has one.
  FULMAR_RETURN_IF_ERROR(file.PWrite(0, EncodeSegmentHeader(header)));
  FULMAR_RETURN_IF_ERROR(file.Sync());
  FULMAR_RETURN_IF_ERROR(files.Rename(from, SegmentPath(dir, header.base)));
  return files.SyncDir(SegmentsDir(dir));
}

absl::StatusOr<std::vector<RecoveredSegment>> ListSegments(Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(SegmentsDir(dir)));
  std::vector<RecoveredSegment> segments;
  for (const std::string& name : names) {  // sorted by name, so by base
    const std::optional<LogPosition> base = ParseSegmentName(name);
    if (!base.has_value()) continue;
    RecoveredSegment segment{.path = absl::StrCat(SegmentsDir(dir), "/", name)};
    FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(segment.path, OpenMode::kRead));
    FULMAR_ASSIGN_OR_RETURN(segment.header, ReadSegmentHeader(*file));
    if (segment.header.base != *base)
      return absl::DataLossError(absl::StrCat(segment.path, " at byte 0: its header says that the segment begins at position ",
                                              segment.header.base.value));
    if (!segments.empty()) {
      RecoveredSegment& before = segments.back();
      if (segment.header.first_index < before.header.first_index)
        return absl::DataLossError(absl::StrCat(segment.path, " at byte 0: begins with entry ",
                                                segment.header.first_index.value, ", the segment before with ",
                                                before.header.first_index.value));
      before.end = segment.header.base;
      before.last_time_ms = segment.header.previous_time_ms;
      before.empty = segment.header.first_index == before.header.first_index;
    }
    segment.end = segment.header.base;
    segment.last_time_ms = segment.header.previous_time_ms;
    segments.push_back(std::move(segment));
  }
  return segments;
}

absl::StatusOr<RecoveredLog> RecoverSegments(Files& files, const LogOptions& options, const RaftState& state,
                                             const AppliedPoint& applied) {
  RecoveredLog log;
  FULMAR_ASSIGN_OR_RETURN(log.segments, ListSegments(files, options.dir));
  if (log.segments.empty()) {
    if (state.committed.value > 0 || state.term.value > 0 || applied.index.value > 0)
      return absl::DataLossError(absl::StrCat(SegmentsDir(options.dir), " holds no segment, but entries up to ",
                                              std::max(state.committed, applied.index).value,
                                              " have been committed in term ", state.term.value));
    FULMAR_RETURN_IF_ERROR(CreateFirstSegment(files, options.dir, FirstSegmentOf(options, {})));
    FULMAR_ASSIGN_OR_RETURN(log.segments, ListSegments(files, options.dir));
  }
  for (const RecoveredSegment& segment : log.segments)
    if (segment.header.shard_name != options.shard_name)
      return absl::FailedPreconditionError(absl::StrCat(segment.path, " belongs to shard '", segment.header.shard_name,
                                                        "', this is '", options.shard_name, "'"));
  FULMAR_RETURN_IF_ERROR(CollectSpares(files, options, log));
  FULMAR_ASSIGN_OR_RETURN(log.start, FindStart(files, log.segments));

  FULMAR_ASSIGN_OR_RETURN(const size_t first, FirstToScan(log.segments, applied));
  const SegmentHeader& start = log.segments[first].header;
  log.before = {.index = {start.first_index.value - 1}, .term = start.previous_term, .time_ms = start.previous_time_ms};
  log.holds_applied = applied.index.value == 0 || (applied.index == log.before.index && applied.term == log.before.term &&
                                                   applied.position == start.base);
  CommittedPrefix committed(options, state, applied.index);
  for (size_t i = first; i < log.segments.size(); ++i) {
    const bool open = i + 1 == log.segments.size();
    FULMAR_RETURN_IF_ERROR(ScanSegment(files, open ? nullptr : &log.segments[i + 1].header, applied, committed,
                                       log.segments[i], log));
  }
  if (!log.holds_applied) return NotInLog(applied, log);
  // Without its start, this replica could fill no other.
  if (!log.start.has_value() && log.end.next_index.value > 1 && state.voters.size() > 1)
    return absl::DataLossError(absl::StrCat(log.segments.front().path, " is damaged at byte ", kSegmentHeaderBytes, ": no valid first entry"));
  if (log.end.position < state.committed_end || log.end.next_index.value - 1 < state.committed.value)
    return absl::DataLossError(absl::StrCat(
        log.segments.back().path, " ends at byte ",
        kSegmentHeaderBytes + static_cast<uint64_t>(log.end.position.value - log.segments.back().header.base.value),
        " (position ", log.end.position.value, ", entry ", log.end.next_index.value - 1, "), but entry ",
        state.committed.value, " ending at position ", state.committed_end.value, " had been committed"));

  FULMAR_ASSIGN_OR_RETURN(log.open_file, files.Open(log.segments.back().path, OpenMode::kReadWrite));
  FULMAR_RETURN_IF_ERROR(MakeTailDurable(log));
  FULMAR_RETURN_IF_ERROR(files.SyncDir(SegmentsDir(options.dir)));
  return log;
}

}  // namespace fulmar::log
