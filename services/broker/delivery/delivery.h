#ifndef FULMAR_BROKER_DELIVERY_H_
#define FULMAR_BROKER_DELIVERY_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/client_table.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/delivery/channel_subscriptions.h"
#include "services/broker/delivery/group_filters.h"
#include "services/broker/delivery/hold_backs.h"
#include "services/broker/delivery/parked_receives.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/delivery/retry_finder.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Receives: takes what is due and what is new from all queues of a topic, brings the bodies, answers, or parks until something comes.
//
//   Receive ──► take from the queues ──► something ──► bodies in memory? ──► answer: attempts count, handles are made
//                    ▲                                   │ no: read, then
//                    │                nothing            ▼
//   Wake ◄── parked ◄────────────────────┘          (cancelled: everything taken is open again)
//
// A pass looks at a bounded number of index entries, then other tasks of the shard get their turn.
class Delivery {
 public:
  Delivery(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ClientTable& clients, QueueChanges& changes, HoldBacks& hold_backs,
           GroupFilters& filters, ChannelSubscriptions& channels);

  void Receive(ReceiveId id, ReceiveCommand command, Done<std::vector<Delivered>> done);
  void Cancel(ReceiveId id);
  // An error that a client would answer with the next poll at once: told after options.error_delay.
  void Refuse(Done<std::vector<Delivered>> done, absl::Status why);

  // Something may be there for those who wait.
  void Wake(Subscription& subscription);
  void WakeTopic(uint32_t topic_id);
  void WakeAfter(Subscription& subscription, int64_t wait_ms);
  void WakeGroup(std::string_view group);
  void WakeAll();
  // Fewer messages of the group may be out now: those who waited for that go on.
  void WakeForRoom(Subscription& subscription);
  // The client is there and will consume: what comes from now on is for it, too, where it has progress of its own. Errors: as Consumers::Enter().
  absl::StatusOr<Subscription*> Enter(Group& group, Topic& topic, const ClientRef& client, Consumers::Subscribes when = Consumers::Subscribes::kNow);
  // These wait for nothing any more.
  void EndAll(const std::vector<ReceiveId>& ids, const absl::Status& why);
  void EndOf(const std::vector<uint64_t>& subscriptions, const absl::Status& why) {
    Forget(subscriptions);
    for (const uint64_t id : subscriptions) retry_finder_.Forget(id);
    EndAll(parked_.Of(subscriptions), why);
  }
  // They are gone, and have nothing under way.
  void Forget(const std::vector<uint64_t>& subscriptions) {
    for (const uint64_t id : subscriptions) without_room_.erase(id);
  }
  void EndAll(const absl::Status& why) {
    retry_finder_.Clear();
    EndAll(parked_.All(), why);
  }
  // Those for which it has something under way; some more than once.
  std::vector<uint64_t> Subscriptions() const {
    std::vector<uint64_t> ids = parked_.Subscriptions();
    retry_finder_.AddSubscriptions(ids);
    return ids;
  }
  int64_t parked() const { return parked_.size(); }

 private:
  void Start(std::unique_ptr<WaitingReceive> receive, const std::string& group, Topic& topic);
  void StartAt(absl::Time start, Group& group, Topic& topic, const ClientRef& client);
  enum class Pass { kTook, kNothing, kOutOfBudget };
  void Serve(Subscription& subscription);
  // `room`: how many new messages it may take (HoldBacks::Verdict).
  Pass Fill(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget);
  Pass FillByPriority(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget);
  Pass FillInOrder(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget);
  // Fair groups: delivery_in_turns.cc.
  static absl::Status CheckFairness(const Group& group, const Topic& topic);
  Pass FillFairly(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget);
  // Moves the fronts of the queues. Returns whether one of them has stopped before its end.
  bool LookForKeys(Subscription& subscription, int32_t& budget);
  // What a member may hold: delivery_at_pace.cc. This returns how many messages of the subscription the receive may take now.
  int64_t RoomOfMember(Subscription& subscription, const WaitingReceive& receive);
  // Sets `receive.most` for a pass. False: its member is full, and the receive has left the line. It waits aside, or has been answered.
  bool FitToMember(Subscription& subscription, WaitingReceive& receive);
  // Call it before a pass. It puts the receives back into the line whose members may have room.
  void FollowPaces(Subscription& subscription);
  void WatchPaces(Subscription& subscription);
  void NoteReading(const WaitingReceive& receive);
  static void NoteAnswer(Subscription& from, const WaitingReceive& receive, const std::vector<Delivered>& answer, int64_t now_ms);
  // Channels: delivery_of_channels.cc.
  static absl::Status CheckReceiveOfChannels(const Group& group, const Topic& topic, const ReceiveCommand& command);
  void ServeChannels(Subscription& subscription);
  void FillFromChannels(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget);
  // Whether the client has lost the channel since the message was taken, or since the answer that it asks for again.
  static bool HasLostChannel(const TakenMessage& taken, const WaitingReceive& receive);
  // Whether the message is of another channel with the same hash. That one has its own position, so skipping it here loses nothing.
  static bool IsOfOtherChannel(const TakenMessage& taken);
  // Retries: delivery_of_retries.cc. Null: the reader gets none.
  Subscription* RetriesFor(Subscription& reader);
  Pass FillWithRetries(Subscription& reader, WaitingReceive& receive, int32_t& budget);
  // False: it may have left some that another receive could take.
  bool TakeRetries(RetryFinder::Search& search, Subscription& reader, WaitingReceive& receive, int32_t& budget);
  void TakeBehind(WaitingReceive& receive, int64_t room, uint64_t& bytes, int32_t& budget);
  // What an earlier answer to this attempt id held and is still out, for a client that did not get it.
  bool TakeAgain(Subscription& subscription, WaitingReceive& receive);
  void Remember(Subscription& subscription, const WaitingReceive& receive, const std::vector<Delivered>& out);
  HoldBacks::Verdict VerdictOn(Subscription& subscription, const WaitingReceive& receive);
  // Arranges that the subscription is served again when the wait may be over. Returns whether the receive can take something now.
  bool Obey(Subscription& subscription, const HoldBacks::Verdict& verdict);
  // Whether the client gets nothing of this subscription now because of a suspect.
  bool IsBusyWithSuspect(Subscription& subscription, uint64_t client);
  // Call it when a receive has found nothing. True: suspects may be the reason, so other receives may find something.
  bool WasKeptBySuspects(Subscription& subscription, uint64_t client);
  // The index or the body of a message cannot be read.
  void NoteUnreadable(Subscription& subscription);
  static bool IsOut(const Subscription& subscription, uint64_t batch, const DeliveredBatches::Message& message);
  // Adds the message to what the receive has taken. Without a `body`, StartReads() fetches it.
  TakenMessage& HoldFor(WaitingReceive& receive, SubscribedQueue& queue, const index::QueueEntry& entry, std::optional<common::SharedBytes>&& body);
  enum class Taken {
    kHeld,        // The receive has the message.
    kDone,        // The message has ended for the group.
    kLeft,        // It is for other members, or its turn comes later.
    kQueueWaits,  // It stays as it was, and its queue gives nothing more in this pass.
    kNoRoom,      // It stays as it was, and the answer ends before it.
  };
  Taken Take(SubscribedQueue& queue, int64_t offset, WaitingReceive& receive, uint64_t& bytes, int32_t& budget);
  bool IsFull(const WaitingReceive& receive, uint64_t bytes) const;
  // A retry has passed the filter of its group before, and goes to any member.
  static bool IsFiltered(const SubscribedQueue& queue, const WaitingReceive& receive) {
    return !receive.command.filter.takes_all() && queue.subscription.id == receive.subscription;
  }
  // The receive does not take the message: others may (kLeft), or it is over for the group (kDone).
  Taken Decline(SubscribedQueue& queue, int64_t offset, const WaitingReceive& receive, const Takers::Message& message);
  void FailForSize(SubscribedQueue& queue, int64_t offset, const WaitingReceive& receive, uint64_t bytes);
  // What others left for members like this one.
  void TakeLeft(Subscription& subscription, WaitingReceive& receive, int64_t& room, uint64_t& bytes, int32_t& budget);
  void Skip(SubscribedQueue& queue, int64_t offset, index::Outcome how);
  void SkipGap(SubscribedQueue& queue, int64_t offset);
  void Expire(SubscribedQueue& queue, int64_t offset);
  void StartReads(WaitingReceive& receive);
  void OnRead(ReceiveId id, std::vector<MessageToRead> messages);
  // SQL filters over a cold backlog: delivery_with_sieve.cc.
  struct Sieve {
    std::vector<MessageToRead> messages;  // of one queue, by their offsets
    size_t used = 0;

    std::optional<common::SharedBytes> BodyOf(index::QueueId queue, const index::QueueEntry& entry);
  };
  using SievedQueue = std::pair<uint64_t, int32_t>;  // Subscription::id, queue
  static bool NeedsSieve(const WaitingReceive& receive);
  // As StartReads(), and also reads the messages that follow.
  void ReadWithSieve(WaitingReceive& receive);
  void PassSieve(ReceiveId id, Sieve sieve);
  void Finish(WaitingReceive& receive);
  // Gives back what the client's user must not see (denied_origins.h), which costs no attempt. Returns the first refusal.
  absl::Status ReleaseDenied(WaitingReceive& receive, int64_t now_ms);
  // What was taken is out from now on, as far as it is still to be delivered.
  std::vector<Delivered> DeliverTaken(WaitingReceive& receive, const Subscription& subscription, int64_t now_ms);
  // False: the message is lost, unreadable, unwanted or expired, and has been dealt with.
  bool Admit(const TakenMessage& taken, const WaitingReceive& receive, int64_t now_ms);
  // True for most messages: Admit() would find nothing, so nobody has to parse the record.
  static bool IsPlain(const TakenMessage& taken, const WaitingReceive& receive);
  // Takes the body out of `taken`, and sets in `delivery` what differs between messages. The caller reports the change of the queue.
  void Deliver(TakenMessage& taken, const WaitingReceive& receive, GroupQueue::Delivery& delivery, Delivered& out);
  // The taken message `at` was just delivered. Gives its flight to the new and plain ones that follow it, and returns how many they are.
  uint32_t ContinueRun(const WaitingReceive& receive, size_t at);
  void Quarantine(const TakenMessage& taken, int64_t now_ms, const absl::Status& why);
  void Release(WaitingReceive& receive);
  void OnDeadline(WaitingReceive& receive);
  void RunWoken();

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  ClientTable& clients_;
  QueueChanges& changes_;
  HoldBacks& hold_backs_;
  GroupFilters& filters_;
  ChannelSubscriptions& channels_;
  ParkedReceives parked_;
  RetryFinder retry_finder_;
  std::vector<TakenMessage> spare_taken_;  // empty; the next receive uses its memory, which is still in the processor's cache
  Sieve* sieve_ = nullptr;                 // during PassSieve()
  absl::btree_set<SievedQueue> sieved_;    // a sieve is being read there
  int64_t delayed_errors_ = 0;
  std::deque<uint64_t> woken_;              // Subscription ids
  absl::btree_set<uint64_t> without_room_;  // the same
  bool run_posted_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_H_
