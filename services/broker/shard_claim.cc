// How a leader claims the progress of its groups from the offset service, and whom it serves meanwhile.
//
//   the claim is on its way, or is checked ─► all progress is adopted, in slices ─► the shard serves
//   receivers that wait: ServeBehindMark()    all consumers that wait: AdoptSome()  everybody
#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/progress/claimed_places.h"
#include "services/broker/shard_impl.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kFirstClaimBackoff = absl::Milliseconds(50);
constexpr absl::Duration kMaxClaimBackoff = absl::Seconds(1);
// A shard with 100,000 groups needs two seconds for its longest step.
constexpr absl::Duration kTimeForStep = absl::Seconds(5);
constexpr absl::Duration kReadGroupAgainAfter = absl::Milliseconds(100);

// In the copies of one place, as index::MergeChanges() orders them.
const index::QueueProgress* FindQueue(const std::vector<index::QueueProgress>& merged, int32_t queue) {
  const auto after = std::ranges::upper_bound(merged, queue, {}, &index::QueueProgress::queue);
  return after == merged.begin() || std::prev(after)->queue != queue ? nullptr : &*std::prev(after);
}

// A service with older data still has the progress of a deleted group or subscription. Its sequence goes on counting,
// or the service would take the next copies for late ones.
void VoidOutlived(ShardContext& context, const PlaceId& place, std::vector<index::QueueProgress>& copies) {
  const Group* const group = context.state.FindStoredGroup(place.group);
  if (group == nullptr) return;
  const uint64_t generation = context.state.subscriptions().GenerationOf(group->definition, place.topic_id);
  for (index::QueueProgress& copy : copies)
    copy.deleted |= (copy.generation != 0 && copy.generation < generation) || !IsProgressOf(context, *group, copy);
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

// The log's rows are ordered by queue first, so those of other broadcast clients lie between them. A queue is left out
// if the log has only a whole copy of it, and `at_service` the same or a newer one.
std::vector<index::QueueProgress> LoggedCopiesOf(const ShardState& state, const PlaceId& place,
                                                 const std::vector<index::QueueProgress>& at_service) {
  std::vector<index::QueueProgress> copies;
  const auto& rows = state.logged_progress();
  const auto first_in = [&](int32_t queue) {
    common::CountVisits(1);
    return rows.lower_bound({place.group, {place.topic_id, queue}, place.instance, 0});
  };
  auto row = first_in(0);
  while (row != rows.end() && row->first.group == place.group && row->first.queue.topic_id == place.topic_id) {
    if (row->first.instance != place.instance) {
      row = first_in(row->first.queue.queue + (row->first.instance > place.instance ? 1 : 0));
      continue;
    }
    const auto& [id, logged] = *row;
    ++row;
    const bool has_changes = id.changes != 0 || (row != rows.end() && row->first.changes != 0);
    const index::QueueProgress* const other = FindQueue(at_service, id.queue.queue);
    common::CountVisits(1);
    if (!has_changes && other != nullptr && !other->deleted && other->sequence >= logged.sequence) continue;
    common::CountVisits(common::kVisitsPerLookUp);
    absl::StatusOr<index::QueueProgress> copy = state.ReadLoggedProgress(id);
    if (copy.ok()) copies.push_back(*std::move(copy));
  }
  return copies;
}

}  // namespace

void ShardImpl::BeginStep(ClaimStep step) {
  context_.After(kTimeForStep, [this, step, term = context_.term, number = ++claim_steps_] {
    if (Claims(term) && number == claim_steps_) OnLateStep(step);
  });
}

// A call to the offset service fails when its own time is over, and an append when the majority is gone. The claim then
// begins again. Only the names come without any call that could fail.
void ShardImpl::OnLateStep(ClaimStep step) {
  static constexpr const char* kWaitsFor[] = {
      "its replicas to store its first record",
      "the offset service to send the progress of its groups",
      "the offset service to name all topics and groups, because this log was restored",
      "its replicas and the offset service to store where its groups go on",
      "its own thread to take up the progress of its groups",
  };
  const char* const awaited = kWaitsFor[static_cast<size_t>(step)];
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "claim_waits", {{"shard", context_.options.name}, {"for", awaited}});
  if (phase_ == Phase::kClaiming && (health_.ok() || absl::IsUnavailable(health_)))
    health_ =
        errors::HaNotAvailable(absl::StrCat("the leader of shard '", context_.options.name, "' waits for ", awaited));
  if (step == ClaimStep::kNames) definitions_.names().RepeatCatchUp();
  BeginStep(step);
}

void ShardImpl::StartClaiming() {
  phase_ = Phase::kClaiming;
  claim_backoff_ = kFirstClaimBackoff;
  claims_again_ = false;
  own_progress_.clear();
  next_reader_ = 0;
  RunWaiting();
  if (context_.state.newest_key() == nullptr) {
    MakeHandleKey();
  } else {
    Claim();
  }
}

void ShardImpl::MakeHandleKey() {
  BeginStep(ClaimStep::kKey);
  HandleKey key;
  key.id = 1;
  context_.env.random.Fill(key.secret.data(), key.secret.size());
  log_->Append(
      log::RecordType::kHandleKey, EncodeHandleKey(key), log::Durability::kSync, log::AppendClass::kInternal,
      [this, term = context_.term](const absl::StatusOr<log::RecordPlace>& place) {
        if (phase_ != Phase::kClaiming || context_.term != term) return;
        if (place.ok()) return Claim();
        FULMAR_LOG(kError, "handle_key_not_logged", {{"shard", context_.options.name}, {"error", place.status()}});
        context_.After(kMaxClaimBackoff, [this, term] {
          if (phase_ == Phase::kClaiming && context_.term == term) MakeHandleKey();
        });
      });
}

void ShardImpl::Claim() {
  BeginStep(ClaimStep::kProgress);
  context_.env.progress.Claim(
      context_.Self(), context_.term,
      context_.OnShard<absl::StatusOr<std::vector<index::QueueProgress>>>(
          [this, term = context_.term](absl::StatusOr<std::vector<index::QueueProgress>> progress) {
            if (!Claims(term) || !progress.ok()) return OnClaimed(term, std::move(progress));
            if (lacks_names_) return CatchUpAndClaim();
            BeginStep(ClaimStep::kCheck);
            history_.Check(*std::move(progress), [this, term](auto checked) { OnClaimed(term, std::move(checked)); });
          }));
}

// The first claim has given an empty service the format version. Its progress may belong to other groups than those
// that have their names here.
void ShardImpl::CatchUpAndClaim() {
  BeginStep(ClaimStep::kNames);
  definitions_.names().CatchUp([this] {
    lacks_names_ = false;
    Claim();
  });
}

void ShardImpl::OnClaimed(Term term, absl::StatusOr<std::vector<index::QueueProgress>> progress) {
  if (!Claims(term)) return;
  if (absl::IsFailedPrecondition(progress.status())) {
    if (phase_ != Phase::kFenced || health_ != progress.status()) StepDown(Phase::kFenced, progress.status());
    return ClaimLater(term);
  }
  if (!progress.ok()) {
    health_ = errors::HaNotAvailable(absl::StrCat("progress cannot be claimed: ", progress.status().message()));
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "progress_not_claimed",
                     {{"shard", context_.options.name}, {"error", progress.status()}});
    if (serves_adopted_) next_reader_ = UINT64_MAX;  // groups must not go on for long without the leader's duties
    return ClaimLater(term);
  }
  BeginStep(ClaimStep::kAdoption);
  BeginAdoption();
  progress_.UseService();
  next_reader_ = 0;
  Slices::Run(context_, consumers_.life(), common::Work::kGroups,
              [this, term, places = ClaimedPlaces(*std::move(progress))]() mutable {
                return !Claims(term) || AdoptSome(places);
              });
}

void ShardImpl::BeginAdoption() {
  if (!groups_read_.empty()) return;  // it has begun
  context_.claim_mark = context_.serials.mark();
  clients_.ExpectAll(context_.NowMs());
  members_.Start();
  member_queues_.Start();
}

bool ShardImpl::AdoptSome(ClaimedPlaces& places) {
  const common::SliceBudget budget;
  if (!places.Sort(context_, own_progress_, budget)) return false;
  const auto adopt = std::bind_front(&ShardImpl::Adopt, this);
  ServeWaitingReaders([&](const std::string& group) { return places.AdoptGroup(group, adopt, budget); }, budget);
  // This has a budget of its own, so that busy consumers cannot keep the other groups waiting for ever.
  if (!places.AdoptAll(context_, adopt, common::SliceBudget())) return false;
  consumers_.Adopt({});
  claims_again_ = false;
  groups_read_.clear();
  is_current_.clear();
  Serve(places.for_readers());
  return true;
}

bool ShardImpl::ServeWaitingReaders(absl::FunctionRef<bool(const std::string& group)> adopt,
                                    const common::SliceBudget& budget) {
  // Where the log has lost messages, members that read by offset must first be fenced in all queues.
  if (phase_ != Phase::kClaiming || history_.HasShortened() || !context_.MayServe()) return true;
  while (!budget.spent()) {
    const auto call = std::ranges::lower_bound(waiting_, next_reader_, {}, &WaitingTask::id);
    if (call == waiting_.end()) return true;
    common::CountVisits(4);
    const Group* const group = context_.state.FindGroup(call->reader.group);
    const Topic* const topic = context_.state.FindTopic(call->reader.topic);
    // Where a new place begins, and so any new client of a broadcast group, depends on rules that need all progress.
    const bool may_have_place =
        group != nullptr && topic != nullptr && group->definition.mode == index::ConsumeMode::kClustering;
    // A member's own offset is ahead of what it saved. Only the progress of other groups may show that it is lost.
    const bool may_go_on = may_have_place && !(call->reader.by_offset && history_.IsBehindMark());
    const std::string& name = call->reader.group;
    if (may_go_on && !adopt(name)) return false;
    if (may_go_on && !is_current_.contains(name)) {
      CompareDefinition(name);
      return false;
    }
    next_reader_ = call->id + 1;
    if (!may_go_on || !is_current_[name] || consumers_.Find(name, topic->definition.topic_id) == nullptr) continue;
    if (!std::exchange(serves_adopted_, true)) {
      FULMAR_LOG(kInfo, "shard_serves_first_group",
                 {{"shard", context_.options.name},
                  {"leads_for_ms", absl::ToInt64Milliseconds(context_.env.clock.Now() - context_.leads_since)}});
    }
    member_queues_.RestoreGroup(name);
    EndWait(call, absl::OkStatus());
  }
  return false;
}

void ShardImpl::ServeBehindMark() {
  Slices::Run(context_, consumers_.life(), common::Work::kGroups, [this] {
    const auto adopt = [this](const std::string& group) {
      if (!groups_read_.contains(group)) ReadGroup(group);
      return !reads_group_;
    };
    return lacks_names_ || reads_group_ || compares_definition_ || !history_.IsBehindMark() ||
           ServeWaitingReaders(adopt, common::SliceBudget());
  });
}

// The shard follows the definitions only once it serves. A group that was suspended or changed while the shard had no
// leader must wait for that. Without an answer, the shard's own copy counts, as it does later.
void ShardImpl::CompareDefinition(const std::string& group) {
  using Answer = absl::StatusOr<index::GroupDefinition>;
  if (std::exchange(compares_definition_, true)) return;
  auto compare = [this, life = consumers_.life(), group](const Answer& newest) {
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

void ShardImpl::ReadGroup(const std::string& group) {
  using Read = absl::StatusOr<std::vector<index::QueueProgress>>;
  reads_group_ = true;
  auto go_on = [this, life = consumers_.life()] {
    if (life.is_over()) return;
    reads_group_ = false;
    ServeBehindMark();
  };
  auto on_read = [this, life = consumers_.life(), group, go_on](Read progress) {
    if (life.is_over() || phase_ != Phase::kClaiming || !history_.IsBehindMark()) return;
    if (absl::IsUnimplemented(progress.status())) return;  // all groups wait for the claim
    if (!progress.ok() && !absl::IsOutOfRange(progress.status())) {
      context_.After(kReadGroupAgainAfter, go_on);
      return;
    }
    BeginAdoption();
    groups_read_.insert(group);
    if (progress.ok() && history_.Holds(*progress)) AdoptGroup(group, *std::move(progress));
    go_on();
  };
  context_.env.progress.ReadGroup(context_.Self(), context_.term, group, context_.OnShard<Read>(std::move(on_read)));
}

void ShardImpl::AdoptGroup(const std::string& group, std::vector<index::QueueProgress> claimed) {
  progress_.AvoidService();
  ClaimedPlaces::ByPlace places;
  for (index::QueueProgress& copy : claimed) places[PlaceOf(copy)].push_back(std::move(copy));
  const auto& logged = context_.state.logged_progress();
  for (auto row = logged.lower_bound({group, {}, "", 0}); row != logged.end() && row->first.group == group; ++row)
    places.try_emplace({group, row->first.queue.topic_id, row->first.instance});
  for (auto& [place, copies] : places) Adopt(place, std::move(copies));
}

void ShardImpl::Adopt(const PlaceId& place, std::vector<index::QueueProgress> claimed) {
  if (place.topic_id == 0) return;  // it has notes, not progress
  clients_.ExpectAll(context_.NowMs());
  // A service with older data still has the progress of a deleted subscription, which would bring that back.
  const index::SubscriptionDefinition* const stored =
      context_.state.subscriptions().Find({place.group, place.topic_id});
  if (stored != nullptr && stored->removed) claimed.clear();
  std::erase_if(claimed, index::IsReaderElsewhere);
  std::vector<index::QueueProgress> kept = index::MergeChanges(std::move(claimed));
  VoidOutlived(context_, place, kept);
  std::vector<index::QueueProgress> logged = index::MergeChanges(LoggedCopiesOf(context_.state, place, kept));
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
  if (!groups_read_.contains(place.group) || consumers_.Find(place) == nullptr) consumers_.Adopt(std::move(kept));
  Subscription* const subscription = consumers_.Find(place);
  if (subscription == nullptr) return;
  for (auto& queue : subscription->queues()) {
    common::CountVisits(1);
    const auto confirmed = at_service.find(queue->queue.id.queue);
    progress_.MarkClaimed(*queue, confirmed == at_service.end() ? 0 : confirmed->second);
    if (served_before && queue->writes.is_worth_keeping()) progress_.MarkChanged(*queue);  // the log may lack it, too
  }
}

// Whoever is refused asks again: the mistake may be corrected, or the other one gone for good.
void ShardImpl::ClaimLater(Term term) {
  context_.After(claim_backoff_, [this, term] {
    if (Claims(term)) Claim();
  });
  claim_backoff_ = std::min(claim_backoff_ * 2, kMaxClaimBackoff);
}

void ShardImpl::PauseUntilClaimed(Phase phase, const absl::Status& why) {
  progress_.CopyAll([this, phase, why] {
    if (phase_ != Phase::kServing) return;
    ++claim_steps_;  // The last step of the former claim is over.
    NoteReceived();
    own_progress_ = progress_.TakeCopies();
    StepDown(phase, why);
    phase == Phase::kFenced ? ClaimLater(context_.term) : Claim();
  });
}

void ShardImpl::OnRefused(const absl::Status& why) {
  next_reader_ = UINT64_MAX;  // no further call is served during this claim
  if (phase_ != Phase::kServing) return;
  if (!absl::IsAborted(why)) return PauseUntilClaimed(Phase::kFenced, why);
  if (std::exchange(claims_again_, true)) return;
  FULMAR_LOG(kWarn, "offset_service_has_older_data",
             {{"shard", context_.options.name},
              {"effect", "the shard claims its progress again, and gives back what the service lacks"}});
  progress_.LogAll(why, [this, why, term = context_.term](const absl::Status& logged) {
    if (phase_ != Phase::kServing || context_.term != term) return;
    if (!logged.ok()) {
      claims_again_ = false;  // the next refusal tries it again
      return;
    }
    // Not inside the flusher, which begins anew.
    context_.Post([this, why, term] {
      if (phase_ != Phase::kServing || context_.term != term) return;
      PauseUntilClaimed(Phase::kClaiming, why);
    });
  });
}

}  // namespace fulmar::broker
