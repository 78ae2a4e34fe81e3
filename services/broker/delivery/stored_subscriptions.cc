#include "services/broker/delivery/stored_subscriptions.h"

#include <algorithm>

#include "services/broker/base/patience.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/resumed_progress.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr int kSubscriptionsPerStep = 100;
constexpr size_t kMaxReportsUnderWay = 64;  // they share the syncs of the offset service
constexpr absl::Duration kReportPause = absl::Seconds(1), kFetchPatience = absl::Seconds(1);

// A start that a classic member has chosen is in the basis of the place, and so also in its progress.
absl::Time FirstStartOf(const Subscription& place) {
  const index::GroupDefinition& group = place.group->definition;
  const bool may_be_chosen = group.from != index::StartFrom::kLatest && !place.queues().empty();
  const std::optional<Basis> basis = may_be_chosen ? place.queues().first().basis.get() : std::nullopt;
  return basis ? basis->start : index::StartOfSubscription(group);
}

// Replaces what `shard` has entered by the filters in `takers`, and drops what shards have entered that left the topic.
void EnterFilters(const std::string& shard, const index::TopicDefinition& topic, Takers* takers,
                  std::vector<index::SubscribedFilter>& filters) {
  for (index::SubscribedFilter& filter : filters)
    std::erase_if(filter.shards, [&](const std::string& one) { return one == shard || !index::IsHeldBy(topic, one); });
  for (const index::MemberWish& wish : takers == nullptr ? std::vector<index::MemberWish>() : takers->WishesHere()) {
    auto filter = std::find_if(filters.begin(), filters.end(), [&](const auto& one) { return one.wish == wish; });
    if (filter == filters.end()) filter = filters.insert(filter, {.wish = wish});
    if (std::find(filter->shards.begin(), filter->shards.end(), shard) == filter->shards.end())
      filter->shards.insert(std::lower_bound(filter->shards.begin(), filter->shards.end(), shard), shard);
  }
  std::erase_if(filters,
                [](const index::SubscribedFilter& filter) { return filter.shards.empty() && !filter.is_declared; });
}

}  // namespace

void StoredSubscriptions::Start() {
  work_ = std::make_shared<Work>();
  LookAtAll();
  Compare();
}

void StoredSubscriptions::Stop() { work_.reset(); }

void StoredSubscriptions::LookAtAll() {
  Slices::Run(context_, common::Work::kGroups,
              [this, work = std::weak_ptr<Work>(work_), stored = Id(), place = uint64_t{0}]() mutable {
                if (work.expired()) return true;
                const index::SubscriptionTable::Rows& rows = context_.state.subscriptions().rows();
                for (int left = kSubscriptionsPerStep; left > 0; --left) {
                  if (const auto row = rows.upper_bound(stored); row != rows.end()) {
                    Follow(stored = row->first);
                  } else if (const Subscription* const next = consumers_.After(place); next != nullptr) {
                    place = next->id;
                    Report(*next);
                  } else {
                    return true;
                  }
                }
                return false;
              });
}

void StoredSubscriptions::OnChanges(const Changes& changes) {
  if (work_ == nullptr) return;
  for (const Id& id : changes.subscriptions) Follow(id);  // before a client can ask
  const index::SubscriptionTable& table = context_.state.subscriptions();
  for (const std::string& group : changes.groups) {
    for (const Id& id : table.OfGroup(group)) work_->to_follow.insert(id);
  }
  for (const std::string& name : changes.topics) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr) continue;
    FollowAll(table.OfTopic(topic->definition.topic_id));
  }
  Schedule();
}

void StoredSubscriptions::FollowAll(std::vector<Id> ids) {
  auto slice = [this, work = std::weak_ptr<Work>(work_), ids = std::move(ids), at = size_t{0}]() mutable {
    if (work.expired()) return true;
    for (const common::SliceBudget budget; at < ids.size() && !budget.spent(); ++at) {
      common::CountVisits(1);
      work_->to_follow.insert(std::move(ids[at]));
    }
    Schedule();
    return at == ids.size();
  };
  Slices::Run(context_, common::Work::kGroups, std::move(slice));
}

void StoredSubscriptions::OnAdded(Subscription& place) {
  Report(place);
  const Id id{place.group_name(), place.topic->definition.topic_id};
  const index::GroupDefinition& group = place.group->definition;
  const bool may_start_earlier = work_ != nullptr && place.ordered() && place.instance == nullptr &&
                                 group.from == index::StartFrom::kLatest && Find(id).group != nullptr &&
                                 context_.state.subscriptions().FindLive(group, id.topic_id) == nullptr;
  if (!may_start_earlier) return;
  place.start_wait.Begin();
  context_.After(absl::Milliseconds(times::kAwaitsStartMs), WhileServing([this, number = place.id] {
                   if (Subscription* const waiting = consumers_.Find(number)) StopWaiting(*waiting);
                 }));
}

void StoredSubscriptions::OnUsed(const Subscription& place) {
  const Definition* const stored = context_.state.subscriptions().FindLive(place.group->definition, place.topic_id);
  if (stored != nullptr && stored->is_look) Report(place);
}

void StoredSubscriptions::StopWaiting(Subscription& place) {
  if (place.start_wait.End()) reactions_.ready(place);
}

void StoredSubscriptions::Report(const Subscription& place) {
  if (work_ == nullptr) return;
  work_->to_report.insert({place.group_name(), place.topic->definition.topic_id});
  Schedule();
}

void StoredSubscriptions::Schedule() {
  const bool may_report = !work_->paused && work_->under_way.size() < kMaxReportsUnderWay;
  if (work_->to_follow.empty() && (work_->to_report.empty() || !may_report)) return;
  if (!std::exchange(work_->scheduled, true)) context_.Post(WhileServing([this] { Run(); }));
}

void StoredSubscriptions::Run() {
  Work& work = *work_;
  int left = kSubscriptionsPerStep;
  for (; left > 0 && !work.to_follow.empty(); --left) Follow(work.to_follow.extract(work.to_follow.begin()).value());
  for (; left > 0 && !work.to_report.empty() && !work.paused && work.under_way.size() < kMaxReportsUnderWay; --left) {
    const Id id = work.to_report.extract(work.to_report.begin()).value();
    if (work.under_way.contains(id)) continue;  // its answer looks again
    if (std::optional<Definition> wanted = Wanted(id)) Send(*std::move(wanted));
  }
  work.scheduled = false;
  Schedule();
}

// Retries belong to their group anyway.
StoredSubscriptions::Pair StoredSubscriptions::Find(const Id& id) {
  Group* const group = context_.state.FindGroup(id.group);
  Topic* const topic = context_.state.FindTopic(id.topic_id);
  if (group == nullptr || group->deleting || topic == nullptr || topic->deleting || topic->left) return {};
  return topic->definition.name.starts_with(index::kRetryPrefix) ? Pair() : Pair{group, topic};
}

// ---- following

void StoredSubscriptions::Follow(const Id& id) {
  const Pair pair = Find(id);
  if (pair.group == nullptr || pair.group->definition.mode != index::ConsumeMode::kClustering) return;
  const Definition* const stored = context_.state.subscriptions().FindLive(pair.group->definition, id.topic_id);
  Subscription* place = consumers_.Find(id.group, id.topic_id);
  if (stored == nullptr && place != nullptr) Report(*place);  // a new group has taken it over
  if (stored == nullptr) return;
  if (place == nullptr) place = GivePlace(pair, *stored);
  if (place == nullptr) return;
  consumers_.ChooseStart(*place, stored->start);
  KeepToStart(*place, *stored);
  // A shard that was away may have heard of the group's progress elsewhere before it has heard of the subscription.
  if (stored->origin == index::SubscriptionOrigin::kOperator) SkipToStart(*place, stored->start);
  filters_.Follow(*place);
  Report(*place);
}

// The place goes back if the subscription has messages that it has not offered: those from before its own start, and
// those that it has offered only to a subscription that was deleted since.
void StoredSubscriptions::KeepToStart(Subscription& place, const Definition& stored) {
  const uint64_t generation = context_.state.subscriptions().GenerationOf(place.group->definition, stored.topic_id);
  // Progress from format version 1 has no basis. It is older than any deletion that a subscription names.
  const bool follows_deletion =
      stored.earlier_removed != 0 && stored.origin != index::SubscriptionOrigin::kEarlierProgress;
  const Basis unknown{follows_deletion ? 0 : generation, stored.start};
  for (const auto& queue : place.queues()) {
    const auto [offered_since, has_changed] = queue->basis.Follow({generation, stored.start}, unknown);
    if (has_changed && queue->writes.is_worth_keeping()) changes_.ChangedInBackground(*queue);
    if (stored.start >= offered_since) continue;
    const int64_t start = StartOf(context_, stored.start, queue->queue);
    if (start >= std::min(queue->progress.cursor(), StartOf(context_, offered_since, queue->queue))) continue;
    reactions_.go_back(*queue, start);
    reactions_.ready(place);
  }
  StopWaiting(place);
}

void StoredSubscriptions::SkipToStart(Subscription& place, absl::Time start) {
  for (const auto& queue : place.queues()) {
    const index::QueueCounts counts = queue->progress.counts();
    if (counts != index::QueueCounts{.began = counts.began} || queue->progress.flights() > 0) continue;  // it is in use
    const int64_t first = StartOf(context_, start, queue->queue);
    if (first <= queue->progress.cursor()) continue;
    queue->progress.StartAt(first);
    queue->progress.ContinueCounts(std::nullopt, GroupQueue::Gaps::kNone);  // a declared start begins the balance anew
    queue->basis.SkipTo(start);
    changes_.ChangedInBackground(*queue);
  }
}

Subscription* StoredSubscriptions::GivePlace(const Pair& pair, const Definition& stored) {
  const absl::StatusOr<Subscription*> entered = consumers_.Enter(*pair.group, *pair.topic, /*client=*/{});
  if (!entered.ok()) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kError, "subscription_without_place", {{"error", entered.status()}});
    return nullptr;
  }
  ResumeProgress(context_, stored, **entered);
  for (const auto& queue : (*entered)->queues()) changes_.ChangedInBackground(*queue);
  return *entered;
}

// ---- reporting

index::SubscriptionOrigin StoredSubscriptions::OriginOf(const Subscription& place) {
  const auto was_stored = [](const auto& queue) { return queue->writes.ServiceHasAny(); };
  if (std::any_of(place.queues().begin(), place.queues().end(), was_stored))
    return index::SubscriptionOrigin::kEarlierProgress;
  return place.start_choice.is_of_classic_client() ? index::SubscriptionOrigin::kClassicClient
                                                   : index::SubscriptionOrigin::kClient;
}

Subscription* StoredSubscriptions::AnyPlace(const Pair& pair) {
  const index::GroupDefinition& group = pair.group->definition;
  if (group.mode == index::ConsumeMode::kClustering)
    return consumers_.Find(group.name, pair.topic->definition.topic_id);
  const std::vector<uint64_t> ids = consumers_.IdsOfGroup(group.name);
  for (auto id = ids.rbegin(); id != ids.rend(); ++id) {
    Subscription* const place = consumers_.Find(*id);
    if (place->topic == pair.topic && place->in_use()) return place;
  }
  return nullptr;
}

std::optional<StoredSubscriptions::Definition> StoredSubscriptions::Wanted(const Id& id) {
  const bool is_lacking = work_->lacking.erase(id) > 0;
  const Definition* const stored = context_.state.subscriptions().Find(id);
  const Pair pair = Find(id);
  if (pair.group == nullptr) return std::nullopt;
  const index::GroupDefinition& group = pair.group->definition;
  Subscription* const place = AnyPlace(pair);

  Definition wanted;
  if (stored != nullptr && stored->group_created == group.created && (!stored->removed || place == nullptr)) {
    wanted = *stored;
  } else if (place != nullptr && !place->start_choice.is_open()) {
    wanted = {.group = group.name,
              .group_created = group.created,
              .topic = pair.topic->definition.name,
              .topic_id = id.topic_id,
              .version = stored == nullptr ? 0 : stored->version,
              .origin = OriginOf(*place),
              .start = FirstStartOf(*place)};
    wanted.is_look = place->activity.has_had_guest() && wanted.origin == index::SubscriptionOrigin::kClient;
  } else {
    return std::nullopt;
  }
  Takers* const takers = place == nullptr || place->instance != nullptr ? nullptr : &place->takers;
  if (takers != nullptr) filters_.FollowOnce(*place);  // or an earlier leader's filters would go
  EnterFilters(context_.options.name, pair.topic->definition, takers, wanted.filters);
  if (!wanted.filters.empty() || (place != nullptr && place->activity.is_used())) wanted.is_look = false;
  if (is_lacking) work_->lacking.insert(id);
  if (!is_lacking && stored != nullptr && wanted == *stored) return std::nullopt;
  return wanted;
}

void StoredSubscriptions::Send(Definition wanted) {
  const Id id = wanted.id();
  work_->under_way.insert(id);
  auto keep = [this, id](const absl::StatusOr<Definition>& stored) {
    if (!stored.ok()) return OnAnswer(id, stored.status());
    work_->lacking.erase(id);
    definitions_.Copy(*stored, WhileServing([this, id](const absl::Status& copied) { OnAnswer(id, copied); }));
  };
  context_.env.definitions.PutSubscription(std::move(wanted),
                                           context_.OnShard<absl::StatusOr<Definition>>(WhileServing(std::move(keep))));
}

void StoredSubscriptions::OnAnswer(const Id& id, const absl::Status& status) {
  const auto look_again = [this, id] {
    work_->under_way.erase(id);
    work_->to_report.insert(id);
    Schedule();
  };
  if (status.ok()) return look_again();
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "subscription_not_stored",
                   {{"shard", context_.options.name},
                    {"group", id.group},
                    {"error", status},
                    {"effect", "other shards do not know of it yet; this shard tries again"}});
  work_->under_way.erase(id);
  const bool is_of_this_one = absl::IsNotFound(status) || absl::IsInvalidArgument(status);
  if (!is_of_this_one) work_->paused = true;
  context_.After(kReportPause, WhileServing([this, id] {
                   work_->paused = false;
                   work_->to_report.insert(id);
                   Schedule();
                 }));
  Schedule();
}

// ---- asking the offset service

void StoredSubscriptions::Compare() {
  if (work_ != nullptr) ComparePage({});
}

void StoredSubscriptions::ComparePage(const Id& after) {
  auto compare = [this, after](const Page& theirs) {
    if (!theirs.ok()) {
      context_.After(kReportPause, WhileServing([this, after] { ComparePage(after); }));
      return;
    }
    const index::SubscriptionTable::Rows& rows = context_.state.subscriptions().rows();
    auto there = theirs->begin();
    auto row = rows.upper_bound(after);
    for (size_t left = index::SubscriptionPage::kSize; row != rows.end(); ++row) {
      if (!theirs->empty() && theirs->back().id() < row->first) break;
      while (there != theirs->end() && there->id() < row->first) ++there;
      if (there != theirs->end() && there->id() == row->first && there->version >= row->second.definition.version)
        continue;
      work_->lacking.insert(row->first);
      work_->to_report.insert(row->first);
      if (--left > 0) continue;
      Schedule();
      return ComparePage(row->first);
    }
    Schedule();
    if (row != rows.end()) ComparePage(theirs->back().id());
  };
  context_.env.definitions.ListSubscriptions({.after = after},
                                             context_.OnShard<Page>(WhileServing(std::move(compare))));
}

void StoredSubscriptions::Fetch(const std::string& group, absl::AnyInvocable<void() &&> done) {
  if (work_ == nullptr) return std::move(done)();
  FetchPage({group, 0}, AtTheLatestAfter(context_, kFetchPatience, std::move(done)));
}

void StoredSubscriptions::FetchPage(const Id& after, const std::function<void()>& done) {
  auto copy = [this, done](const Page& page) {
    if (!page.ok() || page->empty()) return done();
    const auto left = std::make_shared<size_t>(page->size());
    for (const Definition& subscription : *page) {
      definitions_.Copy(subscription, WhileServing([this, done, left, last = page->back().id()](const absl::Status&) {
                          if (--*left == 0) FetchPage(last, done);
                        }));
    }
  };
  context_.env.definitions.ListSubscriptions({.after = after, .only_its_group = true},
                                             context_.OnShard<Page>(WhileServing(std::move(copy))));
}

}  // namespace fulmar::broker
