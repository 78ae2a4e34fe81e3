#include "services/tier/mover.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"
#include "services/tier/log_folders.h"

namespace fulmar::tier {
namespace {

constexpr absl::Duration kFollowerLists = absl::Seconds(5);    // while it waits for an upload
constexpr absl::Duration kLongestUploads = absl::Seconds(10);  // then the disk is relieved, before they go on
// For so long, what a data folder needs is kept without a word from it.
constexpr absl::Duration kUserLife = absl::Hours(7 * 24);

// A leader knows what it has uploaded, and looks only whether something has vanished. It spends about one request on
// that for each upload, so it lists a large folder less often.
absl::Duration BetweenLeaderLists(absl::Duration upload_interval, size_t pieces) {
  constexpr size_t kNamesInAnswer = 1000;
  const auto requests = static_cast<int64_t>(1 + pieces / kNamesInAnswer);
  return std::clamp(requests * upload_interval, kFollowerLists, absl::Minutes(10));
}

absl::Status OtherHistory(const std::string& piece) {
  return absl::FailedPreconditionError(
      absl::StrCat(piece,
                   " has entries that this log has not. Stop any copy of this data folder that runs, and "
                   "give this shard another broker.tier.location"));
}

}  // namespace

absl::Status Mover::Round(const LogState& log) {
  if (std::exchange(led_, log.leads) != log.leads) listed_.reset();
  absl::Status worked = Work(log);
  Count(log);
  room_ = kNoLimit;
  if (worked.ok()) worked = FindRoom(log);
  if (!worked.ok()) listed_.reset();
  return worked;
}

absl::Status Mover::Work(const LogState& log) {
  FULMAR_RETURN_IF_ERROR(FindSegments(log.applied));
  if (segments_.empty()) return absl::OkStatus();  // the log is just beginning anew
  FULMAR_RETURN_IF_ERROR(WriteNotes());
  if (!log.leads) {
    FULMAR_RETURN_IF_ERROR(MoveOut(log));
    return BringHere(log);
  }
  FULMAR_RETURN_IF_ERROR(ListPieces(BetweenLeaderLists(options_.upload_interval, pieces_.all().size())));
  FULMAR_RETURN_IF_ERROR(CheckHistory(log));
  const absl::Duration began = clock_.Steady();
  for (const Segment& segment : segments_) {
    if (segment.moved || (!segment.closed && began < next_upload_) || clock_.Steady() > began + kLongestUploads)
      continue;
    FULMAR_RETURN_IF_ERROR(ReportIfDamaged(segment, Upload(segment, std::min(segment.end, log.applied))));
    if (!segment.closed) next_upload_ = began + options_.upload_interval;
  }
  absl::Status status = MoveOut(log);
  status.Update(RemoveOldPieces(log));
  status.Update(BringHere(log));
  return status;
}

absl::Status Mover::WriteNotes() {
  if (!earlier_.empty()) FULMAR_RETURN_IF_ERROR(NoteEarlierFolders());
  const int64_t begin = segments_.front().begin;
  if (begin == noted_begin_ && clock_.Steady() < next_note_) return absl::OkStatus();
  const int64_t uploaded = pieces_.all().empty() ? 0 : pieces_.all().rbegin()->end;
  FULMAR_RETURN_IF_ERROR(
      NoteUser(objects_, options_.folder, options_.place, {options_.replica, begin, uploaded, clock_.Now()}));
  next_note_ = clock_.Steady() + std::min(options_.upload_interval, absl::Hours(1));
  if (begin == noted_begin_) return absl::OkStatus();
  uploaded_to_.reset();
  FULMAR_RETURN_IF_ERROR(pieces_.NoteBegin(options_.replica, begin));
  noted_begin_ = begin;
  return absl::OkStatus();
}

absl::Status Mover::NoteEarlierFolders() {
  FULMAR_ASSIGN_OR_RETURN(Earlier noted, EarlierOf(objects_, options_.folder));
  if (noted.folders.empty()) noted.until = clock_.Now();
  noted.folders.insert(earlier_.begin(), earlier_.end());
  FULMAR_RETURN_IF_ERROR(NoteEarlier(objects_, options_.folder, noted));
  earlier_.clear();
  return absl::OkStatus();
}

// The newest first, since retention may take the oldest meanwhile. Also finds pieces that have vanished.
absl::Status Mover::BringHere(const LogState& log) {
  const absl::Duration until = clock_.Steady() + kLongestUploads;
  const int64_t first_gap = pieces_.EndFrom(segments_.front().begin);
  absl::Status status;
  for (auto segment = segments_.rbegin(); segment != segments_.rend() && clock_.Steady() <= until; ++segment) {
    if (log.leads && segment->moved && first_gap < segment->end) status.Update(Upload(*segment, segment->end));
    if (!segment->elsewhere) continue;
    if (!log.leads) FULMAR_RETURN_IF_ERROR(ListPieces(kFollowerLists));
    if (pieces_.EndFrom(segment->begin) < segment->end) continue;
    const absl::Status moved = files_.MoveOut(log::SegmentPath(options_.dir, {segment->begin}), segment->end, pieces_);
    segment->elsewhere = !moved.ok();
    status.Update(moved);
  }
  return status;
}

absl::StatusOr<Mover::Segment> Mover::LookAt(int64_t begin) {
  absl::StatusOr<std::set<std::string>> folders = files_.FoldersOf(log::SegmentPath(options_.dir, {begin}));
  if (absl::IsNotFound(folders.status())) return Segment{.begin = begin};  // retention was faster
  FULMAR_RETURN_IF_ERROR(folders.status());
  const bool moved = !folders->empty();
  folders->erase(options_.folder);
  earlier_.insert(folders->begin(), folders->end());
  return Segment{.begin = begin, .moved = moved, .elsewhere = !folders->empty()};
}

absl::Status Mover::FindSegments(int64_t applied) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files_.List(log::SegmentsDir(options_.dir)));
  std::vector<Segment> found;
  auto known = segments_.begin();
  for (const std::string& name : names) {
    const std::optional<LogPosition> base = log::ParseSegmentName(name);
    if (!base) continue;
    while (known != segments_.end() && known->begin < base->value) ++known;
    const bool is_known = known != segments_.end() && known->begin == base->value && known->closed;
    FULMAR_ASSIGN_OR_RETURN(const Segment segment, is_known ? *known : LookAt(base->value));
    if (!found.empty()) {
      found.back().end = base->value;
      found.back().closed = true;
      if (found.back().moved) options_.on_moved(base->value);
    }
    found.push_back({.begin = base->value,
                     .end = std::max(applied, base->value),
                     .moved = segment.moved,
                     .elsewhere = segment.elsewhere});
  }
  segments_ = std::move(found);
  return absl::OkStatus();
}

absl::Status Mover::ListPieces(absl::Duration if_older) {
  if (listed_ && clock_.Steady() < *listed_ + if_older) return absl::OkStatus();
  const int64_t begin = segments_.front().begin, had = pieces_.EndFrom(begin);
  FULMAR_RETURN_IF_ERROR(pieces_.List());
  if (led_ && pieces_.EndFrom(begin) < had) {
    FULMAR_LOG(kWarn, "objects_vanished",
               {{"folder", options_.folder},
                {"from", pieces_.EndFrom(begin)},
                {"effect", "what is still on the disk is uploaded again"}});
    noted_begin_ = -1;  // the notes may be gone, too
  }
  listed_ = clock_.Steady();
  return absl::OkStatus();
}

// A leader has all that was ever committed.
absl::Status Mover::CheckHistory(const LogState& log) const {
  if (pieces_.all().empty() || pieces_.all().rbegin()->end <= log.applied) return absl::OkStatus();
  return OtherHistory(pieces_.PathOf(pieces_.all().rbegin()->Name()));
}

absl::Status Mover::Upload(const Segment& segment, int64_t until) {
  int64_t from = pieces_.EndFrom(segment.begin);
  if (from >= until) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file,
                          files_.Open(log::SegmentPath(options_.dir, {segment.begin}), common::OpenMode::kRead));
  FULMAR_ASSIGN_OR_RETURN(const log::SegmentHeader header, log::ReadSegmentHeader(*file));
  const bool goes_on = uploaded_to_ && uploaded_to_->position.value == from;
  log::FrameScanner scanner(*file, header.base, goes_on ? *uploaded_to_ : log::LogCursor::AtBeginOf(header));
  uploaded_to_.reset();
  for (; from < until; from = pieces_.EndFrom(from)) {
    while (scanner.cursor().position.value < from) FULMAR_RETURN_IF_ERROR(log::NextFrame(*file, scanner).status());
    // Logs that have an entry of the same term at the same place are the same up to there.
    const Piece* const before = pieces_.At(from - 1);
    if (before != nullptr && (scanner.cursor().position.value != from || scanner.cursor().term.value != before->term))
      return OtherHistory(pieces_.PathOf(before->Name()));
    const auto after = pieces_.all().lower_bound({.end = from + 1});
    FULMAR_RETURN_IF_ERROR(UploadPiece(*file, scanner, header.shard_name,
                                       after == pieces_.all().end() ? until : std::min(until, after->begin)));
  }
  uploaded_to_ = scanner.cursor();
  return absl::OkStatus();
}

absl::Status Mover::ReportIfDamaged(const Segment& segment, absl::Status status) const {
  if (absl::IsDataLoss(status)) options_.on_damage({segment.begin});
  return status;
}

absl::Status Mover::UploadPiece(const common::File& file, log::FrameScanner& scanner, const std::string& shard,
                                int64_t until) {
  const log::LogCursor begin = scanner.cursor();
  std::string bytes(log::kSegmentHeaderBytes, '\0');
  while (scanner.cursor().position.value < std::min(until, begin.position.value + options_.piece_bytes)) {
    FULMAR_ASSIGN_OR_RETURN(log::ScannedFrame frame, log::NextFrame(file, scanner));
    log::AppendFrame(frame, bytes);
  }
  bytes.replace(0, log::kSegmentHeaderBytes, log::EncodeSegmentHeader(begin.ToHeader(shard, bytes.size())));
  const Piece piece{.end = scanner.cursor().position.value,
                    .begin = begin.position.value,
                    .term = scanner.cursor().term.value,
                    .crc = common::Crc32c(bytes)};
  FULMAR_RETURN_IF_ERROR(pieces_.Add(piece, bytes));
  bytes_.uploaded += piece.end - piece.begin;
  return absl::OkStatus();
}

// A segment that cannot be read back stays, and holds up no other.
absl::Status Mover::MoveOut(const LogState& log) {
  if (!log.trusts_storage) return absl::OkStatus();
  Count(log);
  absl::Status status;
  for (Segment& segment : segments_) {
    if (bytes_.local <= options_.local_bytes || !segment.closed || segment.end >= std::min(log.applied, log.indexed))
      break;
    if (segment.moved) continue;
    if (pieces_.EndFrom(segment.begin) < segment.end || !listed_) FULMAR_RETURN_IF_ERROR(ListPieces(kFollowerLists));
    if (pieces_.EndFrom(segment.begin) < segment.end) continue;
    options_.on_moved(segment.end);
    const absl::Status moved = files_.MoveOut(log::SegmentPath(options_.dir, {segment.begin}), segment.end, pieces_);
    if (!absl::IsDataLoss(moved)) FULMAR_RETURN_IF_ERROR(moved);
    status.Update(ReportIfDamaged(segment, moved));
    segment.moved = moved.ok();
    if (segment.moved) bytes_.local -= segment.end - segment.begin;
  }
  return status;
}

// Before retention removes a segment, it writes again at the end of the log what lived only there. The storage must
// have that first, or a log that is restored from it would lack it.
absl::Status Mover::RemoveOldPieces(const LogState& log) {
  int64_t below = segments_.front().begin;
  if (!removal_) {
    // `log` is older than the list of segments, so the next round's counts.
    if (!pieces_.all().empty() && pieces_.all().begin()->end <= below) removal_ = Removal{below};
    return absl::OkStatus();
  }
  if (removal_->after < 0) removal_->after = log.applied;
  if (pieces_.all().empty() || pieces_.all().rbegin()->end < removal_->after) return absl::OkStatus();
  below = std::min(below, std::exchange(removal_, std::nullopt)->below);
  for (const uint64_t replica : log.replicas) {
    FULMAR_ASSIGN_OR_RETURN(const int64_t begin, pieces_.BeginOf(replica));
    below = std::min(below, begin);
  }
  // A copy of a data folder has the same replica id, and has overwritten that note.
  FULMAR_ASSIGN_OR_RETURN(const std::vector<User> users, UsersOf(objects_, options_.folder));
  for (const User& user : users) {
    const bool member = std::find(log.replicas.begin(), log.replicas.end(), user.replica) != log.replicas.end();
    if (member && clock_.Now() < user.time + kUserLife) below = std::min(below, user.begin);
  }
  return pieces_.RemoveBelow(below);
}

absl::Status Mover::FindRoom(const LogState& log) {
  const auto oldest = std::find_if(segments_.begin(), segments_.end(), [](const Segment& one) { return !one.moved; });
  if (log.leads || !log.trusts_storage || oldest == segments_.end()) return absl::OkStatus();
  int64_t room = oldest->begin + options_.local_bytes + 2 * options_.segment_bytes;
  // Segments can be larger than they should, so the log may have to go further before the oldest one is due.
  if (bytes_.local <= options_.local_bytes || oldest->end >= log.applied) room = std::max(room, log.applied + 1);
  const int64_t needed = std::max(room, oldest->end);
  if (pieces_.EndFrom(oldest->begin) < needed && (!listed_ || log.applied + options_.segment_bytes > room))
    FULMAR_RETURN_IF_ERROR(ListPieces(kFollowerLists));
  if (pieces_.EndFrom(oldest->begin) >= needed) room_ = room;
  return absl::OkStatus();
}

void Mover::Count(const LogState& log) {
  bytes_.waiting = bytes_.local = bytes_.moved = bytes_.elsewhere = 0;
  int64_t uploaded_to = 0;
  for (const Segment& segment : segments_) {
    if (segment.closed) (segment.moved ? bytes_.moved : bytes_.local) += segment.end - segment.begin;
    if (segment.elsewhere) bytes_.elsewhere += segment.end - segment.begin;
    if (!log.leads || segment.moved) continue;
    uploaded_to = pieces_.EndFrom(std::max(uploaded_to, segment.begin));
    bytes_.waiting += std::max<int64_t>(segment.end - uploaded_to, 0);
  }
}

}  // namespace fulmar::tier
