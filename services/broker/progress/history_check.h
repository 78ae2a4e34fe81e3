#ifndef FULMAR_BROKER_GROUPS_HISTORY_CHECK_H_
#define FULMAR_BROKER_GROUPS_HISTORY_CHECK_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Keeps progress that was made with lost messages from counting for new ones.
//
// A log that was restored, recovered or set back by a snapshot gives offsets a second time, while the offset service
// still has progress for them. The log cannot know that it was shortened. So every new leader cuts the claimed progress
// at the ends of its queues, and writes that back before it stores a message.
//
// If the progress was made with another copy of the log, it is cut where the two copies parted (lineage.h).
// If it relies on dead letters or retries that the log has lost, it is cut before their originals (fallbacks.h).
//
// While the claim takes long, the leader works behind a *mark* in the log, which says where the queues ended. Whoever
// claims next cuts there. No leader writes progress to the service before it has removed the mark, so all that the
// service has beyond it is that of a lost log. Sends go on behind the mark, and so do groups for which Holds() is true.
//
//   leads ─► claims ─────────────────────────► cuts, writes back ─► removes the mark, if any ─► serves
//              └► calls wait for 100 ms ─► mark ─► sends and receives go on
//
// Borrows: the context. Threads: the shard's. Crash: the next leader repeats what is not durable.
class HistoryCheck {
 public:
  using Progress = std::vector<index::QueueProgress>;
  struct Calls {
    absl::AnyInvocable<bool()> wait;    // whether some wait that could go on behind a mark
    absl::AnyInvocable<void()> resume;  // the mark is in the log
  };
  HistoryCheck(ShardContext& context, Calls calls) : context_(context), calls_(std::move(calls)) {}

  // This replica has begun to lead, and has applied the whole log.
  void Start();
  // No mark is written from now on.
  void Stop();
  // Whether messages may enter queues.
  bool MayStore() const { return may_store_; }
  // Whether the log has a mark, which means that Check() is not done.
  bool IsBehindMark() const { return marked_ && may_store_; }
  // Whether there is a mark, and Check() will leave these copies as they are. `claimed` includes the service's lineage.
  bool Holds(const Progress& claimed);

  // Answers `claimed`, with a newer copy for each one that had to be cut.
  // Errors: those of the offset service and of the log; claim again.
  void Check(Progress claimed, Done<Progress> done);
  // Whether some progress had to be cut since the last call.
  bool HasShortened() const { return shortened_; }
  bool TakeShortened() { return std::exchange(shortened_, false); }

  // The mark has the form of logged progress.
  static bool IsMark(const ShardState::ProgressId& id);

 private:
  struct Pass {
    Progress progress;
    size_t searched = 0, checked = 0;               // so many copies were searched for the lineage, and checked
    std::optional<LogPosition> fork;                // where the service's history leaves that of the log
    absl::btree_map<index::QueueId, int64_t> ends;  // EndOf(), of the queues that were looked up
    Progress corrections;
    size_t written = 0;  // the service has the copies before this one
    Done<Progress> done;
    index::QueueProgress lineage;     // of this log
    uint64_t lineage_at_service = 0;  // the sequence of the one that it replaces
  };
  absl::StatusOr<std::optional<LogPosition>> ReadMark() const;
  void MarkSoon();
  void Mark();
  absl::StatusOr<index::QueueProgress> ReadLineage() const;
  // Where the service's progress ends to be about this log: at the mark or at the fork, whichever comes first.
  absl::StatusOr<std::optional<LogPosition>> LimitOf(const Pass& pass) const;
  // One slice. True: the corrections are complete, and stand at the end of `pass.progress`.
  absl::StatusOr<bool> Prepare(Pass& pass);
  absl::StatusOr<Progress> Corrections(Pass& pass, Progress claimed, std::optional<LogPosition> limit,
                                       LogPosition reach);
  void LogLineage(std::unique_ptr<Pass> pass);
  void WriteLineage(std::unique_ptr<Pass> pass);
  absl::StatusOr<int64_t> EndOf(Pass& pass, index::QueueId id, std::optional<LogPosition> limit);
  void WriteBack(std::unique_ptr<Pass> pass);
  void RemoveMark(std::unique_ptr<Pass> pass);
  void Append(const Progress& copies, log::AppendClass append_class, DoneStatus done);

  ShardContext& context_;
  Calls calls_;
  bool may_store_ = false;
  bool shortened_ = false;
  bool in_lineage_ = false;     // this leader is
  LogPosition unchecked_from_;  // the mark, or else where this leader began
  bool marked_ = false;         // a mark is in the log, or on its way there
  common::Executor::TimerId timer_ = 0;
};

// Whether the handle may name another message than the one that now has its offset.
bool IsOfLostHistory(const ShardContext& context, const ReceiptHandle& handle);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_HISTORY_CHECK_H_
