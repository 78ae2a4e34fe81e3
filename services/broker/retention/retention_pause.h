#ifndef FULMAR_BROKER_RETENTION_RETENTION_PAUSE_H_
#define FULMAR_BROKER_RETENTION_RETENTION_PAUSE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Messages grow old in a backup, where nobody can consume them. So the retention of a restored log removes nothing
// until an operator has agreed.
//
// `fulmar restore` leaves a file in the log's folder. The first leader turns it into a note in the log, so that the
// pause also holds for the replicas that are filled from this one.
//
// Borrows: the context. Threads: the shard's, except for Open().
class RetentionPause {
 public:
  explicit RetentionPause(ShardContext& context) : context_(context) {}

  // Before the shard starts. Blocking. Errors: as Files.
  absl::Status Open();
  // This replica has begun to lead, and has applied the whole log.
  void OnLeader();
  // Turns the file into a note, if that is still to do. Each check of the retention calls it. Leader only.
  void MoveIntoLog();

  bool IsPaused() const;
  // The time until a new leader's first check. In a pause it is short, so that the status soon shows what waits.
  absl::Duration FirstCheck() const;
  // The retention would have removed something.
  void NoteOverdue() { has_overdue_ = true; }
  bool HoldsBack() const { return has_overdue_ && IsPaused(); }

  // Ends the pause, if there is one. Leader only. Errors: those of the log.
  void Resume(DoneStatus done);

 private:
  void Log(const index::QueueProgress& note, DoneStatus done);

  ShardContext& context_;
  bool has_file_ = false;  // and the log has no note for it yet
  bool has_overdue_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_RETENTION_PAUSE_H_
