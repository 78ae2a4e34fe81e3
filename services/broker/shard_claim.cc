// How a leader claims the progress of its groups from the offset service.
#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/claimed_places.h"
#include "services/broker/shard_impl.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/index/progress_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kFirstClaimBackoff = absl::Milliseconds(50);
constexpr absl::Duration kMaxClaimBackoff = absl::Seconds(1);

using Sequences = absl::btree_map<ShardState::ProgressId, uint64_t>;

ShardState::ProgressId IdOfCopy(const index::QueueProgress& copy) {
  return {copy.group, {copy.topic_id, copy.queue}, copy.instance, 0};
}

// A service with older data still has the progress of a deleted group or subscription. Its sequence goes on counting,
// or the service would take the next copies for late ones.
void VoidIfOutlived(const ShardState& state, const Group& group, index::QueueProgress& copy) {
  if (copy.generation == 0 || copy.generation >= state.subscriptions().GenerationOf(group.definition, copy.topic_id))
    return;
  copy.deleted = true;
}

// Adds `own` to `copies`, so that each counts more than all others of its queue.
void AddAsNewest(std::vector<index::QueueProgress> own, std::vector<index::QueueProgress>& copies) {
  Sequences newest;
  for (const index::QueueProgress& copy : copies) {
    uint64_t& sequence = newest[IdOfCopy(copy)];
    sequence = std::max(sequence, copy.sequence);
  }
  for (index::QueueProgress& copy : own) {
    copy.sequence = std::max(copy.sequence, newest[IdOfCopy(copy)]) + 1;
    copies.push_back(std::move(copy));
  }
}

// The log's rows are ordered by queue first, so those of other broadcast clients lie between them.
std::vector<index::QueueProgress> LoggedCopiesOf(const ShardState& state, const PlaceId& place) {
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
    common::CountVisits(common::kVisitsPerLookUp);
    absl::StatusOr<index::QueueProgress> copy = state.ReadLoggedProgress(row->first);
    if (copy.ok()) copies.push_back(*std::move(copy));
    ++row;
  }
  return copies;
}

}  // namespace

void ShardImpl::StartClaiming() {
  phase_ = Phase::kClaiming;
  claim_backoff_ = kFirstClaimBackoff;
  claims_again_ = false;
  own_progress_.clear();
  RunWaiting();
  if (context_.state.newest_key() == nullptr) {
    MakeHandleKey();
  } else {
    Claim();
  }
}

void ShardImpl::MakeHandleKey() {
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
  context_.env.progress.Claim(
      context_.Self(), context_.term,
      context_.OnShard<absl::StatusOr<std::vector<index::QueueProgress>>>(
          [this, term = context_.term](absl::StatusOr<std::vector<index::QueueProgress>> progress) {
            if (!Claims(term) || !progress.ok()) return OnClaimed(term, std::move(progress));
            history_.Check(*std::move(progress), [this, term](auto checked) { OnClaimed(term, std::move(checked)); });
          }));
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
    return ClaimLater(term);
  }
  context_.claim_mark = context_.serials.mark();
  auto slice = [this, term, places = ClaimedPlaces(*std::move(progress))]() mutable {
    if (!Claims(term)) return true;
    if (!places.Next(context_, readers_, own_progress_, std::bind_front(&ShardImpl::Adopt, this))) return false;
    consumers_.Adopt({});  // from now on, members have their time to come
    claims_again_ = false;
    readers_.Start(places.for_readers());
    Serve();
    return true;
  };
  Slices::Run(context_, common::Work::kGroups, std::move(slice));
}

void ShardImpl::Adopt(const PlaceId& place, std::vector<index::QueueProgress> claimed) {
  if (place.topic_id == 0) return;  // it has notes, not progress
  const std::string& group = place.group;
  std::erase_if(claimed, [&](const index::QueueProgress& copy) {
    // A service with older data still has the progress of a deleted subscription, which would bring that back.
    const index::SubscriptionDefinition* const stored = context_.state.subscriptions().Find({group, copy.topic_id});
    return index::IsReaderElsewhere(copy) || (stored != nullptr && stored->removed);
  });
  std::vector<index::QueueProgress> kept = index::MergeChanges(std::move(claimed));
  Sequences at_service, outlived;
  Group* const known = context_.state.FindGroup(group);
  for (index::QueueProgress& entry : kept) {
    at_service[IdOfCopy(entry)] = entry.sequence;
    if (known != nullptr) VoidIfOutlived(context_.state, *known, entry);
    if (entry.deleted) outlived[IdOfCopy(entry)] = entry.sequence;
  }
  for (index::QueueProgress& entry : index::MergeChanges(LoggedCopiesOf(context_.state, place))) {
    if (const auto other = outlived.find(IdOfCopy(entry)); other != outlived.end())
      entry.sequence = std::max(entry.sequence, other->second + 1);
    kept.push_back(std::move(entry));
  }
  auto own = own_progress_.extract(place);
  const bool served_before = !own.empty();
  if (served_before) AddAsNewest(std::move(own.mapped()), kept);
  consumers_.Adopt(std::move(kept));
  Subscription* const subscription = consumers_.Find(place);
  if (subscription == nullptr) return;
  for (auto& queue : subscription->queues) {
    common::CountVisits(1);
    const auto stored = at_service.find({group, queue->queue.id, place.instance, 0});
    queue->confirmed = stored == at_service.end() ? 0 : stored->second;
    if (queue->sequence > queue->confirmed) progress_.MarkLacking(*queue);
    if (served_before && queue->kept) progress_.MarkChanged(*queue);  // the log may lack it, too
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
    NoteReceived();
    own_progress_ = progress_.TakeCopies();
    StepDown(phase, why);
    phase == Phase::kFenced ? ClaimLater(context_.term) : Claim();
  });
}

void ShardImpl::OnRefused(const absl::Status& why) {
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
