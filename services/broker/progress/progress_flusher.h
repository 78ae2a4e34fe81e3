#ifndef FULMAR_BROKER_PROGRESS_FLUSHER_H_
#define FULMAR_BROKER_PROGRESS_FLUSHER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/progress/background_writes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Carries progress to the offset service: all changed queues twice per flush interval, in pieces of bounded size, one write at a time (so
// that writes cannot overtake each other). Of a queue that has much in flight only what changed is written, and a whole copy goes in parts
// (queue/copy_chain.h). While the service is away, what changes goes into the shard's
// own log at the same pace, and everything the service lacks is offered to it again and again, with growing pauses.
// What no client waits for goes along in portions (BackgroundWrites).
//
//            write fails or takes too long
//   kThere ───────────────────────────────► kAway: changes → own log; everything lacking → service, by backoff
//          ◄───────────────────────────────
//            a write succeeds
class ProgressFlusher {
 public:
  // `on_fenced`: the service refuses what this term writes, with FailedPrecondition or Aborted as ProgressStore::Write says.
  // `on_first_write`: of the queue's progress, by this leader.
  ProgressFlusher(ShardContext& context, Consumers& consumers, absl::AnyInvocable<void(absl::Status)> on_fenced,
                  absl::AnyInvocable<void(const SubscribedQueue&)> on_first_write);

  void MarkChanged(SubscribedQueue& queue);
  // For a change that the next leader would make again by itself, or whose caller waits with WhenAllKept().
  void MarkInBackground(SubscribedQueue& queue);
  // The claim has brought the copy with this sequence, or with 0 none. If the queue has another one, the service gets that.
  void MarkClaimed(SubscribedQueue& queue, uint64_t at_service);
  // From the first of these calls to the second, the service counts as away and is not tried. A new leader must write nothing there behind its mark (HistoryCheck).
  void AvoidService() { away_ = true; }
  void UseService();
  // The group is gone: the service forgets these.
  void Forget(std::vector<EndedPlace> deleted);
  // `done` when everything given to MarkChanged() until now is durable, at the service or in the log. The write begins at once.
  void WhenKept(DoneStatus done);
  // The same with what is written in the background.
  void WhenAllKept(DoneStatus done);
  // The service may have lost the newest copies: everything is written again, whole, in the background. `marked` when all of it is due.
  void WriteAll(absl::AnyInvocable<void() &&> marked = [] {});
  // The same for what was sent to the service since the claim: it drops the progress of groups and topics that it does not know yet.
  void WriteAgain();
  // The service has lost what it had: all progress goes into the shard's own log, whole. `done` when it is there.
  void LogAll(const absl::Status& why, DoneStatus done);
  // Something that changed an interval ago or earlier is not durable yet. Acknowledgements then wait as with interval 0, so that a leader
  // which ends, or was cut off without knowing it, never takes more of them back.
  bool Behind() const;
  // The progress as it is now, under the sequence of its last write.
  index::QueueProgress WholeCopyOf(SubscribedQueue& queue) const;
  // The same for the shard's log, unless that would need parts: then it makes the next copy of Chain::kPeriodic.
  SaveRest NextPeriodicCopyOf(SubscribedQueue& queue, index::QueueProgress& entry) const;
  // Makes such a copy of all progress that is worth keeping, in slices, and then calls `done`. Nothing happens if that is under way.
  void CopyAll(absl::AnyInvocable<void() &&> done);
  // Within `done`: the copies by place, with what has changed meanwhile.
  using Copies = absl::btree_map<PlaceId, std::vector<index::QueueProgress>>;
  Copies TakeCopies();
  bool dirty() const { return !changed_.empty() || !lacking_.empty() || background_.has_changes() || writing_ || logging_; }
  bool has_background() const { return background_.has_changes() || background_.has_deletions(); }
  bool away() const { return away_; }
  // Forgets all; what waits gets `why`.
  void Clear(const absl::Status& why);

 private:
  using QueueKey = BackgroundWrites::QueueKey;
  using Sink = ProgressWrites::Sink;
  struct Written {
    QueueKey key;
    uint64_t sequence;
    bool is_complete;  // Otherwise the copy counts only with later ones.
  };
  // What was to be written when a round began and has not been taken by one of its pieces.
  struct Round {
    std::vector<EndedPlace> deleted;
    absl::btree_set<QueueKey> changed, lacking;
    std::vector<DoneStatus> waiting;  // for all of it
    bool empty() const { return deleted.empty() && changed.empty() && lacking.empty(); }
  };
  struct Piece {
    std::vector<index::QueueProgress> entries;
    std::vector<Written> written;
    absl::btree_set<QueueKey> fresh;  // of those, the ones that were changed, and are not in the log
    bool ends_in_part = false;        // The round has the rest of the last queue.
  };
  struct Copying {
    Copies copies;
    absl::btree_set<PlaceId> outdated;  // places that have changed since the beginning
  };
  void MarkWhole(SubscribedQueue& queue);
  void AddCopies(Subscription& subscription);
  void Outdate(const Subscription& subscription);
  void Arm();
  // For the next portion, which need not wait for the interval.
  void ArmForBackground();
  // Moves the next portion to `changed_`, unless the log has yet to answer for the last one.
  void TakeFromBackground();
  void OnTimer();
  // As much as a piece may hold.
  Piece TakePiece(Round& round, Sink sink);
  SaveRules RulesOfSaving() const;
  SaveRest Save(SubscribedQueue& queue, Sink sink, index::QueueProgress& entry);
  // For an attempt at the service, beside the copies that go to the log.
  void SaveAttempt(SubscribedQueue& queue, index::QueueProgress& entry);
  void Name(const SubscribedQueue& queue, index::QueueProgress& entry) const;
  // Saves everything but the offsets.
  void SaveMembers(SubscribedQueue& queue, index::QueueProgress& entry) const;
  // A copy may not have arrived: the next one is whole.
  void CopiesLost(const std::vector<Written>& written);
  void WriteToService();
  // Sends `in_write_`, once the log says that it reaches the steps in it (fallbacks.h).
  void NoteReachAndSend();
  void Send();
  void WriteNextToLog();
  void PostNextToLog();
  // What is left of the round waits as if it had never begun.
  void EndRound();
  void OnServiceAnswer(uint64_t epoch, const absl::Status& status);
  void OnServiceSlow(uint64_t epoch);
  void TryServiceLater();
  void GoAway(const absl::Status& why);
  // `fresh`: queues of which the log has nothing newer; they count as changed again when it refuses.
  void AppendToLog(const std::vector<index::QueueProgress>& entries, absl::btree_set<QueueKey> fresh, DoneStatus done);
  // Null also while its group is being deleted: a copy that followed the deletion would count for the next group of that name.
  SubscribedQueue* Find(const QueueKey& key);

  ShardContext& context_;
  Consumers& consumers_;
  absl::AnyInvocable<void(absl::Status)> on_fenced_;
  absl::AnyInvocable<void(const SubscribedQueue&)> on_first_write_;

  absl::btree_set<QueueKey> changed_;   // since they were last written anywhere
  absl::btree_set<QueueKey> lacking_;   // written to the log, not to the service
  BackgroundWrites background_;
  std::vector<DoneStatus> waiting_;     // for what is in changed_

  // When the oldest change came that is in changed_, in the round, on its way to the log; infinite: none is.
  absl::Duration changed_since_ = absl::InfiniteDuration(), round_since_ = absl::InfiniteDuration(), log_since_ = absl::InfiniteDuration();
  uint64_t log_writes_ = 0;
  size_t unanswered_by_log_ = 0;
  std::optional<Copying> copying_;

  bool away_ = false;
  bool all_waits_ = false;              // acknowledgements are answered when they are kept (LogAll)
  bool writing_ = false;                // a write to the service is under way
  uint64_t epoch_ = 0;                  // of that write; answers of others are late
  absl::Time started_;
  Piece in_write_;                      // that write
  Round round_;                         // what follows it
  bool logging_ = false;                // a round into the log is under way
  bool logs_parts_ = false;             // It is between two parts of a queue, whose chain the service must not take away.
  Round log_round_;                     // what is left of it
  uint64_t log_epoch_ = 0;              // posted steps of older ones do nothing
  std::shared_ptr<absl::Status> logged_;  // what became of its records so far
  common::Executor::TimerId timer_ = 0, slow_timer_ = 0, retry_timer_ = 0;
  absl::Duration backoff_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PROGRESS_FLUSHER_H_
