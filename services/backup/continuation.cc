#include "services/backup/continuation.h"

#include <algorithm>

#include "services/common/base/history.h"
#include "services/common/base/status.h"

namespace fulmar::backup {
namespace {

// How far back a shared entry is looked for. Each look may read a segment.
constexpr ptrdiff_t kMostLandmarks = 16;

void AddLandmark(Landmarks& landmarks, const log::LogCursor& cursor) {
  if (landmarks.cursors.back().position < cursor.position) landmarks.cursors.push_back(cursor);
}

}  // namespace

Landmarks Landmarks::Of(const LogCopy& copy) {
  Landmarks landmarks{copy.shard, {copy.first}};
  for (const Piece& piece : copy.pieces) AddLandmark(landmarks, piece.end);
  return landmarks;
}

Landmarks Landmarks::Of(const SourceLog& copy) {
  Landmarks landmarks{copy.shard(), {copy.first()}};
  for (const auto& segment : copy.segments()) AddLandmark(landmarks, log::LogCursor::AtBeginOf(segment.header));
  AddLandmark(landmarks, copy.end());
  return landmarks;
}

absl::StatusOr<std::optional<LogPosition>> FindSharedEnd(SourceLog& source, const Landmarks& copy) {
  if (copy.shard != source.shard()) return std::nullopt;
  const log::LogCursor& end = copy.cursors.back();
  const std::optional<LogPosition> nothing_shared = LogPosition{0};
  if (end.time_ms == 0) return nothing_shared;  // the copy has no record
  FULMAR_ASSIGN_OR_RETURN(const log::LogCursor own, source.Seek(end.position));
  if (AfterSameEntry(own, end)) return std::optional(end.position);
  // Retention has passed the whole copy, so there is no entry to compare.
  if (end.position < source.begin())
    return end.term <= own.term && end.time_ms <= own.time_ms ? nothing_shared : std::nullopt;

  // The copy may end with entries that were never committed, and that the next leader has replaced.
  if (source.end().term <= end.term || IsBeforeRestore(end.term, source.epoch())) return std::nullopt;
  const auto oldest = copy.cursors.rbegin() + std::min(kMostLandmarks, std::ssize(copy.cursors));
  for (auto landmark = copy.cursors.rbegin() + 1; landmark != oldest; ++landmark) {
    FULMAR_ASSIGN_OR_RETURN(const log::LogCursor there, source.Seek(landmark->position));
    if (AfterSameEntry(there, *landmark)) return std::optional(landmark->position);
  }
  return std::nullopt;
}

absl::StatusOr<bool> LagsBehind(SourceLog& source, const Landmarks& copy) {
  const log::LogCursor &own = source.end(), &end = copy.cursors.back();
  if (!source.has_other_replicas() || copy.shard != source.shard()) return false;
  if (own.position >= end.position || own.term > end.term || own.time_ms > end.time_ms) return false;
  const auto passed = std::find_if(copy.cursors.rbegin(), copy.cursors.rend(),
                                   [&](const log::LogCursor& landmark) { return landmark.position <= own.position; });
  if (passed == copy.cursors.rend() || passed->position < source.begin()) return true;  // nothing to compare
  FULMAR_ASSIGN_OR_RETURN(const log::LogCursor there, source.Seek(passed->position));
  return AfterSameEntry(there, *passed);
}

}  // namespace fulmar::backup
