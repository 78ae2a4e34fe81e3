#ifndef FULMAR_BROKER_MEMBER_QUEUES_H_
#define FULMAR_BROKER_MEMBER_QUEUES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/members/group_members.h"
#include "services/broker/members/loan_notes.h"
#include "services/broker/members/queue_locks.h"
#include "services/broker/members/reset_fence.h"

namespace fulmar::broker {

// Errors: TopicNotFound, BadRequest (no such queue).
absl::StatusOr<Queue*> FindQueue(ShardContext& context, const std::string& topic, int32_t queue);

// Lends a group's queues to members that read by offset. The group's progress is the truth for them as for receivers:
// a member whose own offset disagrees with it is sent back to the cursor.
//
// A queue belongs to one kind of clients at a time:
//
//   receivers have it ── a member asks ─► nothing new goes out ── what was out is done ─► the member has it
//        ▲                                     │ for times::kLongestCallMs                      │
//        └─────────────────────────────────────┴─────── it is silent, and has no lock ◄─────────┘
//
// Borrows everything. Crash: a new leader finds locks, fences and the topics of the members' offsets in LoanNotes.
class MemberQueues {
 public:
  MemberQueues(ShardContext& context, Consumers& consumers, QueueChanges& changes, Delivery& delivery,
               const ClientTable& clients, GroupMembers& members, QueueLocks& locks)
      : context_(context),
        consumers_(consumers),
        changes_(changes),
        delivery_(delivery),
        clients_(clients),
        members_(members),
        locks_(locks),
        notes_(context) {}

  // This replica has claimed the progress. It restores what earlier leaders have noted of a group once it has adopted
  // that group's progress, and before it serves it.
  void Start();
  void RestoreGroup(const std::string& group);
  void RestoreAll();
  // `done` runs when the next leader would know of all locks and resets so far.
  void WhenKept(DoneStatus done) { notes_.WhenKept(std::move(done)); }

  // As in GroupCalls.
  absl::StatusOr<int64_t> Take(Group& group, const QueueName& name, const ClientRef& client);
  // True: the progress has changed.
  absl::StatusOr<bool> Save(Group& group, const QueueName& name, const ClientRef& client, int64_t offset);
  absl::StatusOr<GroupPlace> EndConsumedElsewhere(Group& group, const ConsumedElsewhere& command);
  bool Lock(Group& group, const QueueName& name, const ClientRef& client);
  void Unlock(const std::string& group, const QueueName& name, const ClientRef& client);
  // What Take() would answer. It gives the group no place.
  absl::StatusOr<int64_t> Peek(const std::string& group, const QueueName& name, const ClientRef& client);

  // The progress that this pull consumes. Null: it only reads, or the group has no place in the topic.
  SubscribedQueue* Of(const PullCommand& pull) { return Of(pull, context_.state.FindGroup(pull.group)); }
  SubscribedQueue* Of(const PullCommand& pull, const Group* group);
  // A pull has come. Returns an offset if the client has to go on there instead. Errors: as Take().
  absl::StatusOr<std::optional<int64_t>> Admit(const PullCommand& pull, const Queue& queue);
  void Answered(SubscribedQueue& queue, const PullCommand& pull, const PullOutcome& outcome);
  void AnsweredWithoutPlace(const PullCommand& pull, const Group& group, const PullOutcome& outcome);
  // The member's pull has stopped at a message that is for others. Receivers get the queue once it has finished the
  // rest.
  void Stopped(SubscribedQueue& queue, const ClientRef& client, int64_t offset);
  // The member that has the queue now, and how far it may have fetched.
  struct Borrower {
    std::string client_id;
    int64_t fetched_to = 0;
    bool is_silent = false;  // it has not pulled or saved an offset there for a while, though it may have the lock
  };
  std::optional<Borrower> BorrowerOf(const SubscribedQueue& queue) const;
  // Ordered listeners lock their queues. The locks of a broadcast group are not kept, so all its clients count.
  bool MayNeedOrder(const SubscribedQueue& queue) const;
  // False if the group has no member.
  bool HasOnlyBroadcasters(const std::string& group) const;
  // Finds the group that is furthest behind among those that read the queues in order, or may do so when they run.
  void DescribeBacklogInOrder(const Topic& topic, TopicState& state);

  // A member that wants only new messages may get no share of a topic's queues. So its heartbeat already sets the
  // start.
  void SetStartsOf(const GroupMember& member);
  // A new leader that knows members of the group gives them time to pull again before receivers get their queues.
  void AwaitMembers(const std::string& group);
  // The progress was moved, and not by a member: the members have to follow.
  void Moved(SubscribedQueue& queue);
  // Where this pull has to end for now, so that the member can show that it follows.
  ResetFence::Pause PauseFor(const SubscribedQueue& queue, const PullCommand& pull) const;
  // Members keep their offsets when their topic, subscription or group is deleted. In the next one of that name they
  // have to follow, as after Moved(). Only a new group that has the same topic and no chosen start goes on with them.
  enum class Deleted { kTopicOrSubscription, kGroup };
  void OnDeleted(const std::vector<uint64_t>& subscriptions, Deleted what);
  // Those that have loans.
  std::vector<uint64_t> Subscriptions() const;
  // A group that is made again gets the notes of its members' old offsets at once.
  void OnGroupsChanged();
  // The offsets that its members have may be those of another group with this name.
  void OnUndeleted(const std::string& group);
  // Its queues are free in a moment, when its last offsets have come; locked ones only if it `said_so`.
  void Left(const GroupMember& member, bool said_so);
  // Each second: gives back what no member has any more, and tells members what they have to know.
  void Sweep();

 private:
  struct LastAnswer {
    int64_t asked = -1, next = -1;  // offsets; a member goes on with the first if the answer was lost
  };
  // Times are milliseconds of the steady clock.
  struct Loan {
    LentQueue name;  // known once there is a note
    std::optional<LoanNote> note;
    bool is_read = false;   // a member may have an offset in it
    int64_t given_to = -1;  // the highest offset that any member may have got in this loan
    // Higher ones, by the client id that alone has got them. Another member's old offset must not pass what it works
    // on.
    absl::btree_map<std::string, LastAnswer> given_to_member;
    std::string client_id;           // who asked for the queue last
    int64_t until_ms = 0;            // it has the queue until then, even without a lock
    std::optional<int64_t> chooses;  // the queue's end when the member was told to choose, until it names an offset
    bool waits = false;              // for receivers to finish
    bool is_pulled_by_app = false;   // its member saves only the offsets of messages that it has got
    bool may_retake = false;         // it has given the queue up because of a reset, and is ready to take it again
    std::string reader;              // whose pulls go on from the group's place
    int64_t saved = -1;              // the last offset that was saved
    int64_t fetched_to = INT64_MAX;  // after the last message that the member has got, if that is known
    int64_t stopped_at = -1;         // where it last left the queue to receivers
    std::optional<ResetFence> fence;
    int64_t fence_until_ms = 0;
    int64_t may_pause_until_ms = 0;  // an application that saves no offset must get its messages all the same
    int64_t tell_at_ms = INT64_MAX;  // of the reset, if it has not pulled by then
  };
  // With a rare filter, all other messages would stay in such a member's lag, and the retention would keep them.
  void PassSkipped(SubscribedQueue& queue, const Loan& loan);
  GroupPlace PlaceOf(const Group& group, const Queue& queue);
  bool WasGiven(const Loan& loan, const std::string& group, const ClientRef& client, int64_t offset) const;
  static constexpr ResetFence::Old kUnknownOffsets{.lowest = -1, .highest = INT64_MAX};
  static ResetFence::Old OffsetsIn(const Loan& loan);
  void Moved(SubscribedQueue& queue, ResetFence::Old old);
  using Key = std::pair<uint64_t, int32_t>;  // subscription, queue

  static Key KeyOf(const SubscribedQueue& queue) { return {queue.subscription.id, queue.queue.id.queue}; }
  int64_t In(int64_t ms) const { return context_.NowMs() + ms; }
  SubscribedQueue* Find(const Group& group, const Queue& queue, const ClientRef& client);
  absl::StatusOr<SubscribedQueue*> Enter(Group& group, const QueueName& name, const ClientRef& client);
  absl::StatusOr<SubscribedQueue*> FindOrSubscribe(Group& group, const QueueName& name, const ClientRef& client);
  void Restore(const LentQueue& name, const LoanNote& note);
  void SweepOutdated();
  bool IsFromElsewhere(const SubscribedQueue& queue, const ClientRef& client, int64_t offset) const;
  bool HasChosenStart(const SubscribedQueue& queue) const;
  // Writes the loan's note if that has changed.
  void Note(const SubscribedQueue& queue, Loan& loan);
  // These two make the open choice of the group's start: by the member's heartbeat if that tells, or by its first
  // offset.
  void ChooseAsAnnounced(Subscription& place, const ClientRef& client);
  void BeginAt(SubscribedQueue& queue, Loan* loan, const ClientRef& client, int64_t offset);
  AskedStart AskedBy(const std::string& group, const ClientRef& client) const;
  // For each pull. Returns whether it is the first since Peek() has left the choice to a client, and the client's
  // default would skip messages that were sent since the group's creation.
  bool SkipsByDefault(const PullCommand& pull, const Group& group, const Queue& queue);
  // The next leader must know where the group is in the queue.
  void KeepPlace(SubscribedQueue& queue);
  bool ReceiversWork(const SubscribedQueue& queue) const;
  absl::Status Lend(SubscribedQueue& queue, Loan& loan, const ClientRef& client, int64_t for_ms);
  // Lets receivers see until when the queue is not theirs.
  void Publish(SubscribedQueue& queue, const Loan& loan);
  absl::Status CheckFence(const SubscribedQueue& queue, Loan& loan, const ClientRef& client, int64_t offset);
  void TellResets();

  ShardContext& context_;
  Consumers& consumers_;
  QueueChanges& changes_;
  Delivery& delivery_;
  const ClientTable& clients_;
  GroupMembers& members_;
  QueueLocks& locks_;
  LoanNotes notes_;
  absl::btree_map<Key, Loan> loans_;
  // Members have offsets of something that was deleted. Loan::given_to cannot say that: a loan ends with its
  // subscription, and only refuses offsets that are too high. This is kept by name until the next subscription exists,
  // where it makes the loan refuse lower offsets too, or trust them all if they are still true.
  struct Outdated {
    int64_t until_ms = 0;   // they may come with them
    uint32_t topic_id = 0;  // in which these are still true; 0: none
    uint64_t noted_in = 0;  // the Group::number that has its note
    ResetFence::Old offsets = kUnknownOffsets;
  };
  absl::btree_map<LentQueue, Outdated> outdated_;
  absl::btree_map<LentQueue, LoanNote> unrestored_;
  // How far clients have lately read where their group had no place. That makes none, since before its heartbeat a
  // client may be one that keeps its progress itself.
  struct Given {
    int64_t to = -1, until_ms = 0;
    std::optional<int64_t> chooses;  // as in a Loan
  };
  absl::btree_map<std::pair<uint64_t, index::QueueId>, Given> given_without_place_;  // by Group::number
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_MEMBER_QUEUES_H_
