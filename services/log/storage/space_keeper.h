#ifndef FULMAR_LOG_SPACE_KEEPER_H_
#define FULMAR_LOG_SPACE_KEEPER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/log/api/replicated_log.h"
#include "services/log/storage/cold_reader.h"
#include "services/log/storage/owned_tasks.h"
#include "services/log/storage/recovery.h"
#include "services/log/storage/segment_table.h"
#include "services/log/storage/spare_files.h"

namespace fulmar::log {

// Keeps the next segment's file at hand: fills spares ahead, makes new ones of segments that retention gave up, and
// knows when the disk is full, or the process is short of descriptors or memory. Then it tries again every
// options.space_retry_interval.
//
// Only the oldest segment can go, so what is still needed in it must first be copied to the head of the log. With
// options.keeps_room_to_clean, the disk counts as full while there is still room for that. Spares are then still made,
// but only internal records use them.
// Owns:    the spare files, and those of removed segments until they are gone.
// Borrows: everything it is given; all of it outlives this. Threads: the shard. Files are worked on by Env::reader.
class SpaceKeeper : private OwnedTasks {
 public:
  struct Events {
    std::function<void(const absl::Status&)> on_fault;  // the disk is broken, not full
    std::function<void()> on_change;                    // there may be a spare, or busy() has become false
  };
  SpaceKeeper(const LogOptions& options, const LogEnv& env, StateMachine& machine, const SegmentTable& segments,
              std::shared_ptr<ColdReader> cold, const RecoveredLog& recovered, Events events);

  // Has a spare made if one is missing.
  void Maintain();
  void OnPeers(bool has_peers) { has_peers_ = has_peers; }
  // The log writes so many bytes at once.
  void OnWrite(uint64_t bytes) { usual_write_bytes_ = (15 * usual_write_bytes_ + bytes) / 16; }
  bool has_spare() const { return !spares_.empty(); }
  // Whether an entry of so many bytes, with its header, fits into the next segment.
  bool FitsSpare(uint64_t frame_bytes) const {
    return has_spare() && kSegmentHeaderBytes + frame_bytes <= spares_.front().file_bytes;
  }
  // The oldest spare, for the next segment. There is one.
  SpareFile Take();

  // Whether the last attempt to get space failed. The state machine is told of each change.
  bool exhausted() const { return exhausted_; }
  // Whether a file may find space beyond what was prepared: there was some at the last attempt, and there has been one.
  bool may_grow() const { return !exhausted_ && looked_; }
  // A write found no space.
  void OnNoSpace() { SetExhausted(true); }
  // Whether something other than a full disk keeps a spare from being made. The open segment then grows, which needs
  // neither a descriptor nor a right to the folder.
  bool spare_waits() const { return spare_waits_; }
  // Not OK: that cause is no shortage, so an operator has to remove it.
  const absl::Status& no_new_segment() const { return no_new_segment_; }
  // A write has ended like this, and is repeated if the disk was full or there was a shortage.
  void OnWriteEnded(const absl::Status& status);
  // Not OK: a write waits for the end of a shortage. TooManyRequests, with the reason kShortage.
  const absl::Status& shortage() const { return shortage_; }

  // These are not part of the log any more, oldest first: their files become spares or are removed.
  void Recycle(std::vector<RecoveredSegment> segments);
  // Somebody else removes the files that wait for it. Not while recycles().
  void ForgetRecycled();
  bool recycles() const { return recycling_; }

  // Nothing new is begun from here on.
  void Stop();
  bool busy() const { return maker_ != nullptr || recycling_ || looking_; }
  uint64_t spare_bytes() const;
  // What is kept for cleaning, and what internal records can still take.
  uint64_t KeptToClean() const;
  uint64_t Room() const;
  // What user records can still take if the disk has so many free bytes.
  uint64_t FreeForUsers(uint64_t free_bytes) const;
  // Where the segments begin that are on this disk.
  LogPosition LocalBegin() const;

 private:
  void MakeSpare();
  uint64_t FreeToLog() const;
  size_t WantedSpares() const;
  // After a piece, and after each of the `pauses` that follow it.
  void OnPiece(SpareMaker::Progress progress, int pauses = 0);
  bool IsUrgent(SpareMaker::Progress progress) const;
  bool AreZerosWorthIt() const;
  void OnMade(absl::StatusOr<SpareFile> spare);
  void OnNoSpare(const absl::Status& why);
  void SetExhausted(bool exhausted);
  void RetryLater();
  bool IsRecyclable(uint64_t file_bytes) const;
  void RecycleNext();
  void OnRecycled(const absl::Status& status);

  const LogOptions& options_;
  const LogEnv env_;
  StateMachine& machine_;
  const SegmentTable& segments_;
  const std::shared_ptr<ColdReader> cold_;  // used on the reader executor
  const Events events_;

  std::deque<SpareFile> spares_;
  uint64_t next_spare_number_;
  std::shared_ptr<SpareMaker> maker_;
  common::Executor::TimerId piece_timer_ = 0;  // until the next piece
  uint64_t usual_write_bytes_ = 0;             // a moving average
  bool has_peers_ = false;
  bool exhausted_ = false;
  bool looked_ = false;        // for space
  bool looking_ = false;       // for free_bytes_
  uint64_t free_bytes_ = 0;    // of the disk, without the spares; as of the last look
  bool spare_failed_ = false;  // no further attempt is made before the timer
  bool spare_waits_ = false;
  absl::Status shortage_, no_new_segment_;
  common::Executor::TimerId retry_timer_ = 0;
  std::deque<RecoveredSegment> doomed_;
  std::optional<SpareFile> recycled_as_;  // what the first of them is being turned into
  bool recycling_ = false;
  bool stopped_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_SPACE_KEEPER_H_
