#ifndef FULMAR_TIER_MOVER_H_
#define FULMAR_TIER_MOVER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "services/common/system/clock.h"
#include "services/log/format/frame_scanner.h"
#include "services/tier/pieces.h"
#include "services/tier/tiered_files.h"

namespace fulmar::tier {

// The work of one replica for a log in object storage. The leader uploads what is committed, and removes what no
// replica has any more. Every replica replaces its oldest segments by stubs. Segments that are in an earlier folder are
// copied into this one; nothing is ever changed there.
// Borrows: files, objects, clock. Threads: one at a time; calls block. Crash: it keeps nothing but what it finds again.
class Mover {
 public:
  struct Options {
    std::string dir;     // of the log
    std::string folder;  // in the storage, for this log alone
    uint64_t replica = 1;
    uint32_t place = 0;       // tells this data folder from a copy of it
    int64_t local_bytes = 0;  // of closed segments that stay on the disk
    int64_t segment_bytes = 256 << 20;
    absl::Duration upload_interval;  // of the open segment
    int64_t piece_bytes = 16 << 20;
    std::function<void(int64_t end)> on_moved = [](int64_t) {};  // at the latest when a segment is only in the storage
    std::function<void(LogPosition segment)> on_damage = [](LogPosition) {};  // A read of it has met damage.
  };
  struct LogState {
    bool leads = false;
    std::vector<uint64_t> replicas;
    int64_t applied = 0;         // up to this position, the log is committed and on this disk
    int64_t indexed = 0;         // the index is durable up to here, so a start reads nothing below
    bool trusts_storage = true;  // false: it has not passed its check, so every segment stays on the disk
  };
  struct Counts {
    int64_t uploaded = 0;          // since the start
    int64_t waiting = 0;           // that the leader has not uploaded
    int64_t local = 0, moved = 0;  // of closed segments
    int64_t elsewhere = 0;         // of the moved ones: still in an earlier folder
  };

  Mover(Options options, TieredFiles& files, Objects& objects, const common::Clock& clock)
      : options_(std::move(options)),
        files_(files),
        objects_(objects),
        pieces_(objects, options_.folder),
        clock_(clock) {}

  // Does what is due. After an error, the next round tries again.
  absl::Status Round(const LogState& log);
  const Counts& bytes() const { return bytes_; }
  // The position up to which a follower that is behind the storage should take entries before the next round, so that
  // it needs no more of its disk than usual. kNoLimit unless further rounds will make room.
  static constexpr int64_t kNoLimit = INT64_MAX;
  int64_t room() const { return room_; }

 private:
  struct Segment {
    int64_t begin = 0, end = 0;  // the open one ends where `applied` is
    bool closed = false, moved = false, elsewhere = false;
  };
  absl::Status Work(const LogState& log);
  absl::Status FindSegments(int64_t applied);
  absl::StatusOr<Segment> LookAt(int64_t begin);
  absl::Status WriteNotes();
  absl::Status NoteEarlierFolders();
  absl::Status BringHere(const LogState& log);
  absl::Status ListPieces(absl::Duration if_older);
  absl::Status CheckHistory(const LogState& log) const;
  absl::Status Upload(const Segment& segment, int64_t until);
  // Returns `status`, which is that of a read of the segment.
  absl::Status ReportIfDamaged(const Segment& segment, absl::Status status) const;
  absl::Status UploadPiece(const common::File& file, log::FrameScanner& scanner, const std::string& shard,
                           int64_t until);
  absl::Status MoveOut(const LogState& log);
  absl::Status RemoveOldPieces(const LogState& log);
  absl::Status FindRoom(const LogState& log);
  void Count(const LogState& log);

  const Options options_;
  TieredFiles& files_;
  Objects& objects_;
  Pieces pieces_;
  const common::Clock& clock_;
  std::vector<Segment> segments_;
  std::optional<absl::Duration> listed_;
  absl::Duration next_upload_;
  bool led_ = false;
  std::optional<log::LogCursor> uploaded_to_;  // saves reading the open segment from its beginning
  int64_t noted_begin_ = -1;
  absl::Duration next_note_;
  std::set<std::string> earlier_;  // folders that are still to be noted
  struct Removal {
    int64_t below = 0;
    int64_t after = -1;  // once the storage has the log up to here; -1: not known yet
  };
  std::optional<Removal> removal_;
  Counts bytes_;
  int64_t room_ = kNoLimit;
};

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_MOVER_H_
