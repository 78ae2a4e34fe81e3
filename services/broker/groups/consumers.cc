#include "services/broker/groups/consumers.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "services/broker/base/name_changes.h"
#include "services/broker/api/audits.h"
#include "services/broker/base/paced_slices.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/starts/broadcast_starts.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/groups/indexed_groups.h"
#include "services/broker/groups/progress_match.h"
#include "services/broker/groups/removed_messages.h"
#include "services/broker/groups/restored_flights.h"
#include "services/broker/queue/fair_queue.h"
#include "services/broker/queue/key_turns.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kQueuesAreAddedWithin = absl::Minutes(1);  // to all subscriptions of a topic
constexpr absl::Duration kJustCreated = absl::Seconds(5);

// Whether members from before a restore or recovery may still be unknown.
bool FollowsRestore(const ShardContext& context) { return TimeSinceRestore(context) < context.options.auto_renew_limit; }

GroupQueue::Gaps GapsIn(const Topic& topic) { return topic.definition.retention.latest_of_key ? GroupQueue::Gaps::kPossible : GroupQueue::Gaps::kNone; }

std::optional<Basis> BasisOfAdopted(const index::QueueProgress& progress, const std::optional<Basis>& of_new_place) {
  if (!of_new_place || (progress.generation == 0 && !progress.start)) return std::nullopt;
  return Basis{progress.generation, progress.start.value_or(of_new_place->start)};
}

// Returns whether the queue has all the offsets that the copy names, so that it is still what was stored.
bool CutAtEndOf(const Queue& queue, index::QueueProgress& copy) {
  const auto extent = [&copy] { return std::tuple(copy.cursor, index::EntriesOf(copy), copy.acked.empty() ? 0 : copy.acked.back().end); };
  const auto before = extent();
  index::CutAt(queue.counters.next, copy);
  return extent() == before;
}

bool HasOldOrder(const Subscription& subscription) {
  return subscription.ordered() != GetsInOrder(*subscription.group, *subscription.topic) ||
         (subscription.turns() != nullptr) != index::IsFair(subscription.group->definition, subscription.topic->definition) ||
         (subscription.channels() != nullptr) != subscription.ShouldSelectChannels();
}

}  // namespace

Consumers::Consumers(ShardContext& context, const ClientTable& clients, absl::AnyInvocable<void(SubscribedQueue&)> on_restored)
    : context_(context),
      clients_(clients),
      on_restored_(std::move(on_restored)),
      instances_({.max_per_group = context.options.max_broadcast_clients}),
      broadcast_starts_(std::make_unique<BroadcastStarts>(context, *this, clients)) {}

Consumers::~Consumers() = default;

void Consumers::Adopt(std::vector<index::QueueProgress> progress) {
  earlier_groups_ = context_.state.groups_added();
  std::vector<PlaceId> ids;
  for (index::QueueProgress& entry : progress) {
    if (entry.topic_id == 0) continue;  // it has notes, not progress
    if (entry.deleted) {
      first_sequence_ = std::max(first_sequence_, entry.sequence);
      continue;
    }
    common::CountVisits(1);
    PlaceId id = PlaceOf(entry);
    WaitingPlace& waiting = WaitingIn(entry.topic_id)[id];
    Revise(id, waiting);
    if (const auto known = waiting.copies.find(entry.queue); known == waiting.copies.end()) {
      waiting.TryAdd(std::move(entry));
      if (ids.empty() || ids.back() != id) ids.push_back(std::move(id));
    } else {
      const bool changes = known->second.replaces_changes || entry.replaces_changes;
      waiting.seen = std::max(waiting.seen, entry.seen);
      if (known->second.sequence < entry.sequence) known->second = std::move(entry);
      known->second.replaces_changes = changes;
    }
  }
  GivePlaces(ids, Queues::kNow);
}

common::SlicedWork Consumers::AdoptInSlices(std::vector<index::QueueProgress> progress) {
  constexpr size_t kRestoredAsideFrom = 4;  // So the last slice restores at most 1,024 messages in 256 queues.
  absl::btree_map<int32_t, index::QueueProgress*> newest;
  for (index::QueueProgress& copy : progress) {
    if (copy.deleted) continue;
    index::QueueProgress*& best = newest[copy.queue];
    if (best == nullptr || best->sequence < copy.sequence) best = &copy;
  }
  absl::btree_map<int32_t, Restored> restored;
  for (const auto& [number, copy] : newest) {
    if (index::EntriesOf(*copy) < kRestoredAsideFrom) continue;
    for (common::SlicedWork work = RestoreAside(*copy, restored[number]); !work.Resume();) co_yield 0;
    co_yield 1;
  }
  restored_ = std::move(restored);
  Adopt(std::move(progress));
  restored_.clear();
}

common::SlicedWork Consumers::RestoreAside(index::QueueProgress& copy, Restored& aside) {
  const Group* const group = context_.state.FindGroup(copy.group);
  const Topic* const topic = context_.state.FindTopic(copy.topic_id);
  const index::QueueId id{copy.topic_id, copy.queue};
  Queue* const queue = context_.state.FindQueue(id);
  if (group == nullptr || topic == nullptr || queue == nullptr || index::SelectsChannels(group->definition, topic->definition)) co_return;
  Restored made{.queue = queue, .min = queue->counters.min, .edits = queue->edits, .sequence = copy.sequence};
  if (index::IsFair(group->definition, topic->definition)) {
    std::unique_ptr<MessageKeys> keys = FairKeysOf(context_.state, *queue);
    made.progress = std::make_unique<FairQueue>(0, *keys);
    made.groups = std::move(keys);
  } else if (GetsInOrder(*group, *topic)) {
    made.groups = MessageGroupsOf(context_.state, *queue);
    made.progress = std::make_unique<OrderedQueue>(0, *made.groups);
  } else {
    made.progress = std::make_unique<GroupQueue>(0);
  }
  const bool is_as_stored = CutAtEndOf(*queue, copy);
  for (common::SlicedWork work = made.progress->RestoreInSlices(copy, TimesOfRestore(context_, context_.NowMs())); !work.Resume();) {
    co_yield 0;
    if (context_.state.FindQueue(id) != queue) co_return;  // Its topic was deleted meanwhile.
  }
  if (!is_as_stored) made.progress->EndChain(Chain::kFlushed);
  for (size_t i = 0; i < copy.in_flight.size(); ++i) {
    if (copy.in_flight[i].batch != 0) made.in_batches.push_back(copy.in_flight[i]);
    co_yield i % 16 == 0 ? 1 : 0;
  }
  aside = std::move(made);
}

Consumers::Restored* Consumers::FindRestored(const Subscription& subscription, const Queue& queue, const index::QueueProgress& copy) {
  const auto found = restored_.find(queue.id.queue);
  if (found == restored_.end()) return nullptr;
  Restored& aside = found->second;
  const bool fits = aside.progress != nullptr && aside.queue == &queue && aside.min == queue.counters.min && aside.edits == queue.edits &&
                    aside.sequence == copy.sequence && subscription.channels() == nullptr &&
                    subscription.ordered() == (aside.progress->ordered() != nullptr) && (subscription.turns() != nullptr) == (aside.progress->fair() != nullptr);
  return fits ? &aside : nullptr;
}

void Consumers::AdoptWaiting(const std::string& only) {
  std::vector<PlaceId> ids;
  for (auto it = adopted_.lower_bound({only, 0, ""}); it != adopted_.end() && (only.empty() || it->first.group == only);) {
    if (index::IsHiddenName(it->first.group)) it = adopted_.lower_bound({index::PrefixEnd(std::string(index::kHiddenPrefix)), 0, ""});
    else ids.push_back((it++)->first);
  }
  const bool is_under_way = !without_queues_.empty();
  GivePlaces(ids, Queues::kLater);
  if (is_under_way || without_queues_.empty()) return;
  RunAtPaceOfLog(context_, life_.watch(), common::Work::kGroups, [this] {
    for (const common::SliceBudget budget; !without_queues_.empty() && !budget.spent();) {
      const uint64_t id = *without_queues_.begin();
      if (Find(id) == nullptr) without_queues_.erase(id);  // Its topic was deleted again.
    }
    return without_queues_.empty();
  });
}

void Consumers::GivePlaces(const std::vector<PlaceId>& ids, Queues queues) {
  for (const PlaceId& id : ids) {
    Group* const group = context_.state.FindGroup(id.group);
    Topic* const topic = context_.state.FindTopic(id.topic_id);
    const auto waiting = adopted_.find(id);
    if (group == nullptr || topic == nullptr || waiting == adopted_.end()) continue;
    BroadcastInstances::Instance* const instance = id.instance.empty() ? nullptr : RestoreInstance(id, waiting->second.seen);
    if (queues == Queues::kLater) {
      common::CountVisits(1);
      const OfGroup::key_type key{instance == nullptr ? 0 : instance->id, id.topic_id};
      const auto places = groups_.find(id.group);
      const Subscription* const known = places != groups_.end() && places->second.contains(key) ? places->second.at(key).get() : nullptr;
      if (known == nullptr || IsOfDeletedTopic(*known)) {
        without_queues_.insert(AddPlace(*group, *topic, instance).id);
        continue;
      }
      if (without_queues_.contains(known->id)) continue;
    }
    const uint64_t before = last_id_;
    Subscription& subscription = Ensure(*group, *topic, instance);
    if (subscription.id > before) continue;
    for (Queue* const queue : topic->queues) {  // the shard has heard only now that the topic has more of them
      if (subscription.queues().Find(queue->id.queue) != nullptr) continue;
      if (SubscribedQueue* const made = ContinueAdopted(subscription, *queue, /*own_start=*/0, BasisOf(subscription))) on_restored_(*made);
    }
  }
}

bool Consumers::EnsureQueues(Subscription& subscription) {
  if (!without_queues_.contains(subscription.id)) return true;
  if (!subscription.HasDefinitionsIn(context_.state)) return false;
  without_queues_.erase(subscription.id);
  Begin(subscription, Subscribes::kNow);
  common::CountVisits(2 + 2 * subscription.queues().size());
  return true;
}

bool Consumers::HasPlaceWithoutQueues(std::string_view group) const {
  const auto places = without_queues_.empty() ? groups_.end() : groups_.find(group);
  return places != groups_.end() && std::ranges::any_of(places->second, [this](const auto& each) { return without_queues_.contains(each.second->id); });
}

BroadcastInstances::Instance* Consumers::RestoreInstance(const PlaceId& place, absl::Time seen) {
  const int64_t now_ms = context_.NowMs();
  const absl::Duration ago = context_.env.clock.Now() - seen;
  return instances_.Restore(place.group, place.instance, now_ms - absl::ToInt64Milliseconds(std::max(ago, absl::ZeroDuration())), now_ms);
}

void Consumers::SetHadConsumer(Subscription& place, bool had) {
  if (place.activity.had_consumer() == had || place.queues().empty()) return;
  place.activity.SetHadConsumer(had);
  on_changed_(place.queues().first(), ProgressWrite::kSoon);
}

absl::StatusOr<Subscription*> Consumers::Enter(Group& group, Topic& topic, const ClientRef& client, Subscribes when) {
  const uint64_t instance_id = group.definition.mode == index::ConsumeMode::kBroadcast ? BroadcastInstances::IdOf(client.client_id) : 0;
  if (by_id_.size() >= context_.options.max_subscriptions && Find(group.definition.name, topic.definition.topic_id, instance_id) == nullptr) {
    return errors::TooManyRequests(absl::StrCat("group '", group.definition.name, "' cannot begin to receive from topic '", topic.definition.name, "': the shard keeps the places of ",
                                                by_id_.size(), " pairs of group and topic and has no memory for more; delete groups that nobody uses"));
  }
  if (group.definition.mode != index::ConsumeMode::kBroadcast) {
    Subscription& subscription = Ensure(group, topic);
    if (audits_are_on) subscription.Audit();
    if (client.guest != ClientRef::Guest::kNo) {
      subscription.activity.NoteGuest();
    } else if (when == Subscribes::kBefore || !client.client_id.empty()) {
      NoteUse(subscription);
    }
    if (when == Subscribes::kBefore && !subscription.queues().empty()) {
      subscription.activity.NoteReceive(context_.NowMs());
      KeepStart(subscription);
      subscription.queues().first().writes.Keep();  // a group that has only waited so far counts after a restart, too
      if (client.guest == ClientRef::Guest::kNo) SetHadConsumer(subscription, true);
    }
    return &subscription;
  }
  FULMAR_RETURN_IF_ERROR(NeedsAllChannels(group.definition, topic.definition, "broadcast"));
  // Where a newcomer begins depends on the queues of all other clients, which one step cannot restore.
  if (HasPlaceWithoutQueues(group.definition.name) && Find(group.definition.name, topic.definition.topic_id, instance_id) == nullptr)
    return errors::TooManyRequests(absl::StrCat("the broadcast group '", group.definition.name, "' is getting its progress back; a new client can join in a moment"));
  return broadcast_starts_->Enter(group, topic, client, when);
}

Subscription* Consumers::Find(std::string_view group, uint32_t topic_id, uint64_t instance) {
  auto it = groups_.find(group);
  if (it == groups_.end()) return nullptr;
  auto subscription = it->second.find({instance, topic_id});
  return subscription == it->second.end() ? nullptr : Current(*subscription->second);
}

Subscription* Consumers::Find(uint64_t id) {
  auto it = by_id_.find(id);
  return it == by_id_.end() ? nullptr : Current(*it->second);
}

const Subscription* Consumers::Peek(uint64_t id) const {
  const auto it = by_id_.find(id);
  return it == by_id_.end() || IsOfDeletedTopic(*it->second) ? nullptr : it->second;
}

Subscription* Consumers::After(uint64_t id) {
  for (auto it = by_id_.upper_bound(id); it != by_id_.end(); ++it) {
    if (Current(*it->second) != nullptr) return it->second;
  }
  return nullptr;
}

Subscription* Consumers::NextOfTopic(uint32_t topic_id, uint64_t after_id) {
  common::CountVisits(1);
  const auto it = of_topic_.lower_bound({topic_id, std::max(after_id + 1, FirstIdOfTopic(topic_id))});
  return it == of_topic_.end() || it->first.first != topic_id ? nullptr : Current(*it->second);
}

void Consumers::HurryChanges(uint32_t topic_id, absl::FunctionRef<bool(const Subscription&)> is_urgent) {
  if (!topic_changes_.IsUnderWay(topic_id)) return;
  for (auto it = of_topic_.lower_bound({topic_id, FirstIdOfTopic(topic_id)}); it != of_topic_.end() && it->first.first == topic_id; ++it) {
    common::CountVisits(1);
    if (is_urgent(*it->second)) topic_changes_.ApplyTo(*it->second);
  }
}

Subscription& Consumers::Ensure(Group& group, Topic& topic, BroadcastInstances::Instance* instance, Subscribes when) {
  const uint32_t topic_id = topic.definition.topic_id;
  const uint64_t instance_id = instance == nullptr ? 0 : instance->id;
  if (Subscription* known = Find(group.definition.name, topic_id, instance_id); known != nullptr) {
    if (HasOldOrder(*known)) Reorder(*known);
    return *known;
  }
  Subscription& subscription = AddPlace(group, topic, instance);
  Begin(subscription, when);
  return subscription;
}

Subscription& Consumers::AddPlace(Group& group, Topic& topic, BroadcastInstances::Instance* instance) {
  DropOfDeletedTopics(group.definition.name);
  auto made = std::make_unique<Subscription>(++last_id_, group, topic, instance, topic_changes_, with_waiting_);
  Subscription& subscription = *made;
  groups_[group.definition.name][{subscription.instance_id(), subscription.topic_id}] = std::move(made);
  by_id_[subscription.id] = &subscription;
  of_topic_[{subscription.topic_id, subscription.id}] = &subscription;
  // Progress that waits has its stored filters.
  if (instance == nullptr && FirstWaitingCopy(subscription) == nullptr) orphaned_filters_.GiveTo(group.definition.name, topic.definition.name, subscription.takers);
  on_added_(subscription);
  if (subscription.channels() != nullptr) on_selects_channels_(subscription);
  return subscription;
}

void Consumers::Arrives(const Topic& topic, Since since) {
  const auto [arrival, is_new] = arrivals_.try_emplace(topic.definition.topic_id);
  if (!is_new || since == Since::kOldest) return;
  for (const Queue* const queue : topic.queues) arrival->second.push_back(queue->counters.next);
}

Subscription* Consumers::AddReader(Group& group, Topic& topic, const index::QueueProgress& elsewhere) {
  const uint32_t topic_id = topic.definition.topic_id;
  if (group.deleting || Find(group.definition.name, topic_id, BroadcastInstances::IdOf(elsewhere.instance)) != nullptr) return nullptr;
  if (elsewhere.instance.empty()) return &Ensure(group, topic);
  if (!IsArriving(topic_id)) return nullptr;
  Subscription& place = Ensure(group, topic, RestoreInstance(PlaceOf(elsewhere), elsewhere.seen), Subscribes::kElsewhere);
  broadcast_starts_->BeginReaderElsewhere(place);
  return &place;
}

void Consumers::Follow(const Changes& changes, Receives receives) {
  for (const std::string& group : changes.groups) broadcast_starts_->EnterConnectedClients(group);
  FollowOrders(changes, receives);
  for (const std::string& name : changes.topics) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr || !context_.members_come_until_ms.contains(topic->definition.topic_id)) continue;
    // It has got another shard. No receive may skip a message before its group knows that.
    topic_changes_.Add(topic->definition.topic_id, ProgressWrite::kInBackground, [this](Subscription& subscription) {
      if (subscription.instance == nullptr) ExpectMembers(subscription);
      return nullptr;
    });
  }
  // Adopted progress may find its place.
  if (!changes.topics.empty()) AdoptWaiting("");
  for (const std::string& group : changes.groups) AdoptWaiting(group);
  // All messages of these queues were sent after the groups came, so none of them is skipped.
  for (const index::QueueId queue : changes.first_used) {
    topic_changes_.Add(queue.topic_id, ProgressWrite::kInBackground, [this, number = queue.queue](Subscription& subscription) -> SubscribedQueue* {
      if (SubscribedQueue* const known = subscription.queues().Find(number); known != nullptr) return known->writes.LacksFirstCopy() ? known : nullptr;
      return number < std::ssize(subscription.topic->queues) ? &QueueOf(subscription, number) : nullptr;
    });
  }
}

void Consumers::FollowOrders(const Changes& changes, Receives receives) {
  if (changes.groups.empty() && changes.retyped.empty()) return;
  std::vector<uint64_t> ids = changes.retyped.empty() ? std::vector<uint64_t>() : receives.subscriptions();
  for (const std::string& group : changes.groups) std::ranges::copy(IdsOfGroup(group), std::back_inserter(ids));
  std::vector<uint64_t> outdated;
  for (const uint64_t id : ids) {
    const Subscription* const subscription = Peek(id);
    if (subscription != nullptr && (HasOldOrder(*subscription) || (!subscription->in_use() && !subscription->waiting.empty()))) outdated.push_back(id);
  }
  const auto reorder = [this](Subscription& subscription) { Reorder(subscription); };
  if (!outdated.empty()) {
    receives.end(outdated);
    ForEachInSlices(std::move(outdated), reorder);
  }
  for (const uint32_t topic_id : changes.retyped) {
    if (const Topic* const topic = context_.state.FindTopic(topic_id); topic != nullptr) ForEachOfTopicsInSlices({topic->definition.name}, reorder);
  }
}

std::optional<Basis> Consumers::BasisOf(const Subscription& subscription) const {
  return subscription.instance != nullptr ? std::nullopt : BasisOfNewPlace(context_, *subscription.group, *subscription.topic);
}

void Consumers::Begin(Subscription& subscription, Subscribes when) {
  const BroadcastInstances::Instance* const instance = subscription.instance;
  if (instance == nullptr) ExpectMembers(subscription);
  const std::optional<Basis> basis = BasisOf(subscription);
  // The last leader may have ended before it wrote a broadcast client's place in a queue that had just got its first message.
  std::optional<absl::Time> was_there;
  if (const index::QueueProgress* const first = instance == nullptr ? nullptr : FirstWaitingCopy(subscription)) was_there = first->seen - kQueuesAreAddedWithin;
  const absl::Time start = instance != nullptr ? absl::InfinitePast() : basis ? basis->start : StartTimeOf(context_, *subscription.group, subscription.topic_id);
  const bool latest = instance != nullptr || start != absl::InfinitePast();
  // Without stored progress, the next leader finds a queue's first messages by the start. That fails if this is unknown, or lies ahead of the shard's clock.
  const bool start_is_found_again = start == absl::InfinitePast() || (start > absl::UnixEpoch() && start <= context_.env.clock.Now());
  std::vector<SubscribedQueue*> restored, changed;
  for (Queue* const queue : subscription.topic->queues) {
    const bool is_unused = queue->counters.next == 0;
    int64_t begin = std::max(queue->counters.min, queue->doomed_below);
    if (instance != nullptr && !is_unused) begin = BeginOf(*instance, *queue, when);
    SubscribedQueue* const continued = ContinueAdopted(subscription, *queue, begin, basis);
    if (continued != nullptr) restored.push_back(continued);
    if (continued != nullptr || (is_unused && queue->id.queue > 0 && start_is_found_again)) continue;
    if (latest && instance == nullptr) begin = BeginOf(*subscription.group, *queue);
    if (was_there) {
      common::CountVisits(common::kVisitsPerLookUp);
      begin = std::min(begin, FirstSince(*was_there, *queue));
    }
    SubscribedQueue& made = AddQueue(subscription, *queue, begin, basis);
    if (latest) made.writes.Keep();
    if (was_there) changed.push_back(&made);
  }
  // The rules may look the subscription up, and so they hear of it only when it has all its queues.
  for (SubscribedQueue* const queue : restored) on_restored_(*queue);
  for (SubscribedQueue* const queue : changed) on_changed_(*queue, ProgressWrite::kSoon);
}

SubscribedQueue& Consumers::AddQueue(Subscription& subscription, Queue& queue, int64_t cursor, const std::optional<Basis>& basis, Restored* restored) {
  if (cursor < queue.counters.next) queue.NoteRewind(cursor);
  SubscribedQueue& made = subscription.queues_.Add(
      restored == nullptr ? MakeQueue(subscription, queue, cursor)
                          : std::make_unique<SubscribedQueue>(subscription, queue, cursor, std::move(restored->groups), std::move(restored->progress)));
  made.writes.BeginAfter(first_sequence_);
  made.basis = QueueBasis(basis);
  return made;
}

SubscribedQueue* Consumers::ContinueAdopted(Subscription& subscription, Queue& queue, int64_t own_start, const std::optional<Basis>& basis) {
  if (adopted_.empty()) return nullptr;
  const auto waiting = adopted_.find(subscription.place());
  if (waiting == adopted_.end()) return nullptr;
  Revise(waiting->first, waiting->second);
  const auto taken = waiting->second.copies.extract(queue.id.queue);
  if (waiting->second.copies.empty()) adopted_.erase(waiting);
  if (taken.empty()) return nullptr;
  index::QueueProgress& copy = taken.mapped();
  if (!IsProgressOf(*subscription.group, copy)) {  // the shard has heard of the group after its claim
    first_sequence_ = std::max(first_sequence_, copy.sequence);
    return nullptr;
  }
  Restored* const restored = FindRestored(subscription, queue, copy);
  SubscribedQueue& made = AddQueue(subscription, queue, own_start, BasisOfAdopted(copy, basis), restored);
  if (restored == nullptr) {
    index::CutAt(queue.counters.next, copy);
    Restore(made, copy);
  } else {
    common::Discard(copy.lines, context_.env.reader);
    common::Discard(copy.in_flight, context_.env.reader);
    copy.in_flight = std::move(restored->in_batches);
    RestoreRules(made, copy);
  }
  made.writes.ContinueFrom(copy);
  ReportRemoved(context_, subscription, PassRemovedMessages(made));
  return &made;
}

SubscribedQueue& Consumers::QueueOf(Subscription& subscription, int64_t number) {
  if (SubscribedQueue* const known = subscription.queues().Find(number); known != nullptr) return *known;
  FULMAR_CHECK(number >= 0 && number < std::ssize(subscription.topic->queues), "progress is wanted in a queue that does not exist");
  common::CountVisits(2);
  SubscribedQueue& made = AddQueue(subscription, *subscription.topic->queues[static_cast<size_t>(number)], /*cursor=*/0, BasisOf(subscription));
  if (subscription.queues().first().writes.is_worth_keeping()) made.writes.Keep();  // the group's start is settled
  return made;
}

const SubscribedQueues& Consumers::AllQueuesOf(Subscription& subscription) {
  if (subscription.queues().size() < subscription.topic->queues.size()) {
    for (const Queue* const queue : subscription.topic->queues) QueueOf(subscription, queue->id.queue);
  }
  return subscription.queues();
}

// Clients find their way to a new shard one after the other, and nobody here knows what those want that start again meanwhile.
void Consumers::ExpectMembers(Subscription& subscription) const {
  const index::TopicDefinition& topic = subscription.topic->definition;
  const int64_t now_ms = context_.NowMs();
  const auto added = context_.members_come_until_ms.find(topic.topic_id);
  if (added != context_.members_come_until_ms.end()) subscription.takers.ExpectOthers(Takers::From::kOtherShard, added->second);
  if (!subscription.queues().empty()) return;
  // The copy lacks the filters of members that came after it was made. Any client that has not asked yet may have one.
  const int64_t heard_all_ms = clients_.heard_all_ms();
  const int64_t silent_until_ms = heard_all_ms + absl::ToInt64Milliseconds(context_.options.auto_renew_limit);
  if (now_ms < silent_until_ms && FollowsRestore(context_)) {
    subscription.takers.ExpectOthers(Takers::From::kOtherShard, heard_all_ms + times::kReconnectsMs);
    for (Takers::Taker& taker : subscription.takers.all()) {
      if (taker.unheard) taker.inherited_until_ms = silent_until_ms;
    }
  }
  const bool moved = !topic.closed.empty() && topic.closed.front().shard != context_.options.name;
  const auto* const stored = context_.state.subscriptions().Find({subscription.group_name(), topic.topic_id});
  const bool was_deleted = stored != nullptr && stored->removed;  // with the filters of members that may still be there
  if ((moved || was_deleted) && FirstWaitingCopy(subscription) == nullptr) {
    // The move may be long over, so members that read by offset do not stop for this.
    subscription.takers.ExpectOthers(Takers::From::kEarlierLeader, now_ms + absl::ToInt64Milliseconds(context_.options.filter_memory));
  } else if (heard_all_ms > now_ms && subscription.group->number <= earlier_groups_) {
    subscription.takers.ExpectOthers(Takers::From::kEarlierLeader, heard_all_ms);
  }
}

int64_t Consumers::FirstSince(absl::Time time, const Queue& queue) const {
  return context_.state.index().FindByTime(queue.id, queue.counters, time).value_or(queue.counters.min);
}

int64_t Consumers::BeginOf(const Group& group, const Queue& queue) const {
  if (group.definition.from == index::StartFrom::kLatest) common::CountVisits(common::kVisitsPerLookUp);
  return StartOf(context_, group, queue);
}

// A client of a broadcast group begins when it subscribes.
int64_t Consumers::BeginOf(const BroadcastInstances::Instance& instance, const Queue& queue, Subscribes when) const {
  const int64_t now_ms = context_.NowMs();
  int64_t subscribed_ms = when != Subscribes::kBefore ? now_ms : std::max(instance.came_ms, now_ms - times::kFindsTopicsMs);
  if (now_ms - absl::ToInt64Milliseconds(context_.options.auto_renew_limit) < instance.owed_since_ms) subscribed_ms = std::min(subscribed_ms, instance.owed_since_ms);
  const absl::Time now = context_.env.clock.Now();
  const int64_t own = subscribed_ms >= now_ms ? queue.counters.next : FirstSince(now - absl::Milliseconds(now_ms - subscribed_ms), queue);
  const auto arrival = arrivals_.find(queue.id.topic_id);
  if (arrival == arrivals_.end()) return own;
  // Any client may be one that reads the topic on another shard, unless the topic is new everywhere.
  if (when != Subscribes::kElsewhere && now - context_.state.FindTopic(queue.id.topic_id)->definition.created < kJustCreated) return own;
  const auto number = static_cast<size_t>(queue.id.queue);
  return std::min(own, std::max(queue.counters.min, number < arrival->second.size() ? arrival->second[number] : 0));
}

void Consumers::Restore(SubscribedQueue& queue, const index::QueueProgress& progress) {
  queue.progress.Restore(progress, TimesOfRestore(context_, context_.NowMs()));
  queue.progress.EndChain(Chain::kFlushed);  // The caller may have changed the copy.
  RestoreRules(queue, progress);
}

void Consumers::RestoreRules(SubscribedQueue& queue, const index::QueueProgress& progress) {
  const int64_t now_ms = context_.NowMs();
  queue.progress.ContinueCounts(progress.counts, GapsIn(*queue.subscription.topic));
  if (progress.had_consumer) queue.subscription.activity.SetHadConsumer(true);
  queue.dismissals = Dismissals(progress);
  queue.dismissals.CutAt(queue.queue.counters.next);
  queue.dismissals.ApplyTo(queue.progress);
  queue.fallbacks = Fallbacks(queue.progress.cursor(), progress);
  if (queue.number == 0 && queue.subscription.succession != nullptr) queue.subscription.succession->Restore(progress.standing);
  queue.skipped = SkippedMessages::Decode(progress.skipped);
  queue.skipped.CutAt(queue.queue.counters.next);
  queue.reset_mark = ResetMark::Restore(progress, context_.term, context_.serials);
  const auto remember = [&](const index::MemberWish& wish) -> Takers::Taker* {
    const absl::StatusOr<Filter> filter = Filter::Parse(wish.sql ? FilterKind::kSql : FilterKind::kClassicTag, wish.expression);
    if (!filter.ok()) return nullptr;
    return &queue.subscription.takers.Remember(*filter, wish.max_bytes, now_ms + absl::ToInt64Milliseconds(context_.options.filter_memory),
                                               now_ms + absl::ToInt64Milliseconds(context_.options.auto_renew_limit));
  };
  for (const index::MemberWish& wish : progress.members) remember(wish);
  for (const index::MemberWish& wish : progress.without_session) {
    if (Takers::Taker* const taker = remember(wish)) taker->until_ms = Takers::kUntilRevoked;
  }
  for (const index::InFlight& message : progress.in_flight) RestoreBatch(queue.number, message, queue.subscription.batches);
}

std::unique_ptr<SubscribedQueue> Consumers::MakeQueue(Subscription& subscription, Queue& queue, int64_t cursor) {
  std::unique_ptr<MessageGroups> groups;
  if (subscription.channels() != nullptr) groups = ChannelStoreOf(context_, channel_writes_, subscription, queue);
  else if (subscription.ordered()) groups = MessageGroupsOf(context_.state, queue);
  else if (subscription.turns() != nullptr) groups = FairKeysOf(context_.state, queue);
  return std::make_unique<SubscribedQueue>(subscription, queue, cursor, std::move(groups));
}

std::unique_ptr<SubscribedQueue> Consumers::Renew(std::unique_ptr<SubscribedQueue>& queue, int64_t cursor) {
  if (cursor < queue->progress.cursor()) queue->queue.NoteRewind(cursor);
  std::unique_ptr<SubscribedQueue> anew = MakeQueue(queue->subscription, queue->queue, cursor);
  anew->counted_out_ = queue->counted_out_;
  anew->counted_bytes_ = queue->counted_bytes_;
  anew->basis = queue->basis;
  anew->reset_mark = queue->reset_mark;
  anew->writes = queue->writes.ForNewProgress();
  anew->loan = queue->loan.ForNewProgress();
  return std::exchange(queue, std::move(anew));
}

void Consumers::BeginAgain(Subscription& own, absl::FunctionRef<bool(SubscribedQueue&)> begin) {
  for (const auto& queue : own.queues()) {
    if (begin(*queue)) on_restored_(*queue);
  }
}

void Consumers::Reorder(Subscription& subscription) {
  if (!subscription.HasDefinitionsIn(context_.state) || !HasOldOrder(subscription)) return;
  const bool is_fair = index::IsFair(subscription.group->definition, subscription.topic->definition);
  const bool begins_again = (subscription.ordered_ && !is_fair) || subscription.channels() != nullptr || subscription.ShouldSelectChannels();
  subscription.turns_ = is_fair ? std::make_shared<KeyTurns>() : nullptr;
  subscription.ordered_ = GetsInOrder(*subscription.group, *subscription.topic);
  subscription.channels_ = subscription.ShouldSelectChannels() ? std::make_unique<ChannelReaders>() : nullptr;
  if (subscription.channels() != nullptr) on_selects_channels_(subscription);
  if (begins_again) subscription.batches = {};
  common::CountVisits(2 * subscription.queues().size());
  for (auto& queue : subscription.queues_.all_) {
    if (const ChannelQueue* const channels = queue->progress.channels()) queue->progress.MoveTo(std::min(channels->floor(), channels->cursor()), index::Outcome::kSkipped);
    const std::unique_ptr<SubscribedQueue> old = Renew(queue, queue->progress.cursor());
    queue->fallbacks = old->fallbacks;
    if (subscription.channels() == nullptr) queue->skipped = std::move(old->skipped);
    if (!begins_again) queue->progress.TakeOver(old->progress);
    const std::optional<int64_t> repeats_from = subscription.ordered() ? std::optional(queue->progress.cursor()) : std::nullopt;
    if (begins_again) queue->reset_mark = ResetMark(context_.term, context_.serials, repeats_from);  // what was out is void, also for later leaders
    queue->progress.ContinueCounts(old->progress.counts(), GapsIn(*subscription.topic));
    if (queue->writes.is_worth_keeping()) topic_changes_.TellLater(*queue, ProgressWrite::kInBackground);  // else the next leader would restore what was out in the other order
  }
}

void Consumers::AddOut(Subscription& subscription, int64_t more) {
  if (subscription.out_ == 0) with_out_.insert(subscription.id);
  subscription.out_ += more;
  out_ += more;
  FULMAR_CHECK(subscription.out_ >= 0 && subscription.out_ <= out_, "the messages that are out are miscounted");
  if (subscription.out_ == 0) with_out_.erase(subscription.id);
}

void Consumers::ForEachInSlices(absl::AnyInvocable<void(Subscription&)> visit, absl::AnyInvocable<void() &&> done) {
  auto slice = [this, visit = std::move(visit), done = std::move(done), walk = common::MapWalk<uint64_t>()]() mutable {
    if (!walk.Next(by_id_, [&](uint64_t, Subscription* subscription) { Visit(*subscription, visit); })) return false;
    std::move(done)();
    return true;
  };
  // A place that gets its queues on the way may have to log them under its group's new name.
  if (!without_queues_.empty()) return RunAtPaceOfLog(context_, life_.watch(), common::Work::kGroups, std::move(slice));
  Slices::Run(context_, life_.watch(), common::Work::kGroups, std::move(slice));
}

void Consumers::ForEachInSlices(std::vector<uint64_t> ids, absl::AnyInvocable<void(Subscription&)> visit) {
  Slices::Run(context_, common::Work::kGroups, [this, ids = std::move(ids), visit = std::move(visit), at = size_t{0}]() mutable {
    for (const common::SliceBudget budget; at < ids.size() && !budget.spent(); ++at) {
      common::CountVisits(1);
      if (Subscription* const subscription = Find(ids[at]); subscription != nullptr) Visit(*subscription, visit);
    }
    return at == ids.size();
  });
}

void Consumers::ForEachOfTopicsInSlices(const std::vector<std::string>& topics, absl::AnyInvocable<void(Subscription&)> visit) {
  std::vector<uint32_t> ids;
  for (const std::string& name : topics) {
    if (const Topic* const topic = context_.state.FindTopic(name); topic != nullptr) ids.push_back(topic->definition.topic_id);
  }
  auto slice = [this, ids = std::move(ids), visit = std::move(visit), at = size_t{0}, last_id = uint64_t{0}]() mutable {
    for (const common::SliceBudget budget; at < ids.size() && !budget.spent();) {
      Subscription* const next = NextOfTopic(ids[at], last_id);
      last_id = next == nullptr ? 0 : next->id;
      next == nullptr ? void(++at) : visit(*next);
    }
    return at == ids.size();
  };
  Slices::Run(context_, life_.watch(), common::Work::kGroups, std::move(slice));
}

void Consumers::ForEachOfTopicInSlices(uint32_t topic_id, absl::AnyInvocable<void(const Subscription&)> visit, absl::AnyInvocable<void(const Topic*) &&> done) {
  auto slice = [this, topic_id, visit = std::move(visit), done = std::move(done), last_id = uint64_t{0}]() mutable {
    const common::SliceBudget budget;
    while (const Subscription* const next = NextOfTopic(topic_id, last_id)) {
      if (last_id != 0 && budget.spent()) return false;
      last_id = next->id;
      visit(*next);
    }
    std::move(done)(context_.state.FindTopic(topic_id));
    return true;
  };
  Slices::Run(context_, life_.watch(), common::Work::kGroups, std::move(slice));
}

void Consumers::ForEachOfInstance(const std::string& group, uint64_t instance, absl::FunctionRef<void(Subscription&)> visit) {
  const auto of_group = groups_.find(group);
  if (of_group == groups_.end()) return;
  const OfGroup& all = of_group->second;
  for (auto it = all.lower_bound({instance, 0}); it != all.end() && it->first.first == instance; ++it) {
    common::CountVisits(1);
    if (Current(*it->second) != nullptr) visit(*it->second);
  }
}

std::vector<uint64_t> Consumers::IdsOfGroup(std::string_view group) const {
  std::vector<uint64_t> ids;
  const auto it = groups_.find(group);
  if (it == groups_.end()) return ids;
  for (const auto& [key, subscription] : it->second) {
    if (!IsOfDeletedTopic(*subscription)) ids.push_back(subscription->id);
  }
  common::CountVisits(ids.size());
  return ids;
}

bool Consumers::HasPlace(std::string_view group) const {
  const auto it = groups_.find(group);
  return it != groups_.end() && std::any_of(it->second.begin(), it->second.end(), [this](const auto& each) { return !IsOfDeletedTopic(*each.second); });
}

bool Consumers::IsRead(uint32_t topic_id, absl::FunctionRef<bool(const Subscription&)> counts) const {
  for (auto it = of_topic_.lower_bound({topic_id, FirstIdOfTopic(topic_id)}); it != of_topic_.end() && it->first.first == topic_id; ++it) {
    if (counts(*it->second)) return true;
  }
  return false;
}

int64_t Consumers::BusyOf(const Subscription& of) const {
  int64_t busy = 0;
  const OfGroup& subscriptions = groups_.find(of.group_name())->second;
  const uint64_t instance = of.instance_id();
  for (auto it = subscriptions.lower_bound({instance, 0}); it != subscriptions.end() && it->first.first == instance; ++it) {
    if (IsOfDeletedTopic(*it->second)) continue;
    for (const auto& queue : it->second->queues()) busy += queue->progress.busy();
  }
  return busy;
}

void Consumers::Clear() {
  life_.Renew();
  common::Discard(of_topic_, context_.env.reader);
  common::Discard(by_id_, context_.env.reader);
  common::Discard(groups_, context_.env.reader);
  DiscardWaiting(adopted_);
  for (auto& [topic_id, kept] : kept_) DiscardWaiting(kept);
  without_queues_.clear();
  kept_.clear();
  common::Discard(left_places_, context_.env.reader);
  deleted_topics_.clear();
  with_out_.clear();
  with_waiting_.erase(std::next(with_waiting_.begin()), with_waiting_.end());
  topic_changes_.Clear();
  out_ = waiting_bytes_ = 0;
  entry_pages_.Clear();
  unread_ = {};
  arrivals_.clear();
  instances_.Clear();
  orphaned_filters_.Clear();
}

absl::StatusOr<const index::QueueEntry*> Consumers::Entry(SubscribedQueue& queue, int64_t offset) {
  if (const index::QueueEntry* recent = queue.queue.recent.Find(offset); recent != nullptr) {
    if (queue.read_ahead.empty()) return recent;
    // An ordered or fair group goes back and forth between its front and the messages that wait below it.
    const OrderedQueue* const order = queue.progress.in_lines();
    if (order == nullptr || order->waiting() == 0 || !queue.read_ahead.Reaches(order->cursor())) queue.read_ahead.Free();
    return recent;
  }
  if (queue.subscription.turns() != nullptr) {
    if (const index::QueueEntry* const paged = entry_pages_.Find(context_.state, queue.subscription.id, queue.queue, offset)) return paged;
  }
  absl::StatusOr<const index::QueueEntry*> entry =
      queue.read_ahead.Read(context_.state, queue.queue, offset, queue.subscription.channels() != nullptr ? ReadAhead::Far::kNot : ReadAhead::Far::kAsUsed);
  if (!entry.ok() && !absl::IsNotFound(entry.status())) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kError, "index_entry_unreadable",
                     {{"topic", queue.subscription.topic_name()}, {"queue", queue.queue.id.queue}, {"error", entry.status()}});
  }
  return entry;
}

}  // namespace fulmar::broker
