#include "services/broker/parts/adoption.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "services/broker/base/slices.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kReadGroupAgainAfter = absl::Milliseconds(100);
// Whenever one of them ends, the calls that were passed over are looked at again.
constexpr size_t kMostLargePlaces = 8;

// In the copies of one place, as index::MergeChanges() orders them.
const index::QueueProgress* FindQueue(const std::vector<index::QueueProgress>& merged, int32_t queue) {
  const auto after = std::ranges::upper_bound(merged, queue, {}, &index::QueueProgress::queue);
  return after == merged.begin() || std::prev(after)->queue != queue ? nullptr : &*std::prev(after);
}

// Adds `own` to the `copies` of the same place, so that each counts more than all others of its queue.
void AddAsNewest(std::vector<index::QueueProgress> own, std::vector<index::QueueProgress>& copies) {
  absl::btree_map<int32_t, uint64_t> newest;
  for (const index::QueueProgress& copy : copies) newest[copy.queue] = std::max(newest[copy.queue], copy.sequence);
  for (index::QueueProgress& copy : own) {
    copy.sequence = std::max(copy.sequence, newest[copy.queue]) + 1;
    copies.push_back(std::move(copy));
  }
}

// The highest sequence of any changes, by queue.
using LastChanges = absl::btree_map<int32_t, uint64_t>;

// A leader that died may have left changes that do not count. Their sequences must not be used again, or they could
// seem to follow a new copy.
void SkipSequences(const PlaceId& place, const LastChanges& last_changes, std::vector<index::QueueProgress>& copies) {
  if (last_changes.empty()) return;
  absl::btree_map<int32_t, size_t> newest;
  for (size_t i = 0; i < copies.size(); ++i) {
    if (copies[i].deleted) continue;
    size_t& at = newest.try_emplace(copies[i].queue, i).first->second;
    if (copies[at].sequence < copies[i].sequence) at = i;
  }
  for (const auto& [queue, sequence] : last_changes) {
    const auto at = newest.find(queue);
    if (at == newest.end()) {
      copies.push_back({.group = place.group, .topic_id = place.topic_id, .deleted = true, .sequence = sequence});
      continue;
    }
    copies[at->second].sequence = std::max(copies[at->second].sequence, sequence);
    copies[at->second].replaces_changes = true;
  }
}

// The log's rows are ordered by queue first, so those of other broadcast clients lie between them. A queue is left out
// if `at_service` has the same or a newer copy.
std::vector<ShardState::ProgressId> LoggedRowsOf(const ShardState& state, const PlaceId& place,
                                                 const std::vector<index::QueueProgress>& at_service,
                                                 LastChanges& last_changes) {
  std::vector<ShardState::ProgressId> ids;
  const auto& rows = state.logged_progress();
  const auto first_in = [&](int32_t queue) {
    common::CountVisits(1);
    return rows.lower_bound({place.group, {place.topic_id, queue}, place.instance, 0});
  };
  auto row = first_in(0);
  while (row != rows.end() && row->first.group == place.group && row->first.queue.topic_id == place.topic_id) {
    const int32_t queue = row->first.queue.queue;
    if (row->first.instance != place.instance) {
      row = first_in(queue + (row->first.instance > place.instance ? 1 : 0));
      continue;
    }
    common::CountVisits(1);
    const auto first = row++;
    if (row != rows.end() && row->first.changes != 0)
      row = rows.upper_bound({place.group, {place.topic_id, queue}, place.instance, UINT64_MAX});
    const uint64_t changes = std::prev(row)->first.changes;
    if (changes != 0) last_changes[queue] = std::max(last_changes[queue], changes);
    const index::QueueProgress* const other = FindQueue(at_service, queue);
    if (other != nullptr && !other->deleted && other->sequence >= std::max(first->second.sequence, changes)) continue;
    for (auto wanted = first; wanted != row; ++wanted) ids.push_back(wanted->first);
  }
  return ids;
}

// Whether the log has more changes of the group than one step should read.
bool HasLongChains(const ShardState& state, const std::string& group) {
  constexpr int kMostChanges = 2;
  const auto& rows = state.logged_progress();
  int changes = 0;
  for (auto row = rows.lower_bound({group, {}, "", 0}); row != rows.end() && row->first.group == group; ++row) {
    if (row->first.changes != 0 && ++changes > kMostChanges) return true;
  }
  return false;
}

}  // namespace

void Adoption::Start() {
  ForgetOwnProgress();
  next_reader_ = 0;
}

void Adoption::Stop() {
  phase_.SetServesAdopted(false);
  rules_.hold_backs.SetKnowsAllProgress(false);
  reads_group_ = compares_definition_ = false;
  large_places_.clear();
  first_passed_ = UINT64_MAX;
  groups_read_.clear();
  is_current_.clear();
}

void Adoption::ForgetOwnProgressOf(const std::string& group) {
  own_progress_.erase(own_progress_.lower_bound({group, 0, ""}), own_progress_.lower_bound({group + '\0', 0, ""}));
}

void Adoption::AdoptAll(std::vector<index::QueueProgress> claimed) {
  Begin();
  rules_.progress.UseService();
  next_reader_ = 0;
  Slices::Run(context_, rules_.consumers.life(), common::Work::kGroups,
              [this, term = context_.term, places = ClaimedPlaces(std::move(claimed))]() mutable {
                return !phase_.Claims(term) || AdoptSome(places);
              });
}

void Adoption::Begin() {
  FULMAR_CHECK(phase_.Claims(context_.term), "progress is adopted outside a claim");
  if (!groups_read_.empty()) return;  // it has begun
  context_.claim_mark = context_.serials.mark();
  rules_.clients.ExpectAll(context_.NowMs());
  rules_.members.Start();
  rules_.member_queues.Start();
}

void Adoption::ResumeLargePlace() {
  auto place = std::move(large_places_.front());
  large_places_.pop_front();
  if (!place.second.Resume()) return large_places_.push_back(std::move(place));
  const uint64_t passed = std::exchange(first_passed_, UINT64_MAX);
  if (next_reader_ != UINT64_MAX) next_reader_ = std::min(next_reader_, passed);
}

bool Adoption::AdoptSome(ClaimedPlaces& places) {
  const common::SliceBudget budget;
  if (!places.Sort(context_, own_progress_, budget)) return false;
  // A place that takes several slices spends the budget, so no other one is handed out in this step.
  const auto adopt = [this](const PlaceId& place, std::vector<index::QueueProgress> claimed) {
    common::SlicedWork work = Adopt(place, std::move(claimed));
    if (!work.Resume()) large_places_.emplace_back(place.group, std::move(work));
  };
  const size_t large_before = large_places_.size();
  const auto adopt_group = [&](const std::string& group) {
    return large_before < kMostLargePlaces && places.AdoptGroup(group, adopt, budget) &&
           large_places_.size() == large_before;
  };
  ServeWaitingReaders(adopt_group, budget);
  if (!large_places_.empty()) {
    if (large_places_.size() == large_before) ResumeLargePlace();
    return false;
  }
  // This has a budget of its own, so that busy consumers cannot keep the other groups waiting for ever.
  if (!places.AdoptAll(context_, adopt, common::SliceBudget()) || !large_places_.empty()) return false;
  rules_.consumers.Adopt({});
  rules_.hold_backs.SetKnowsAllProgress(true);
  groups_read_.clear();
  is_current_.clear();
  done_(places.for_readers());
  return true;
}

bool Adoption::ServeWaitingReaders(absl::FunctionRef<bool(const std::string& group)> adopt,
                                   const common::SliceBudget& budget) {
  // Where the log has lost messages, members that read by offset must first be fenced in all queues.
  if (phase_ != Phase::kClaiming || rules_.history.HasShortened() || !context_.MayServe()) return true;
  while (!budget.spent()) {
    const WaitingCalls::Call* const call = calls_.FirstFrom(next_reader_);
    if (call == nullptr) return true;
    common::CountVisits(4);
    const Group* const group = context_.state.FindGroup(call->reader.group);
    const Topic* const topic = context_.state.FindTopic(call->reader.topic);
    // Where a new place begins, and so any new client of a broadcast group, depends on rules that need all progress.
    const bool may_have_place =
        group != nullptr && topic != nullptr && group->definition.mode == index::ConsumeMode::kClustering;
    // A member's own offset is ahead of what it saved. Only the progress of other groups may show that it is lost.
    const bool may_go_on = may_have_place && !(call->reader.by_offset && rules_.history.IsBehindMark());
    const std::string& name = call->reader.group;
    if (may_go_on && std::ranges::any_of(large_places_, [&name](const auto& place) { return place.first == name; })) {
      first_passed_ = std::min(first_passed_, call->id);
      next_reader_ = call->id + 1;
      continue;
    }
    if (may_go_on && !adopt(name)) return false;
    if (may_go_on && !is_current_.contains(name)) {
      CompareDefinition(name);
      return false;
    }
    next_reader_ = call->id + 1;
    if (!may_go_on || !is_current_[name] || rules_.consumers.Find(name, topic->definition.topic_id) == nullptr)
      continue;
    if (!phase_.serves_adopted()) {
      phase_.SetServesAdopted(true);
      FULMAR_LOG(kInfo, "shard_serves_first_group",
                 {{"shard", context_.options.name},
                  {"leads_for_ms", absl::ToInt64Milliseconds(context_.env.clock.Now() - context_.leads_since)}});
    }
    rules_.member_queues.RestoreGroup(name);
    calls_.End(call->id, absl::OkStatus());
  }
  return false;
}

void Adoption::ServeBehindMark() {
  Slices::Run(context_, rules_.consumers.life(), common::Work::kGroups, [this] {
    const auto adopt = [this](const std::string& group) {
      if (!groups_read_.contains(group)) ReadGroup(group);
      return !reads_group_;
    };
    return phase_.lacks_names() || reads_group_ || compares_definition_ || !rules_.history.IsBehindMark() ||
           ServeWaitingReaders(adopt, common::SliceBudget());
  });
}

// The shard follows the definitions only once it serves. A group that was suspended or changed while the shard had no
// leader must wait for that. Without an answer, the shard's own copy counts, as it does later.
void Adoption::CompareDefinition(const std::string& group) {
  using Answer = absl::StatusOr<index::GroupDefinition>;
  if (std::exchange(compares_definition_, true)) return;
  auto compare = [this, life = rules_.consumers.life(), group](const Answer& newest) {
    if (life.is_over()) return;
    compares_definition_ = false;
    if (phase_ != Phase::kClaiming) return;
    const Group* const own = context_.state.FindGroup(group);
    is_current_[group] =
        newest.ok() ? own != nullptr && own->definition.version >= newest->version : !absl::IsNotFound(newest.status());
    ServeBehindMark();
  };
  context_.env.definitions.GetGroup(group, context_.OnShard<Answer>(std::move(compare)));
}

void Adoption::ReadGroup(const std::string& group) {
  using Read = absl::StatusOr<std::vector<index::QueueProgress>>;
  FULMAR_CHECK(!reads_group_, "two groups are read at a time");
  reads_group_ = true;
  auto go_on = [this, life = rules_.consumers.life()] {
    if (life.is_over()) return;
    reads_group_ = false;
    ServeBehindMark();
  };
  auto on_read = [this, life = rules_.consumers.life(), group, go_on](Read progress) {
    if (life.is_over() || phase_ != Phase::kClaiming || !rules_.history.IsBehindMark()) return;
    if (!progress.ok() && !absl::IsOutOfRange(progress.status())) {
      context_.After(kReadGroupAgainAfter, go_on);
      return;
    }
    Begin();
    groups_read_.insert(group);
    if (progress.ok() && !HasLongChains(context_.state, group) && rules_.history.Holds(*progress))
      AdoptGroup(group, *std::move(progress));
    go_on();
  };
  context_.env.progress.ReadGroup(context_.Self(), context_.term, group, context_.OnShard<Read>(std::move(on_read)));
}

void Adoption::AdoptGroup(const std::string& group, std::vector<index::QueueProgress> claimed) {
  rules_.progress.AvoidService();
  for (auto& [place, copies] : ClaimedPlaces::OfGroup(context_.state, group, std::move(claimed)))
    Adopt(place, std::move(copies)).Finish();
}

common::SlicedWork Adoption::Adopt(PlaceId place, std::vector<index::QueueProgress> claimed) {
  if (place.topic_id == 0) co_return;  // it has notes, not progress
  rules_.clients.ExpectAll(context_.NowMs());
  // A service with older data still has the progress of a deleted subscription, which would bring that back.
  const index::SubscriptionDefinition* const stored =
      context_.state.subscriptions().Find({place.group, place.topic_id});
  if (stored != nullptr && stored->removed) claimed.clear();
  LastChanges last_changes;
  for (const index::QueueProgress& copy : claimed) {
    if (copy.changes_since != 0) last_changes[copy.queue] = std::max(last_changes[copy.queue], copy.sequence);
  }
  std::vector<index::QueueProgress> kept = std::move(claimed), logged;
  for (common::SlicedWork merge = index::MergeChangesInSlices(kept); !merge.Resume();) co_yield 0;
  const std::vector<ShardState::ProgressId> rows = LoggedRowsOf(context_.state, place, kept, last_changes);
  for (const ShardState::ProgressId& row : rows) {
    if (auto copy = context_.state.ReadLoggedProgress(row); copy.ok()) logged.push_back(*std::move(copy));
    co_yield common::kVisitsPerLookUp + (logged.empty() ? 0 : index::EntriesOf(logged.back()) / 8);
  }
  for (common::SlicedWork merge = index::MergeChangesInSlices(logged); !merge.Resume();) co_yield 0;
  for (index::QueueProgress& copy : logged) {
    const index::QueueProgress* const other = FindQueue(kept, copy.queue);
    if (other != nullptr && other->deleted) copy.sequence = std::max(copy.sequence, other->sequence + 1);
  }
  absl::btree_map<int32_t, uint64_t> at_service;
  for (const index::QueueProgress& copy : kept) at_service[copy.queue] = copy.sequence;
  std::ranges::move(logged, std::back_inserter(kept));
  auto own = own_progress_.extract(place);
  const bool served_before = !own.empty();
  if (served_before) AddAsNewest(std::move(own.mapped()), kept);
  SkipSequences(place, last_changes, kept);
  if (!groups_read_.contains(place.group) || rules_.consumers.Find(place) == nullptr) {
    for (common::SlicedWork work = rules_.consumers.AdoptInSlices(std::move(kept)); !work.Resume();) co_yield 0;
  }
  Subscription* const subscription = rules_.consumers.Find(place);
  if (subscription == nullptr) co_return;
  for (auto& queue : subscription->queues()) {
    common::CountVisits(1);
    const auto confirmed = at_service.find(queue->queue.id.queue);
    rules_.progress.MarkClaimed(*queue, confirmed == at_service.end() ? 0 : confirmed->second);
    if (served_before && queue->writes.is_worth_keeping())
      rules_.progress.MarkChanged(*queue);  // the log may lack it, too
  }
}

}  // namespace fulmar::broker
