#ifndef FULMAR_BROKER_LOAN_NOTES_H_
#define FULMAR_BROKER_LOAN_NOTES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {

using index::LentQueue;
using index::LoanNote;

// Keeps in the shard's log what the next leader must know of queues that members read by offset. A note is deleted with
// its group. Leader only.
class LoanNotes {
 public:
  explicit LoanNotes(ShardContext& context) : context_(context) {}

  // This replica serves from now on. Returns the notes of earlier leaders.
  absl::btree_map<LentQueue, LoanNote> Start();
  // Nullopt removes the note.
  void Set(const LentQueue& queue, std::optional<LoanNote> note);
  // Tries again what the log has refused.
  void Write();
  // `done` runs when all notes are durable. A full disk is no error: it must not stop consumers.
  void WhenKept(DoneStatus done);

  // Whether this row of the logged progress only says that a note was removed.
  static bool IsRemoved(const ShardState& state, const ShardState::ProgressId& id);

 private:
  using Unwritten = absl::btree_map<LentQueue, std::optional<LoanNote>>;
  void OnWritten(Unwritten batch, const absl::Status& status);
  void AnswerWaiting(const absl::Status& status);

  ShardContext& context_;
  Unwritten unwritten_;
  std::vector<DoneStatus> waiting_;
  bool is_writing_ = false;
  uint64_t sequence_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_LOAN_NOTES_H_
