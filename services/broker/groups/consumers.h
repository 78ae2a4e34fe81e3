#ifndef FULMAR_BROKER_CONSUMERS_H_
#define FULMAR_BROKER_CONSUMERS_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "services/broker/base/channel_writes.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/orphaned_filters.h"
#include "services/broker/groups/subscription.h"
#include "services/broker/groups/waiting_work.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {

class BroadcastStarts;

// Every group's progress in every topic of this shard: what the claim returned, and what came since. Leader only.
//
// Whatever it gives out is up to date. A change to a topic, or its deletion, reaches the subscriptions in slices, but one that is looked up gets it first. Only ForEachWithWaiting() and predicates see it before.
// A topic or group that comes back gets all its places at once. Their queues follow in slices, or at a look-up.
// A new order is the exception, whether it comes from the group or from the type of the topic. Many rules look at all places of a group in one step, so a look-up does not reorder.
// The receives of such a subscription end at once. It is reordered in slices, or by Ensure(), which the next receive passes.
class Consumers {
 public:
  // `on_restored`: what an earlier leader left has its place now; its times are to be watched.
  Consumers(ShardContext& context, const ClientTable& clients, absl::AnyInvocable<void(SubscribedQueue&)> on_restored);
  ~Consumers();

  // `added` is told of each new subscription, before it has its queues.
  void OnAdded(absl::AnyInvocable<void(Subscription&)> added) { on_added_ = std::move(added); }
  // `chosen` is told of each subscription whose start was open, and is settled now.
  void OnStartChosen(absl::AnyInvocable<void(Subscription&)> chosen) { on_start_chosen_ = std::move(chosen); }
  // `used` is told of each subscription when this leader first sees a member of it, or an acknowledgement.
  void OnUsed(absl::AnyInvocable<void(Subscription&)> used) { on_used_ = std::move(used); }
  void NoteUse(Subscription& subscription) {
    if (subscription.activity.NoteUse()) on_used_(subscription);
  }
  // `changed` is told of progress that must be written anew: that of a queue which has got its first message, or whose order has changed.
  void OnChanged(TopicChanges::Changed changed) { on_changed_ = std::move(changed); }
  // `selects` is told of each subscription that has got channels(), before it has its queues.
  void OnSelectsChannels(absl::AnyInvocable<void(Subscription&)> selects) { on_selects_channels_ = std::move(selects); }
  // It outlasts Clear(), because a leader that claims again still has rows on their way.
  ChannelWrites& channel_writes() { return channel_writes_; }
  TopicChanges& topic_changes() { return topic_changes_; }
  // Of the changes that are under way in the topic, makes at once those to the subscriptions that `is_urgent` picks.
  void HurryChanges(uint32_t topic_id, absl::FunctionRef<bool(const Subscription&)> is_urgent);

  // What an earlier leader left (index::MergeChanges), the newer of each two copies. Taken into use as soon as the shard knows group and topic.
  void Adopt(std::vector<index::QueueProgress> progress);
  // The same for the copies of one place. It restores the queues aside, and the place gets all of them in the last slice.
  common::SlicedWork AdoptInSlices(std::vector<index::QueueProgress> progress);

  // `instance`: of a broadcast group, BroadcastInstances::IdOf().
  Subscription* Find(std::string_view group, uint32_t topic_id, uint64_t instance = 0);
  Subscription* Find(uint64_t id);
  Subscription* Find(const PlaceId& place) { return Find(place.group, place.topic_id, place.instance.empty() ? 0 : BroadcastInstances::IdOf(place.instance)); }
  // For lists of names and ids. The subscription may lack its queues, and changes of its topic.
  const Subscription* Peek(uint64_t id) const;
  // The one with the next higher id, or null.
  Subscription* After(uint64_t id);
  Subscription* NextOfTopic(uint32_t topic_id, uint64_t after_id);
  // What the client consumes by: its own subscription in a broadcast group, else the group's. Errors: as BroadcastInstances::Enter().
  // kBefore: it asks for messages, and may have subscribed some seconds ago.
  // kElsewhere: it has read the topic on another shard.
  enum class Subscribes { kNow, kBefore, kElsewhere };
  absl::StatusOr<Subscription*> Enter(Group& group, Topic& topic, const ClientRef& client, Subscribes when = Subscribes::kNow);
  // Changes ConsumerActivity::had_consumer(), and has that written.
  void SetHadConsumer(Subscription& place, bool had);
  // A classic member has just made this place. It may choose the start if ClientMayChooseStart() says so.
  void OfferStart(Subscription& place, AskedStart asked);
  // Both end such a choice, and do nothing without one: all queues begin at `start`, or where the group's definition says.
  void ChooseStart(Subscription& place, absl::Time start);
  void KeepStart(Subscription& place) { ChooseStart(place, absl::InfinitePast()); }
  // Made at the group's first contact with the topic, at the start that the group's definition names; an instance starts
  // at the latest.
  Subscription& Ensure(Group& group, Topic& topic, BroadcastInstances::Instance* instance = nullptr, Subscribes when = Subscribes::kNow);

  // The progress in a queue that the topic has. It is added to queues() if it was missing, so no loop over those may call this. A wrong number ends the process.
  SubscribedQueue& QueueOf(Subscription& subscription, int64_t number);
  // For rules that also concern queues without messages.
  const SubscribedQueues& AllQueuesOf(Subscription& subscription);

  // A topic that is on several shards has come or changed. Until Arrived(), the shard does not know who reads it elsewhere, and remembers
  // where these readers begin.
  enum class Since { kNow, kOldest };
  void Arrives(const Topic& topic, Since since);
  bool IsArriving(uint32_t topic_id) const { return arrivals_.contains(topic_id); }
  void Arrived(uint32_t topic_id) { arrivals_.erase(topic_id); }
  // Gives a place to a group, or a client of a broadcast group, that has progress on another shard. Null: it needs none.
  Subscription* AddReader(Group& group, Topic& topic, const index::QueueProgress& elsewhere);

  // Where a group without progress begins in the queue.
  int64_t BeginOf(const Group& group, const Queue& queue) const;
  // Messages of this group (this instance) that clients have, or will have in a moment, in all topics: the measure of its bound.
  int64_t BusyOf(const Subscription& subscription) const;
  // A receive points to the progress of the messages that it has taken, so it must end before its group's order changes.
  struct Receives {
    absl::FunctionRef<std::vector<uint64_t>()> subscriptions;  // that have any
    absl::FunctionRef<void(const std::vector<uint64_t>&)> end;
  };
  // An entry of the log was applied. Receives also end where nothing will come any more, since the group's mode is another one.
  void Follow(const Changes& changes, Receives receives);
  // The topic (group) is gone.
  struct Ended {
    std::vector<uint64_t> subscriptions;
    std::vector<EndedPlace> forget;  // what the offset service need not keep any more
    std::vector<std::pair<std::string, int64_t>> freed;  // groups that had flights there, and how many
    std::vector<index::QueueProgress> kept;  // for the log: the progress of what can come back, and notes about it
  };
  // No look-up finds its subscriptions from now on. They are dropped in slices, of which OnEnded() tells.
  // kKept: the topic has only lost its name. Their progress waits without a place until ReturnTopic().
  enum class Progress { kEnds, kKept };
  void RemoveTopic(uint32_t topic_id, const std::string& name, Progress progress);
  void ReturnTopic(uint32_t topic_id);
  // Ends the places of a group that has lost the name `from`. Their progress waits under its new name.
  // It is copied in slices, of which OnEnded() tells.
  Ended RenameGroup(const std::string& from, const Group& group);
  void CopyProgressBy(absl::AnyInvocable<index::QueueProgress(SubscribedQueue&)> copy) { copy_progress_ = std::move(copy); }
  // A copy with this sequence is on its way.
  void NoteSequence(uint64_t sequence) { highest_sequence_ = std::max(highest_sequence_, sequence); }
  void OnEnded(absl::AnyInvocable<void(Ended)> ended) { on_ended_ = std::move(ended); }
  Ended RemoveGroup(std::string_view group);
  Ended RemoveSubscription(const index::SubscriptionId& id);
  // Looks which instances of broadcast groups are here, and removes those whose time is over. `save` is called where what is kept of one says
  // too little about how lately it was here.
  Ended SweepInstances(absl::FunctionRef<void(SubscribedQueue&)> save);
  // For the new place of a broadcast client. `begin` may Restore() other progress in each queue, and returns whether it has.
  void BeginAgain(Subscription& own, absl::FunctionRef<bool(SubscribedQueue&)> begin);
  void Restore(SubscribedQueue& queue, const index::QueueProgress& progress);
  void ForEachOfInstance(const std::string& group, uint64_t instance, absl::FunctionRef<void(Subscription&)> visit);
  BroadcastInstances& instances() { return instances_; }
  void Clear();

  size_t size() const { return by_id_.size(); }
  // Is over with the next Clear().
  Lifetime::Watch life() const { return life_.watch(); }
  // To be called after each change of `queue.progress`.
  void CountOut(SubscribedQueue& queue) {
    const int64_t out = queue.progress.out();
    if (out != queue.counted_out_) AddOut(queue.subscription, out - std::exchange(queue.counted_out_, out));
    const int64_t bytes = waiting_work::BytesOf(queue.progress);
    waiting_bytes_ += bytes - std::exchange(queue.counted_bytes_, bytes);
  }
  // The memory of all groups' waiting work (waiting_work.h).
  int64_t waiting_bytes() const { return waiting_bytes_; }
  // Messages that are out, in all groups.
  int64_t out() const { return out_; }
  // What FirstLags keeps between two looks.
  struct Unread {
    common::MapWalk<std::string> walk;
    absl::btree_set<std::string> topics;  // when the walk came by
  };
  Unread& unread() { return unread_; }

  // Calls `visit` for all subscriptions, and then `done`. With few, that happens at once. Clear() ends it without `done`.
  void ForEachInSlices(absl::AnyInvocable<void(Subscription&)> visit, absl::AnyInvocable<void() &&> done = [] {});
  // The same for those of `ids` that still exist at their turn.
  void ForEachInSlices(std::vector<uint64_t> ids, absl::AnyInvocable<void(Subscription&)> visit);
  // The same for those of the topics with these names, also those that come meanwhile. `visit` counts the queues that it looks at.
  void ForEachOfTopicsInSlices(const std::vector<std::string>& topics, absl::AnyInvocable<void(Subscription&)> visit);
  // The same for one topic. `done` gets the topic, or null if that is gone.
  void ForEachOfTopicInSlices(uint32_t topic_id, absl::AnyInvocable<void(const Subscription&)> visit, absl::AnyInvocable<void(const Topic*) &&> done);
  // For work in slices: to list subscriptions costs much less than to look at their queues.
  std::vector<uint64_t> IdsOfGroup(std::string_view group) const;
  // Those that have messages out.
  template <class F>
  void ForEachWithOut(F f) {
    for (const uint64_t id : std::vector<uint64_t>(with_out_.begin(), with_out_.end())) Visit(*by_id_.at(id), f);
  }
  // Those of the topic that have parked receives. Their progress may lack a change (TopicChanges).
  template <class F>
  void ForEachWithWaiting(uint32_t topic_id, F f) {
    for (auto it = with_waiting_.lower_bound({topic_id, 0}); it != with_waiting_.end() && it->first.first == topic_id; ++it) {
      common::CountVisits(1);
      if (!IsOfDeletedTopic(*it->second)) f(*it->second);
    }
  }
  bool HasPlace(std::string_view group) const;
  size_t CountOfTopic(uint32_t topic_id) const { return static_cast<size_t>(std::distance(of_topic_.lower_bound({topic_id, FirstIdOfTopic(topic_id)}), of_topic_.upper_bound({topic_id, UINT64_MAX}))); }
  bool IsRead(uint32_t topic_id, absl::FunctionRef<bool(const Subscription&)> counts) const;
  // In one step, however many there are.
  template <class F>
  void ForEach(F f) {
    for (auto& [id, subscription] : by_id_) Visit(*subscription, f);
  }
  template <class F>
  void ForEachOfTopic(uint32_t topic_id, F f) {
    ForEachOfTopic(topic_id, [](const Subscription&) { return true; }, f);
  }
  // Only for those that `matters` picks, which sees them as Peek() does.
  template <class F>
  void ForEachOfTopic(uint32_t topic_id, absl::FunctionRef<bool(const Subscription&)> matters, F f) {
    for (auto it = of_topic_.lower_bound({topic_id, FirstIdOfTopic(topic_id)}); it != of_topic_.end() && it->first.first == topic_id; ++it) {
      if (matters(*it->second)) Visit(*it->second, f);
    }
  }
  // It passes over the places of broadcast clients that still lack their queues, because no client has used these since they came back.
  template <class F>
  void ForEachOfGroup(std::string_view group, F f) {
    auto it = groups_.find(group);
    if (it == groups_.end()) return;
    for (auto& [key, subscription] : it->second) {
      if (subscription->instance == nullptr || !without_queues_.contains(subscription->id)) Visit(*subscription, f);
    }
  }

  // The index entry of `offset`, from memory if it can be; null when there is none (any more). Good until the next call.
  // Errors: NotFound (it was removed; ReadAhead::EndOfGap() is the next one that is there); others: the index cannot be read, which says nothing about the message.
  absl::StatusOr<const index::QueueEntry*> Entry(SubscribedQueue& queue, int64_t offset);

 private:
  using OfGroup = absl::btree_map<std::pair<uint64_t, uint32_t>, std::unique_ptr<Subscription>>;  // by instance and topic
  // Progress that AdoptInSlices() has restored, and what that relies on.
  struct Restored {
    const Queue* queue = nullptr;
    int64_t min = 0;
    uint64_t edits = 0, sequence = 0;
    std::unique_ptr<MessageGroups> groups;
    std::unique_ptr<GroupQueue> progress;
    std::vector<index::InFlight> in_batches;
  };
  // The place of a deleted group, whose progress is still to be copied. No look-up finds it.
  struct LeftPlace {
    uint64_t group_id = 0;
    std::shared_ptr<BroadcastInstances::OfGroup> instances;
    std::unique_ptr<Subscription> place;
  };
  // The progress of a place that is not in use yet.
  struct WaitingPlace {
    // What has happened to the place, and is not yet in its copies. The later one includes the earlier one.
    enum class Lacks { kNothing, kReturn, kRenaming };
    std::map<int32_t, index::QueueProgress> copies;  // by queue
    absl::Time seen = absl::InfinitePast();          // the latest that a copy says
    Lacks lacks = Lacks::kNothing;

    // Returns the copy of that queue, and whether it is the given one. If it is not, `copy` stays as it is.
    std::pair<index::QueueProgress&, bool> TryAdd(index::QueueProgress&& copy) {
      seen = std::max(seen, copy.seen);
      const auto [own, is_new] = copies.try_emplace(int32_t{copy.queue}, std::move(copy));
      return {own->second, is_new};
    }
  };
  // Leaves `aside` without progress if the copy's group, topic or queue is not there.
  common::SlicedWork RestoreAside(index::QueueProgress& copy, Restored& aside);
  // Null unless restored_ has this copy, and fits the subscription and the queue as they are now.
  Restored* FindRestored(const Subscription& subscription, const Queue& queue, const index::QueueProgress& copy);
  // Restores everything but the offsets.
  void RestoreRules(SubscribedQueue& queue, const index::QueueProgress& progress);
  // Every subscription that is given out passes here. Null: its topic was deleted.
  Subscription* Current(Subscription& subscription) {
    if (IsOfDeletedTopic(subscription)) return nullptr;
    if (!without_queues_.empty() && !EnsureQueues(subscription)) return nullptr;
    topic_changes_.ApplyTo(subscription);
    return &subscription;
  }
  template <class F>
  void Visit(Subscription& subscription, F& f) {
    common::CountVisits(1 + subscription.queues().size());
    if (Current(subscription) != nullptr) f(subscription);
  }
  void AddOut(Subscription& subscription, int64_t more);
  // Makes a subscription without queues, and enters it in all tables.
  Subscription& AddPlace(Group& group, Topic& topic, BroadcastInstances::Instance* instance);
  // False: it has none, and its group or topic has just gone.
  bool EnsureQueues(Subscription& subscription);
  bool HasPlaceWithoutQueues(std::string_view group) const;
  // Those of `ids` whose group and topic the shard knows get their place.
  enum class Queues { kNow, kLater };
  void GivePlaces(const std::vector<PlaceId>& ids, Queues queues);
  // Of all groups, if `only` is empty.
  void AdoptWaiting(const std::string& only);
  // One that is ordered from now on keeps what is out; one that is not any more begins again at its lowest open message. Both get new SubscribedQueues.
  // So does one that begins or stops to select channels, and it begins again too.
  void Reorder(Subscription& subscription);
  // Gives a new subscription its progress.
  void Begin(Subscription& subscription, Subscribes when);
  SubscribedQueue& AddQueue(Subscription& subscription, Queue& queue, int64_t cursor, const std::optional<Basis>& basis, Restored* restored = nullptr);
  // Null: no earlier leader has left any in that queue. Otherwise the caller tells `on_restored_`.
  SubscribedQueue* ContinueAdopted(Subscription& subscription, Queue& queue, int64_t own_start, const std::optional<Basis>& basis);
  std::optional<Basis> BasisOf(const Subscription& subscription) const;
  void FollowOrders(const Changes& changes, Receives receives);
  std::unique_ptr<SubscribedQueue> MakeQueue(Subscription& subscription, Queue& queue, int64_t cursor);
  int64_t BeginOf(const BroadcastInstances::Instance& instance, const Queue& queue, Subscribes when) const;
  // Lets the subscription wait for members that the leader may not know of.
  void ExpectMembers(Subscription& subscription) const;
  // The first message that was stored then or later.
  int64_t FirstSince(absl::Time time, const Queue& queue) const;
  BroadcastInstances::Instance* RestoreInstance(const PlaceId& place, absl::Time seen);
  // Puts a queue with new progress at `cursor` into the place of `queue`, and returns the old one.
  std::unique_ptr<SubscribedQueue> Renew(std::unique_ptr<SubscribedQueue>& queue, int64_t cursor);
  // ending_places.cc
  using DeletedTopics = absl::btree_map<std::pair<uint32_t, uint64_t>, std::string>;  // names, by topic id and the last Subscription::id before the deletion
  DeletedTopics::const_iterator DeletedTopicOf(const Subscription& subscription) const;
  bool IsOfDeletedTopic(const Subscription& subscription) const { return !deleted_topics_.empty() && DeletedTopicOf(subscription) != deleted_topics_.end(); }
  // Subscriptions with lower ids are of an earlier topic with this id.
  uint64_t FirstIdOfTopic(uint32_t topic_id) const;
  // One slice. True: none is left.
  bool DropSomeOfDeletedTopics();
  // What they leave behind must be known before the group gets another place or goes.
  void DropOfDeletedTopics(std::string_view group);
  void DropOfDeletedTopic(Subscription& reader, Ended& ended);
  // Its memory goes with the next FreeDropped().
  void Drop(std::unique_ptr<Subscription> subscription, Ended& ended);
  // The same if its instance is gone already.
  void Drop(std::unique_ptr<Subscription> subscription, PlaceId place, Ended& ended);
  // Takes it out of all tables but `groups_`.
  void Unlist(Subscription& subscription, Ended& ended);
  void FreeDropped();
  // kept_places.cc
  using Adopted = common::GrowingMap<PlaceId, WaitingPlace>;
  // Where progress waits for its place.
  Adopted& WaitingIn(uint32_t topic_id);
  // Null if no progress in the topic's first queue waits for this place.
  const index::QueueProgress* FirstWaitingCopy(const Subscription& place) const;
  Adopted TakeWaitingOf(std::string_view group);
  void DiscardWaiting(Adopted& waiting);
  std::vector<index::QueueProgress> CopiesOf(Subscription& place);
  void KeepOfDeletedTopic(Subscription& reader, Ended& ended);
  // Moves the places of the group that had this name to `left_places_`.
  void LeavePlaces(const std::string& name, const Group& group, Ended& ended);
  void KeepLeftPlace(LeftPlace left, Ended& ended);
  // Gives the copies what they lack. `ended` gets those that the log needs under a new name.
  void Revise(const PlaceId& id, WaitingPlace& waiting, Ended& ended);
  // The same, and OnEnded() tells of them.
  void Revise(const PlaceId& id, WaitingPlace& waiting);

  ShardContext& context_;
  const ClientTable& clients_;
  absl::AnyInvocable<void(SubscribedQueue&)> on_restored_;
  absl::AnyInvocable<void(Subscription&)> on_added_ = [](Subscription&) {}, on_start_chosen_ = [](Subscription&) {}, on_used_ = [](Subscription&) {};
  TopicChanges::Changed on_changed_ = [](SubscribedQueue&, ProgressWrite) {};
  absl::AnyInvocable<void(Ended)> on_ended_ = [](const Ended&) {};
  TopicChanges topic_changes_{context_, *this, on_changed_};
  absl::AnyInvocable<void(Subscription&)> on_selects_channels_ = [](Subscription&) {};
  ChannelWrites channel_writes_{context_};
  BroadcastInstances instances_;
  const std::unique_ptr<BroadcastStarts> broadcast_starts_;
  OrphanedFilters orphaned_filters_{context_};
  common::GrowingMap<std::string, OfGroup> groups_;
  common::GrowingMap<uint64_t, Subscription*> by_id_;
  std::vector<std::unique_ptr<Subscription>> dropped_;
  absl::btree_set<uint64_t> with_out_;
  int64_t out_ = 0;
  int64_t waiting_bytes_ = 0;
  EntryPages entry_pages_;
  absl::btree_map<std::pair<uint32_t, uint64_t>, Subscription*> of_topic_;
  DeletedTopics deleted_topics_;  // whose subscriptions are not all dropped yet
  // Its first element belongs to no topic. It keeps the table's memory while receives come and go.
  WaitingLine::Index with_waiting_{{{0, 0}, nullptr}};
  Adopted adopted_;  // not yet in use
  absl::btree_set<uint64_t> without_queues_;  // subscriptions whose progress is still in `adopted_`
  absl::btree_map<int32_t, Restored> restored_;  // by queue, only within the last slice of AdoptInSlices()
  std::deque<LeftPlace> left_places_;
  std::map<uint32_t, Adopted> kept_;  // the same of deleted topics that can come back, by id
  absl::AnyInvocable<index::QueueProgress(SubscribedQueue&)> copy_progress_;
  absl::btree_map<uint32_t, std::vector<int64_t>> arrivals_;  // by topic id: an offset for each queue; none: the oldest
  uint64_t earlier_groups_ = 0;  // the highest Group::number that an earlier leader knew; these groups may have members that have not called yet
  Unread unread_;
  Lifetime life_{context_.env.shard};
  uint64_t last_id_ = 0;
  uint64_t highest_sequence_ = 0;
  uint64_t first_sequence_ = 0;  // of new queues: copies of one that was dropped may still be on their way, and are then older
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CONSUMERS_H_
