#ifndef FULMAR_BROKER_PULLS_H_
#define FULMAR_BROKER_PULLS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/client_table.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/groups/progress_flusher.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Consumption by offset: the client reads where it likes and keeps its place itself or here. No attempts, no handles, no invisibility.
class Pulls {
 public:
  Pulls(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ProgressFlusher& progress, QueueChanges& changes,
        Delivery& delivery, ClientTable& clients)
      : context_(context), consumers_(consumers), definitions_(definitions), progress_(progress), changes_(changes), delivery_(delivery),
        clients_(clients) {}

  // An answer without messages says how far it looked. Errors: IllegalOffset (negative), BadRequest (no such queue), TooManyRequests.
  void Pull(ReceiveId id, PullCommand command, Done<PullOutcome> done);
  // Nobody waits for it any more: answered with Cancelled. An unknown id is ignored.
  void Cancel(ReceiveId id);
  void UpdateOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, int64_t offset, DoneStatus done);
  void GetOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, Done<int64_t> done);
  void QueryOffset(const std::string& topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done);
  // As GroupCalls. A queue belongs to one kind of clients at a time: to a member that reads it by offset, or to all that receive.
  //
  //   receivers have it ── TakeQueue() ─► nobody gets anything new, until what is out is done ── TakeQueue() again ─► the member has it
  //        ▲                                     │ for kWaitForReceivers                                                    │
  //        └─────────────────────────────────────┴──────────────── the member was silent for kSilence ◄─────────────────────┘
  static constexpr absl::Duration kWaitForReceivers = absl::Seconds(10), kSilence = absl::Seconds(15);
  void TakeQueue(TakeQueueCommand command, Done<int64_t> done);
  void SaveOffset(const ClientRef& client, const std::string& group, const QueueName& queue, int64_t offset, DoneStatus done);
  // Whether the member may work on this queue alone, as far as receivers are concerned: the errors of TakeQueue().
  absl::Status MayTake(Group& group, const QueueName& queue, const ClientRef& client);
  // The member is gone: its queues are free in a moment, when its last offsets have come.
  void MemberLeft(const std::string& client_id, const std::string& group);
  // Each second: gives back what no member reads any more, and calls `on_free` for each group that can take a queue now.
  void SweepTaken(absl::FunctionRef<void(const std::string& group)> on_free);

  // Every queue of the topic, or of all topics of the group when `topic` is empty.
  void ResetGroupOffset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done);

  // More can be read from these queues.
  void Wake(const std::vector<Queue*>& grown);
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
    int32_t pending_reads = 0;
    PullOutcome outcome;
    std::vector<absl::Status> reads;
    std::vector<int64_t> visible_since_ms;  // wall clock: when each came into its queue
    common::Executor::TimerId timer = 0;
    bool quota_timer = false;  // read again when the group's quota allows
  };
  absl::StatusOr<Queue*> FindQueue(const std::string& topic, int32_t queue);
  // One that does not exist has the quota that new ones get.
  index::GroupDefinition GroupOf(const PullCommand& command) const;
  void Read(uint64_t id);
  void Finish(uint64_t id);
  // Waits for more, or answers when its time is over.
  void Park(uint64_t id);
  void Answer(uint64_t id);
  using Pulling = absl::btree_map<uint64_t, std::unique_ptr<Waiting>>;
  std::unique_ptr<Waiting> Remove(Pulling::iterator pull);
  void Fail(Pulling::iterator pull, const absl::Status& why);
  // Null: nobody of the group has been there.
  SubscribedQueue* FindTaken(const PullCommand& command);
  absl::Status Take(SubscribedQueue& queue, const ClientRef& client, absl::Duration time);
  void Keep(SubscribedQueue& queue, const ClientRef& client, absl::Duration time);
  // It still has its first message, and not much was stored since.
  bool IsYoung(const Queue& queue) const;
  // Where a group that is told `reset` stands in `queue`.
  absl::StatusOr<int64_t> Target(const Queue& queue, const ResetOffset& reset) const;

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  ProgressFlusher& progress_;
  QueueChanges& changes_;
  Delivery& delivery_;
  ClientTable& clients_;
  Pulling pulls_;
  absl::btree_set<std::pair<index::QueueId, uint64_t>> of_queue_;  // the same, to wake them
  struct Taken {
    std::string client_id;
    bool waits = false;  // until receivers are done
  };
  absl::btree_map<std::pair<uint64_t, int32_t>, Taken> taken_;  // by subscription and queue
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PULLS_H_
