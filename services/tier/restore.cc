#include "services/tier/restore.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"
#include "services/tier/log_folders.h"
#include "services/tier/read_only_file.h"

namespace fulmar::tier {
namespace {

// Retention counts and removes whole segments, so no restored one may be larger than those of the lost log, whose size
// nobody knows here. But no piece is larger than a segment, and no segment smaller than this.
constexpr int64_t kSmallestSegmentBytes = 1 << 20;

int64_t SafeSegmentBytes(const Pieces& pieces) {
  int64_t bytes = kSmallestSegmentBytes;
  for (const Piece& piece : pieces.all()) bytes = std::max(bytes, piece.end - piece.begin);
  return bytes;
}

// Joins pieces to segments. Different replicas have written them, so the chain of checksums is made anew.
class Joiner {
 public:
  Joiner(TieredFiles& files, const Pieces& pieces, std::string dir)
      : files_(files), pieces_(pieces), dir_(std::move(dir)), segment_bytes_(SafeSegmentBytes(pieces)) {}

  absl::Status Add(const Piece& piece) {
    if (!frames_.empty() && piece.end - begin_.position.value > segment_bytes_) FULMAR_RETURN_IF_ERROR(CloseSegment());
    FULMAR_ASSIGN_OR_RETURN(const std::string bytes, pieces_.Read(piece));
    const BytesFile file(pieces_.PathOf(piece.Name()), bytes);
    FULMAR_ASSIGN_OR_RETURN(const log::SegmentHeader header, log::ReadSegmentHeader(file));
    log::FrameScanner scanner(file, header.base, log::LogCursor::AtBeginOf(header));
    if (!end_.chain) begin_ = end_ = scanner.cursor();
    copied_.shard_name = header.shard_name;
    while (scanner.cursor().position < end_.position) FULMAR_RETURN_IF_ERROR(log::NextFrame(file, scanner).status());
    if (scanner.cursor().position != end_.position || scanner.cursor().next_index != end_.next_index ||
        scanner.cursor().term != end_.term)
      return absl::DataLossError(absl::StrCat(file.path(), " does not continue the piece before it"));
    while (end_.position.value < piece.end) {
      FULMAR_ASSIGN_OR_RETURN(log::ScannedFrame frame, log::NextFrame(file, scanner));
      frame.header.chain = *end_.chain;
      log::AppendFrame(frame, frames_);
      end_.Pass(frame.header);
    }
    return absl::OkStatus();
  }

  absl::StatusOr<log::CopiedLog> Finish(uint64_t replica, log::NewHistory history) {
    if (!frames_.empty()) FULMAR_RETURN_IF_ERROR(CloseSegment());
    const log::SegmentHeader open = end_.ToHeader(copied_.shard_name, kSmallestSegmentBytes);
    FULMAR_RETURN_IF_ERROR(
        common::ReplaceFile(files_, log::SegmentPath(dir_, open.base), log::EncodeSegmentHeader(open)));
    FULMAR_RETURN_IF_ERROR(log::FinishRestore(files_, dir_, open, end_, replica, /*source=*/{}, history));
    copied_.last_time = absl::FromUnixMillis(end_.time_ms);
    copied_.last_index = {end_.next_index.value - 1};
    return copied_;
  }

 private:
  absl::Status CloseSegment() {
    const std::string path = log::SegmentPath(dir_, begin_.position);
    frames_.insert(
        0, log::EncodeSegmentHeader(begin_.ToHeader(copied_.shard_name, log::kSegmentHeaderBytes + frames_.size())));
    FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files_, path, frames_));
    ++copied_.segments;
    copied_.bytes += frames_.size();
    frames_.clear();
    begin_ = end_;
    return files_.MoveOut(path, end_.position.value, pieces_);
  }

  TieredFiles& files_;
  const Pieces& pieces_;
  const std::string dir_;
  const int64_t segment_bytes_;
  log::LogCursor begin_, end_;  // of `frames_`
  std::string frames_;
  log::CopiedLog copied_;
};

// The positions that a folder must have.
struct Needed {
  int64_t begin = 0, end = 0;
};

// The log of each replica is whole, so the shortest one is enough.
absl::StatusOr<Needed> NeededIn(Objects& objects, const std::string& folder, const Pieces& pieces) {
  Needed needed;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, objects.List(folder));
  for (const std::string& name : names) {
    uint64_t replica = 0;
    if (!name.starts_with("replica-") || !absl::SimpleAtoi(absl::StripPrefix(name, "replica-"), &replica)) continue;
    FULMAR_ASSIGN_OR_RETURN(const int64_t begin, pieces.BeginOf(replica));
    // Beyond the last piece, retention has gone on while uploads failed.
    if (begin < pieces.all().rbegin()->end) needed.begin = std::max(needed.begin, begin);
  }
  FULMAR_ASSIGN_OR_RETURN(const std::vector<User> users, UsersOf(objects, folder));
  for (const User& user : users) needed.end = std::max(needed.end, user.uploaded);
  return needed;
}

// From where the pieces reach their end without a gap.
int64_t BeginOfLastRun(const Pieces& pieces) {
  int64_t begin = pieces.all().rbegin()->begin;
  while (const Piece* const before = pieces.At(begin - 1)) begin = before->begin;
  return begin;
}

// Empty: nothing.
std::string MissingPieces(const Pieces& pieces, const Needed& needed) {
  const int64_t begin = BeginOfLastRun(pieces), end = pieces.all().rbegin()->end;
  std::vector<std::string> gaps;
  if (begin > needed.begin) gaps.push_back(absl::StrCat(pieces.EndFrom(needed.begin), " to ", begin));
  if (end < needed.end) gaps.push_back(absl::StrCat(end, " to ", needed.end));
  return gaps.empty() ? "" : "the pieces from position " + absl::StrJoin(gaps, " and from ");
}

// Looks into earlier folders if the log has not finished moving here. Returns what is still missing.
absl::StatusOr<std::string> GatherPieces(Objects& objects, const std::string& folder, Pieces& pieces) {
  FULMAR_RETURN_IF_ERROR(pieces.List());
  if (pieces.all().empty()) return absl::NotFoundError(absl::StrCat("no piece of a log in ", folder));
  FULMAR_ASSIGN_OR_RETURN(const Needed needed, NeededIn(objects, folder, pieces));
  FULMAR_RETURN_IF_ERROR(pieces.List());  // a shard that still runs may have noted more since
  if (pieces.all().empty()) return absl::NotFoundError(absl::StrCat(folder, " is being deleted"));
  FULMAR_ASSIGN_OR_RETURN(const Earlier earlier, EarlierOf(objects, folder));
  std::string unreadable;
  for (const std::string& other : earlier.folders) {
    if (BeginOfLastRun(pieces) <= needed.begin) break;
    if (const absl::Status filled = pieces.FillGapsFrom(other); !filled.ok())
      absl::StrAppend(&unreadable, " (", filled.message(), ")");
  }
  const std::string missing = MissingPieces(pieces, needed);
  return missing.empty() ? missing : missing + unreadable;
}

}  // namespace

absl::StatusOr<log::CopiedLog> RestoreFromPieces(TieredFiles& files, Objects& objects, const std::string& folder,
                                                 const std::string& dir, uint64_t replica,
                                                 const log::CopyOptions& options) {
  Pieces pieces(objects, folder);
  FULMAR_ASSIGN_OR_RETURN(const std::string missing, GatherPieces(objects, folder, pieces));
  if (!missing.empty() && !options.partial) {
    return absl::DataLossError(
        absl::StrCat(folder, " lacks ", missing,
                     ". If the shard had another broker.tier.location before, copy its pieces from there into this "
                     "folder. With --partial, you get what follows the last gap"));
  }
  FULMAR_RETURN_IF_ERROR(log::BeginRestore(files, dir));
  Joiner joiner(files, pieces, dir);
  const int64_t begin = BeginOfLastRun(pieces);
  for (const Piece* piece = pieces.At(begin); piece != nullptr; piece = pieces.At(piece->end)) {
    FULMAR_RETURN_IF_ERROR(joiner.Add(*piece));
    options.progress(piece->end - begin, pieces.all().rbegin()->end - begin);
  }
  FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored, joiner.Finish(replica, options.history));
  restored.missing = missing;
  return restored;
}

absl::StatusOr<log::RestoreSize> SizeOfPieces(Objects& objects, const std::string& folder) {
  Pieces pieces(objects, folder);
  FULMAR_RETURN_IF_ERROR(pieces.List());
  const int64_t bytes = pieces.all().empty() ? 0 : pieces.all().rbegin()->end - pieces.all().begin()->begin;
  return log::RestoreSize{.log_bytes = static_cast<uint64_t>(bytes),
                          .segment_bytes = static_cast<uint64_t>(SafeSegmentBytes(pieces))};
}

}  // namespace fulmar::tier
