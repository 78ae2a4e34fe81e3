#ifndef FULMAR_BROKER_PULLS_H_
#define FULMAR_BROKER_PULLS_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/client_table.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Consumption by offset: the client reads where it likes and keeps its place itself or here. No attempts, no handles, no invisibility.
class Pulls {
 public:
  Pulls(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ProgressFlusher& progress, QueueChanges& changes,
        Delivery& delivery, ClientTable& clients, TopicMoves& moves, HoldBacks& hold_backs, MemberQueues& member_queues, GroupFilters& filters)
      : context_(context), consumers_(consumers), definitions_(definitions), progress_(progress), changes_(changes), delivery_(delivery),
        clients_(clients), moves_(moves), hold_backs_(hold_backs), member_queues_(member_queues), filters_(filters) {}

  // An answer without messages says how far it looked. Errors: IllegalOffset (negative), BadRequest (no such queue), TooManyRequests.
  void Pull(ReceiveId id, PullCommand command, Done<PullOutcome> done);
  // Nobody waits for it any more: answered with Cancelled. An unknown id is ignored.
  void Cancel(ReceiveId id);
  void UpdateOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, int64_t offset, DoneStatus done);
  void GetOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, Done<int64_t> done);
  void QueryOffset(const std::string& topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done);

  // Every queue of the topic, or of all topics of the group when `topic` is empty.
  void ResetGroupOffset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done);
  // A reset of one queue. Pulls that wait there are told to go on at `offset`.
  void MoveTo(SubscribedQueue& queue, int64_t offset);
  // Messages that a filter had skipped are open again.
  void WentBack(SubscribedQueue& queue);
  // The queue's cursor was moved, and not by its member.
  void SendMembersToCursor(SubscribedQueue& queue);

  // More can be read from these queues.
  void Wake(const std::vector<Queue*>& grown);
  // That may end the pause of a replay there.
  void OnOffsetSaved(const Queue& queue);
  // The group may pull again.
  void WakeGroup(const std::string& group);
  void EndAll(const absl::Status& why);
  int64_t parked() const { return static_cast<int64_t>(pulls_.size()); }

 private:
  struct Waiting {
    PullCommand command;
    Done<PullOutcome> done;
    index::QueueId queue;
    int64_t next = 0;      // where reading goes on
    int64_t deadline_ms = 0;
    bool reading = false;
    bool woken = false;
    int32_t pending_reads = 0;
    size_t reads_at_once = 0;  // grows beyond `command.max_messages` while its filter takes nothing of what is read
    PullOutcome outcome;
    std::vector<absl::Status> reads;
    std::vector<int64_t> visible_since_ms;  // wall clock: when each came into its queue
    std::vector<int64_t> unwanted;          // offsets in `outcome` that the client will filter out itself
    common::Executor::TimerId timer = 0;
    bool paused = false;   // a timer will read again
    bool awaits_offset = false;  // after a reset, it has reached the end of ResetFence::Pause
    bool stopped = false;  // at a message for other members: it reads no more
    int64_t missing = 0;   // as PullOutcome::ForArchive's
    std::vector<int64_t> missing_before;  // the same at each message of `outcome`
  };
  // `group` is null if it does not exist; then it has the quota that new ones get. Good until the next call.
  const index::GroupDefinition& DefinitionOf(const Group* group, const std::string& name);
  void Read(uint64_t id);
  // In a later step. Many that wait together take turns with the shard's other work.
  void ReadSoon(uint64_t id);
  void ReadWoken();
  // The entries whose bodies are to be read. Moves `pull.next` behind them.
  absl::StatusOr<std::vector<index::QueueEntry>> Choose(Waiting& pull, const Queue& queue, SubscribedQueue* own);
  // Counts a message that the group does not get, as a receive would. `own` may be null.
  enum class Why { kExpired, kFiltered };
  void PassOver(const PullCommand& pull, SubscribedQueue* own, int64_t offset, const Takers::Message& message, Why why);
  void Finish(uint64_t id);
  void ReadAfterNote(uint64_t id, const EarlyEnd& end);
  // The message at `pull.next` is for other members. The client's offset must not pass it.
  void Stop(uint64_t id, SubscribedQueue& own);
  // Waits for more, or answers when its time is over.
  void Park(uint64_t id);
  void Answer(uint64_t id);
  using Pulling = absl::btree_map<uint64_t, std::unique_ptr<Waiting>>;
  std::unique_ptr<Waiting> Remove(Pulling::iterator pull);
  void Fail(Pulling::iterator pull, const absl::Status& why);
  // Answers that the client has to go on at `offset`.
  void Redirect(uint64_t id, int64_t offset);
  // One queue of ResetGroupOffset().
  void PauseUntilKept(SubscribedQueue& queue);
  absl::Status ResetQueue(SubscribedQueue& queue, const std::string& topic, const ResetOffset& reset);

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  ProgressFlusher& progress_;
  QueueChanges& changes_;
  Delivery& delivery_;
  ClientTable& clients_;
  TopicMoves& moves_;
  HoldBacks& hold_backs_;
  MemberQueues& member_queues_;
  GroupFilters& filters_;
  index::GroupDefinition unknown_group_;
  Pulling pulls_;
  std::deque<uint64_t> woken_;  // not empty: ReadWoken() is posted
  absl::btree_set<std::pair<index::QueueId, uint64_t>> of_queue_;  // the same, to wake them
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PULLS_H_
