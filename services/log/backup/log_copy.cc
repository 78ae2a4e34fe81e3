#include "services/log/backup/log_copy.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/log/format/begin_note.h"
#include "services/log/format/frame_scanner.h"
#include "services/log/format/raft_state.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"
#include "services/log/storage/set_aside.h"

namespace fulmar::log {
namespace {

constexpr uint64_t kChunkBytes = 1 << 20;

std::string UnfinishedCopyPath(const std::string& dir) { return absl::StrCat(SegmentsDir(dir), "/copy.tmp"); }

// Up to where the entries of a segment are whole. `end`: of a closed one, which holds all that far.
absl::StatusOr<LogCursor> FindEnd(const common::File& file, const RecoveredSegment& segment, std::optional<LogPosition> end) {
  FrameScanner scanner(file, segment.header.base, LogCursor::AtBeginOf(segment.header));
  while (!end.has_value() || scanner.cursor().position < *end) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> frame, scanner.Next());
    if (frame.has_value()) continue;
    if (end.has_value()) return DamageAt(file.path(), scanner, "no valid entry");
    break;
  }
  return scanner.cursor();
}

// Copies `segment` and verifies what has arrived. Answers where it ends.
absl::StatusOr<LogCursor> CopySegment(common::Files& files, const RecoveredSegment& segment, std::optional<LogPosition> end, const std::string& to) {
  const std::string path = UnfinishedCopyPath(to);
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> source, files.Open(segment.path, common::OpenMode::kRead));
  LogPosition upto = end.value_or(LogPosition());
  if (!end.has_value()) {
    FULMAR_ASSIGN_OR_RETURN(const LogCursor last, FindEnd(*source, segment, end));
    upto = last.position;
  }
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> copy, files.Open(path, common::OpenMode::kCreateOrOpen));
  FULMAR_RETURN_IF_ERROR(copy->Truncate(0));
  const uint64_t size = kSegmentHeaderBytes + static_cast<uint64_t>(upto.value - segment.header.base.value);
  std::string bytes;
  for (uint64_t offset = 0; offset < size; offset += bytes.size()) {
    bytes.resize(std::min(kChunkBytes, size - offset));
    FULMAR_ASSIGN_OR_RETURN(const size_t got, source->PRead(offset, bytes.size(), bytes.data()));
    if (got != bytes.size()) return absl::DataLossError(absl::StrCat(segment.path, " ends at byte ", offset + got, ", not at ", size));
    FULMAR_RETURN_IF_ERROR(copy->PWrite(offset, bytes));
  }
  // The last block of an open segment may have been written again while it was read.
  const absl::StatusOr<LogCursor> arrived = FindEnd(*copy, segment, end);
  if (!arrived.ok()) FULMAR_RETURN_IF_ERROR(FindEnd(*source, segment, end).status());  // names the source, if the damage is there
  FULMAR_ASSIGN_OR_RETURN(const LogCursor last, arrived);
  FULMAR_RETURN_IF_ERROR(copy->Truncate(kSegmentHeaderBytes + static_cast<uint64_t>(last.position.value - segment.header.base.value)));
  FULMAR_RETURN_IF_ERROR(copy->Sync());
  FULMAR_RETURN_IF_ERROR(files.Rename(path, SegmentPath(to, segment.header.base)));
  FULMAR_RETURN_IF_ERROR(files.SyncDir(SegmentsDir(to)));
  return last;
}

// In the last segment, damage looks like the end of the log. Errors: DataLoss (`end` is such a place), as Files.
absl::Status CheckIsEnd(common::Files& files, const RecoveredSegment& segment, const LogCursor& end) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(segment.path, common::OpenMode::kRead));
  FrameScanner scanner(*file, segment.header.base, end);
  FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> newer, scanner.Next());
  if (newer.has_value()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::optional<FrameHeader> proof, scanner.FindProofOfDamage());
  if (!proof.has_value()) return absl::OkStatus();
  FrameScanner again(*file, segment.header.base, end);  // the server may have written both entries meanwhile
  return NextFrame(*file, again).status();
}

// What a copy must hold, as the text "BEGIN END". It is "0 0" until the first backup has ended.
struct CopyExtent {
  int64_t begin = 0, end = 0;
};
std::string ExtentPath(const std::string& dir) { return dir + "/extent"; }

// Nothing: `dir` is a data folder, or a copy by an earlier version.
absl::StatusOr<std::optional<CopyExtent>> ReadExtent(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(ExtentPath(dir)));
  FULMAR_ASSIGN_OR_RETURN(const bool is_log, files.Exists(RaftStatePath(dir)));
  if (!exists || is_log) return std::nullopt;
  FULMAR_ASSIGN_OR_RETURN(const std::string text, common::ReadWholeFile(files, ExtentPath(dir)));
  const std::pair<std::string, std::string> words = absl::StrSplit(text, ' ');
  CopyExtent extent;
  return absl::SimpleAtoi(words.first, &extent.begin) && absl::SimpleAtoi(words.second, &extent.end) ? extent : CopyExtent();
}

// Empty: nothing.
std::string MissingOf(const CopyExtent& wanted, const CopyExtent& found) {
  if (wanted.end == 0) return "its end, because the backup did not finish";
  if (found.begin <= wanted.begin && found.end >= wanted.end) return "";
  return absl::StrCat("a part: it has the positions ", found.begin, " to ", found.end, " instead of ", wanted.begin, " to ", wanted.end);
}

// Passes each segment and, if it is closed, its end to `read`, which answers where its entries end. `last` is where they all end.
absl::StatusOr<CopiedLog> ReadSegments(const std::vector<RecoveredSegment>& segments, const CopyOptions& options, LogCursor& last,
                                       absl::FunctionRef<absl::StatusOr<LogCursor>(const RecoveredSegment&, std::optional<LogPosition>)> read) {
  CopiedLog copied{.shard_name = segments.front().header.shard_name, .segments = static_cast<int64_t>(segments.size())};
  for (const RecoveredSegment& segment : segments) {
    const bool closed = &segment != &segments.back();
    if (&segment != &segments.front() && last.chain != segment.header.chain)
      return absl::DataLossError(absl::StrCat(segment.path, " does not continue the segment before it"));
    FULMAR_ASSIGN_OR_RETURN(last, read(segment, closed ? std::optional(segment.end) : std::nullopt));
    copied.bytes += kSegmentHeaderBytes + static_cast<uint64_t>(last.position.value - segment.header.base.value);
    const int64_t begin = segments.front().header.base.value;
    if (closed) options.progress(segment.end.value - begin, segments.back().header.base.value - begin);
  }
  copied.last_time = absl::FromUnixMillis(last.time_ms);
  copied.last_index = {last.next_index.value - 1};
  return copied;
}

absl::StatusOr<CopiedLog> CopySegments(common::Files& files, const std::vector<RecoveredSegment>& segments, const std::string& to, const CopyOptions& options,
                                       LogCursor& last) {
  return ReadSegments(segments, options, last, [&](const RecoveredSegment& segment, std::optional<LogPosition> end) -> absl::StatusOr<LogCursor> {
    FULMAR_ASSIGN_OR_RETURN(const LogCursor copied, CopySegment(files, segment, end, to));
    FULMAR_RETURN_IF_ERROR(options.on_segment(segment.header, copied.position));
    return copied;
  });
}

// Errors: NotFound (there is none), as ListSegments().
absl::StatusOr<std::vector<RecoveredSegment>> SegmentsOfCopy(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(SegmentsDir(dir)));
  if (!exists) return absl::NotFoundError(absl::StrCat("no copy of a log in ", dir));
  FULMAR_ASSIGN_OR_RETURN(std::vector<RecoveredSegment> segments, ListSegments(files, dir));
  if (segments.empty()) return absl::NotFoundError(absl::StrCat("no segment in ", dir));
  return segments;
}

// What CommitNote has written. Entry 0 if there is nothing to read.
EntryMeta ReadCommitNote(common::Files& files, const std::string& dir) {
  const std::string path = dir + "/committed";
  if (!files.Exists(path).value_or(false)) return {};
  const std::string text = common::ReadWholeFile(files, path).value_or("");
  const std::vector<std::string> words = absl::StrSplit(text, ' ');
  EntryMeta entry;
  const bool whole = words.size() > 3 && absl::SimpleAtoi(words[0], &entry.index.value) && absl::SimpleAtoi(words[1], &entry.term.value) &&
                     absl::SimpleAtoi(words[2], &entry.begin.value) && entry.begin.value < INT64_MAX;
  return whole ? entry : EntryMeta();
}

// The open segment has its full length before its first entry, so no crash leaves a file that ends inside the log. Only
// a follower cuts it, where its leader replaces entries.
absl::StatusOr<bool> IsCutShort(common::Files& files, const LogFacts& facts, const RecoveredSegment& segment, const LogCursor& last) {
  if (!facts.IsAlone()) return false;
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(segment.path, common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  if (size >= segment.header.file_bytes) return false;
  const uint64_t end = kSegmentHeaderBytes + static_cast<uint64_t>(last.position.value - segment.header.base.value);
  std::string rest(kFrameHeaderBytes, '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file->PRead(end, rest.size(), rest.data()));
  if (got == 0) return last.position != facts.committed_at;  // else it may be such a follower that goes on alone
  if (got < rest.size()) return rest.find_first_not_of('\0') != std::string::npos;
  const std::optional<FrameHeader> next = ParseFrameHeader(rest);
  return next && next->position == last.position && end + kFrameHeaderBytes + next->payload_bytes > size;
}

// What the copy or data folder `dir` lacks, whose entries end at `last`; empty: nothing.
absl::StatusOr<std::string> FindMissing(common::Files& files, const std::string& dir, const LogFacts& facts, const std::vector<RecoveredSegment>& segments,
                                        const LogCursor& last) {
  FULMAR_ASSIGN_OR_RETURN(const std::optional<CopyExtent> extent, ReadExtent(files, dir));
  if (extent) return LostEnd(files, dir, facts, segments, last);
  const absl::Status ends = CheckIsEnd(files, segments.back(), last);
  if (absl::IsDataLoss(ends)) return absl::StrCat("its end, because ", ends.message());
  FULMAR_RETURN_IF_ERROR(ends);
  if (facts.state && !facts.IsAlone()) {
    FULMAR_ASSIGN_OR_RETURN(const bool has_begun_anew, IsSetAside(files, dir));
    if (has_begun_anew || facts.state->replaced_by) return std::string("its end, because the other replicas were still filling it");
  }
  FULMAR_ASSIGN_OR_RETURN(const std::string end, LostEnd(files, dir, facts, segments, last));
  const std::string beginning = LostBeginning(files, dir, segments.front().header.base);
  return absl::StrCat(beginning, beginning.empty() || end.empty() ? "" : "; ", end);
}

absl::Status CheckNoLog(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool taken, files.Exists(RaftStatePath(dir)));
  return taken ? absl::AlreadyExistsError(absl::StrCat(dir, " holds a log already")) : absl::OkStatus();
}

History ChildOf(const History& source, Term first_term, uint64_t id) {
  if (source.id == 0 && id == 0) return {};  // The log may have an older format.
  return {.cluster = source.cluster, .id = id, .parent = source.id, .first_term = first_term};
}

// The next leader binds the folders again.
Roster RosterOfSurvivors(const RaftState& had, const std::vector<uint64_t>& survivors, History history) {
  Roster roster{.history = history, .retired = had.roster.retired};
  for (const uint64_t id : survivors) roster.retired.erase(id);
  return roster;
}

// A log that nobody uses, with its state and its end.
struct StoppedLog {
  std::unique_ptr<common::File> lock;
  std::unique_ptr<RaftStateFile> state;
  LogCursor end;
};
absl::StatusOr<StoppedLog> OpenStopped(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(RaftStatePath(dir)));
  if (!exists) return absl::NotFoundError(absl::StrCat("no log in ", dir));
  StoppedLog log;
  absl::StatusOr<std::unique_ptr<common::File>> lock = files.Lock(LockPath(dir));
  if (absl::IsUnavailable(lock.status())) return absl::UnavailableError(absl::StrCat("a process uses ", dir, ": stop it first"));
  FULMAR_RETURN_IF_ERROR(lock.status());
  log.lock = *std::move(lock);
  FULMAR_ASSIGN_OR_RETURN(log.state, RaftStateFile::Open(files, RaftStatePath(dir)));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<RecoveredSegment> segments, ListSegments(files, dir));
  if (segments.empty() || log.state->state().replaced_by.has_value())
    return absl::DataLossError(absl::StrCat("the log in ", dir, " is not whole: it was being filled by others"));
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> last, files.Open(segments.back().path, common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(log.end, FindEnd(*last, segments.back(), std::nullopt));
  FULMAR_ASSIGN_OR_RETURN(const LogFacts facts, ReadLogFacts(files, dir));
  if (log.end.next_index <= facts.committed) {
    return absl::DataLossError(absl::StrCat("the log in ", dir, " has lost entries: it ends before entry ", facts.committed.value,
                                            ". `fulmar restore --partial` makes a new data folder of what is there"));
  }
  return log;
}

}  // namespace

History LogFacts::HistoryUpTo(Term last) const {
  if (!state) return {};
  const History& own = state->roster.history;
  return IsBeforeRestore(last, state->epoch()) ? History{.cluster = own.cluster, .id = own.parent} : own;
}

absl::StatusOr<LogCursor> FindEndOfLastSegment(common::Files& files, const RecoveredSegment& segment) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(segment.path, common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(const LogCursor end, FindEnd(*file, segment, std::nullopt));
  FULMAR_RETURN_IF_ERROR(CheckIsEnd(files, segment, end));
  return end;
}

std::string LostBeginning(common::Files& files, const std::string& dir, LogPosition begin) {
  const LogPosition noted = ReadBeginNote(files, dir).value_or(begin);
  return noted >= begin ? "" : absl::StrCat(SegmentPath(dir, noted), " and all up to position ", begin.value, ", which retention has not removed");
}

absl::StatusOr<LogFacts> ReadLogFacts(common::Files& files, const std::string& dir) {
  const EntryMeta noted = ReadCommitNote(files, dir);  // first, so that its term is not above that of the state
  LogFacts facts;
  absl::StatusOr<RaftState> state = ReadRaftState(files, dir);
  if (state.ok()) {
    facts = {.state = *state, .damage = absl::OkStatus(), .committed = state->committed, .committed_at = state->committed_end};
  } else if (absl::IsDataLoss(state.status())) {
    facts.damage = state.status();
  } else if (!absl::IsNotFound(state.status())) {
    return state.status();
  }
  // A restore into the folder of a lost log leaves the note of that one.
  if (state.ok() && (noted.term > state->term || IsBeforeRestore(noted.term, state->epoch()))) return facts;
  facts.committed = std::max(facts.committed, noted.index);
  facts.committed_at = std::max(facts.committed_at, LogPosition{noted.begin.value + 1});
  return facts;
}

absl::StatusOr<std::string> LostEnd(common::Files& files, const std::string& dir, const LogFacts& facts, const std::vector<RecoveredSegment>& segments,
                                    const LogCursor& last) {
  const std::string& path = segments.back().path;
  FULMAR_ASSIGN_OR_RETURN(const std::optional<CopyExtent> extent, ReadExtent(files, dir));
  if (extent) {
    const std::string missing = MissingOf(*extent, {segments.front().header.base.value, last.position.value});
    return last.position.value < extent->end ? absl::StrCat(missing, "; its last whole entry is in ", path) : missing;
  }
  if (last.next_index <= facts.committed)
    return absl::StrCat("its end: ", path, " ends with entry ", last.next_index.value - 1, ", but entry ", facts.committed.value, " had been committed");
  if (!facts.state) {
    const bool had_one = !facts.damage.ok() || ReadBeginNote(files, dir).has_value();
    return had_one ? absl::StrCat("a whole ", RaftStatePath(dir), ", which says how far the log must go") : std::string();
  }
  FULMAR_ASSIGN_OR_RETURN(const bool cut, IsCutShort(files, facts, segments.back(), last));
  return cut ? absl::StrCat("its end: ", path, " is cut short after entry ", last.next_index.value - 1) : std::string();
}

std::string RestoredNotePath(const std::string& dir) { return dir + "/restored"; }

absl::StatusOr<CopiedLog> VerifyLog(common::Files& files, const std::string& dir, const CopyOptions& options) {
  FULMAR_ASSIGN_OR_RETURN(const LogFacts facts, ReadLogFacts(files, dir));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<RecoveredSegment> segments, SegmentsOfCopy(files, dir));
  const auto verify = [&](const RecoveredSegment& segment, std::optional<LogPosition> end) -> absl::StatusOr<LogCursor> {
    FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(segment.path, common::OpenMode::kRead));
    return FindEnd(*file, segment, end);
  };
  LogCursor last;
  FULMAR_ASSIGN_OR_RETURN(CopiedLog verified, ReadSegments(segments, options, last, verify));
  FULMAR_ASSIGN_OR_RETURN(verified.missing, FindMissing(files, dir, facts, segments, last));
  return verified;
}

absl::StatusOr<RestoreSize> SizeOfLog(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<RecoveredSegment> segments, SegmentsOfCopy(files, dir));
  RestoreSize size;
  for (const RecoveredSegment& segment : segments) {
    size.log_bytes += kSegmentHeaderBytes + static_cast<uint64_t>(segment.end.value - segment.header.base.value);
    size.segment_bytes = std::max(size.segment_bytes, segment.header.file_bytes);
  }
  return size;
}

absl::StatusOr<LeftReplica> FindLeftReplica(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const StoppedLog log, OpenStopped(files, dir));
  const RaftState& state = log.state->state();
  return LeftReplica{.shard_name = state.shard_name, .id = state.node_id, .voters = state.voters, .last_index = {log.end.next_index.value - 1}, .term = log.end.term};
}

absl::Status GoOnAlone(common::Files& files, const std::string& dir, NewHistory history) {
  FULMAR_ASSIGN_OR_RETURN(const StoppedLog log, OpenStopped(files, dir));
  const RaftState& had = log.state->state();
  const LogIndex last = {log.end.next_index.value - 1};
  const Term term = FirstTermByTime(std::max(had.term, log.end.term), history.now);
  FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files, RestoredNotePath(dir), ""));
  return log.state->Write({.shard_name = had.shard_name,
                           .term = term,
                           .node_id = had.node_id,
                           .members_index = last,
                           .voters = {had.node_id},
                           .committed = last,
                           .committed_end = log.end.position,
                           .roster = RosterOfSurvivors(had, {had.node_id}, ChildOf(had.roster.history, term, history.id))});
}

absl::Status GoOnTogether(common::Files& files, const std::string& dir, const std::vector<uint64_t>& survivors) {
  FULMAR_ASSIGN_OR_RETURN(const StoppedLog log, OpenStopped(files, dir));
  const RaftState& had = log.state->state();
  // They come to the same history without a word. One that was given another list comes to another, and is kept apart.
  uint64_t choice = 0;
  for (const uint64_t id : survivors) choice = choice * 101 + id;
  const Term term = FirstTermByChoice(std::max(had.term, log.end.term), choice);
  FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files, RestoredNotePath(dir), ""));
  return log.state->Write({.shard_name = had.shard_name,
                           .term = term,
                           .node_id = had.node_id,
                           .members_index = had.members_index,
                           .voters = survivors,
                           .committed = had.committed,
                           .committed_end = had.committed_end,
                           .roster = RosterOfSurvivors(had, survivors, ChildOf(had.roster.history, term, /*id=*/0))});
}

absl::StatusOr<CopiedLog> RestoreLog(common::Files& files, const std::string& from, const std::string& to, uint64_t node_id, const CopyOptions& options) {
  FULMAR_ASSIGN_OR_RETURN(const LogFacts facts, ReadLogFacts(files, from));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<RecoveredSegment> segments, SegmentsOfCopy(files, from));
  FULMAR_RETURN_IF_ERROR(BeginRestore(files, to));
  LogCursor last;
  FULMAR_ASSIGN_OR_RETURN(CopiedLog restored, CopySegments(files, segments, to, options, last));
  FULMAR_ASSIGN_OR_RETURN(restored.missing, FindMissing(files, from, facts, segments, last));
  if (!restored.missing.empty() && !options.partial)
    return absl::DataLossError(absl::StrCat(from, " lacks ", restored.missing, ". With --partial, you get what is there"));
  FULMAR_RETURN_IF_ERROR(FinishRestore(files, to, segments.back().header, last, node_id, facts.HistoryUpTo(last.term), options.history));
  return restored;
}

absl::Status BeginRestore(common::Files& files, const std::string& to) {
  FULMAR_RETURN_IF_ERROR(CheckNoLog(files, to));
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(SegmentsDir(to)));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(SegmentsDir(to)));
  for (const std::string& name : names) {
    if (const std::optional<LogPosition> base = ParseSegmentName(name)) FULMAR_RETURN_IF_ERROR(files.Remove(SegmentPath(to, *base)));
  }
  return files.SyncDir(SegmentsDir(to));
}

absl::Status FinishRestore(common::Files& files, const std::string& to, const SegmentHeader& open, const LogCursor& last, uint64_t node_id, const History& source,
                           NewHistory history) {
  const LogIndex last_index = {last.next_index.value - 1};
  // Written on in place, the last one needs the room that its header speaks of.
  const uint64_t size = kSegmentHeaderBytes + static_cast<uint64_t>(last.position.value - open.base.value);
  const uint64_t whole_blocks = (size + common::kBlockBytes - 1) / common::kBlockBytes * common::kBlockBytes;
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(SegmentPath(to, open.base), common::OpenMode::kReadWrite));
  if (whole_blocks > size) FULMAR_RETURN_IF_ERROR(file->PWrite(size, std::string(whole_blocks - size, '\0')));
  if (open.file_bytes > whole_blocks) FULMAR_RETURN_IF_ERROR(file->ZeroFill(whole_blocks, open.file_bytes - whole_blocks));
  FULMAR_RETURN_IF_ERROR(file->Sync());

  if (const absl::Status removed = files.Remove(BeginNotePath(to)); !absl::IsNotFound(removed)) FULMAR_RETURN_IF_ERROR(removed);  // of the lost log

  FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files, RestoredNotePath(to), ""));

  // Last, and in one step: until then no log is here.
  const std::string path = RaftStatePath(to);
  const Term term = FirstTermByTime(last.term, history.now);
  RaftState state{.shard_name = open.shard_name,
                  .term = term,
                  .node_id = node_id,
                  .members_index = last_index,
                  .voters = {node_id},
                  .committed = last_index,
                  .committed_end = last.position,
                  .roster = {.history = ChildOf(source, term, history.id)}};
  const std::string unfinished = absl::StrCat(path, ".tmp");
  FULMAR_ASSIGN_OR_RETURN(const bool left_over, files.Exists(unfinished));
  if (left_over) FULMAR_RETURN_IF_ERROR(files.Remove(unfinished));
  FULMAR_RETURN_IF_ERROR(RaftStateFile::Create(files, unfinished, std::move(state)).status());
  FULMAR_RETURN_IF_ERROR(files.Rename(unfinished, path));
  return files.SyncDir(to);
}

}  // namespace fulmar::log
