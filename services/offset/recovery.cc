#include "services/offset/recovery.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::offset {
namespace {

using enum RecoveryPhase;

// What a restored shard has stored may be about data that the service has lost long ago.
bool HasSeenLately(const index::ShardLog& shard, Term term) {
  return !IsBeforeRestore(shard.of_store.noted_in, {shard.history, term});
}

bool IsSameLeader(const index::Sighting& last, const index::ShardLog& shard, Term term) {
  return last.log == shard.log && last.term == term && last.leadership == shard.leadership;
}

const index::Sighting* FindSighting(const std::map<std::string, index::Sighting>& all, const std::string& shard) {
  const auto found = all.find(shard);
  return found == all.end() ? nullptr : &found->second;
}

}  // namespace

void Recovery::BeginLeadership(const Epoch& own, LogPosition end_of_log) {
  term_ = own.term;
  leads_from_ = end_of_log;
  reported_.clear();
  last_calls_.clear();
  refusals_.clear();
  record_ = state_.recovery();
  if (IsBeforeRestore(record_.restored_in, own)) {
    record_.restored_in = term_;
    record_.losses.erase(own_name_);
    Await(state_.Shards(), kRecovering);
  }
  Await(state_.UnknownHolders(), kInDoubt);
}

Recovery::Claimant Recovery::KindOf(const index::ShardLog& shard) const {
  if (record_.given_up.contains(shard.name)) return Claimant::kGivenUp;
  if (state_.ClaimOf(shard.name).has_value()) return Claimant::kKnown;
  // Version 0.1.0 does not say whether it is empty. So it is taken for new, unless a loss is already known.
  const bool is_silent_on_it = shard.newest_format_version < kFormatWithSubscriptions;
  return shard.is_empty || (is_silent_on_it && Awaited().empty()) ? Claimant::kNew : Claimant::kUnknown;
}

bool Recovery::IsOverruled(const std::string& log, uint64_t history) {
  Refusal& refusal = refusals_[log];
  if (refusal.history != history) refusal = {history};
  return refusal.is_overruled;
}

absl::Status Recovery::AdmitCaller(const index::ShardLog& shard, Term term, const History& own) {
  if (!shard.of_store.HasReplaced(own) || !HasSeenLately(shard, term) ||
      IsOverruled(own_name_, shard.of_store.history.id))
    return absl::OkStatus();
  reported_.erase(shard.name);
  Await({shard.name}, kInDoubt);
  OnOwnLoss();
  return absl::UnavailableError(
      absl::StrCat("the offset service has its data from before it was restored or recovered. ",
                   "Start the replicas that have gone on since, or give up what they have "
                   "stored with `fulmarctl shard accept-loss ",
                   own_name_, "`"));
}

absl::Status Recovery::AdmitClaimant(const index::ShardLog& shard, const History& own, bool is_in_place) {
  const index::Sighting* const last = LastSeen(shard.name);
  const bool goes_back = last != nullptr && last->HasReplaced(shard.history);
  // A service that is recovering may have an older cluster than its shards.
  const bool is_stranger = !is_in_place && !record_.awaited.contains(shard.name) && !state_.KnowsLog(shard) &&
                           AreOfTwoClusters(shard.history, own);
  if (!goes_back && !is_stranger) refusals_.erase(shard.name);
  if ((!goes_back && !is_stranger) || IsOverruled(shard.name, shard.history.id)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "this log of '", shard.name, "' ",
      goes_back ? "is from before the shard was restored or recovered" : "belongs to another cluster",
      ". Stop it, and start the replicas that had the shard last. To give up their messages and go on with this log, "
      "run `fulmarctl shard accept-loss ",
      shard.name, "`"));
}

void Recovery::OnClaim(const index::ShardLog& shard, Term term, const History& own, uint64_t own_leadership) {
  const bool is_loss_accepted = refusals_.erase(shard.name) > 0;
  if (!is_loss_accepted) LookForLoss(shard, term);
  OnCall(shard, term);
  // The first release names no log, and has no report to wait for.
  if (shard.log == 0) return OnReported(shard.name);
  if (const Claimant claimant = KindOf(shard); claimant == Claimant::kGivenUp || claimant == Claimant::kUnknown) {
    record_.given_up.erase(shard.name);
    reported_.erase(shard.name);
    Await({shard.name}, claimant == Claimant::kGivenUp ? kRecovering : kInDoubt);
  }
  const index::Sighting& seen = shard.of_store;
  if (seen.leadership == own_leadership || !BeganBelow(seen.position) || reported_.contains(shard.name) ||
      WasRestoredSince(seen.epoch(), {own, term_}) || !HasSeenLately(shard, term))
    return;
  Await({shard.name}, kInDoubt);
  OnOwnLoss();
}

void Recovery::OnCall(const index::ShardLog& shard, Term term) {
  const index::Sighting* const stored = LastSeen(shard.name);
  index::Sighting last = stored == nullptr ? index::Sighting{.shard = shard.name} : *stored;
  const LogPosition position = shard.leadership != 0 ? shard.position : shard.applied;
  // Calls overtake each other.
  last.position = IsSameLeader(last, shard, term) ? std::max(position, last.position) : position;
  last.log = shard.log;
  last.leadership = shard.leadership;
  last.See({shard.history, term});
  last_calls_[shard.name] = std::move(last);
}

const index::Sighting* Recovery::SightingOf(const std::string& shard) const { return FindSighting(last_calls_, shard); }

const index::Sighting* Recovery::LastSeen(const std::string& shard) const {
  const index::Sighting* const last = SightingOf(shard);
  return last != nullptr ? last : FindSighting(state_.sightings(), shard);
}

void Recovery::OnShardsNamed(const std::vector<std::string>& shards) {
  for (const std::string& shard : shards) {
    if (state_.ClaimOf(shard).has_value() || last_calls_.contains(shard) || record_.given_up.contains(shard)) continue;
    Await({shard}, kInDoubt);  // This comes first, because a recovery that awaits nobody is over at once.
    OnOwnLoss();
  }
}

void Recovery::OnReported(const std::string& shard) {
  reported_.insert(shard);
  record_.awaited.erase(shard);
  record_.given_up.erase(shard);
  EndIfNobodyIsAwaited();
}

void Recovery::OnOwnLoss() {
  if (record_.phase != kRecovering) NoteLoss(own_name_, term_, /*lost_log=*/0);
  Await(state_.Shards(), kRecovering);
}

absl::Status Recovery::Accept(const std::string& log) {
  if (const auto refusal = refusals_.find(log); refusal != refusals_.end()) refusal->second.is_overruled = true;
  const bool was_lost = record_.losses.erase(log) > 0;
  const bool was_awaited = record_.awaited.erase(log) > 0;
  if (was_awaited) GiveUp(log);
  if (was_lost || was_awaited || IsRefused(log)) FULMAR_LOG(kWarn, "loss_accepted", {{"log", log}});
  EndIfNobodyIsAwaited();
  if (log == own_name_ || state_.ClaimOf(log).has_value() || record_.given_up.contains(log)) return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat("there is no shard '", log, "'; expected '", own_name_,
                                          "' or one of: ", absl::StrJoin(state_.Shards(), ", ")));
}

std::vector<std::string> Recovery::Awaited() const {
  std::vector<std::string> awaited;
  for (const std::string& shard : record_.awaited) {
    if (!state_.IsDraining(shard)) awaited.push_back(shard);  // A drained shard may be gone for good.
  }
  return awaited;
}

absl::Status Recovery::CheckMayChange() const {
  const std::vector<std::string> awaited = Awaited();
  if (awaited.empty()) return absl::OkStatus();
  const std::string advice =
      last_calls_.contains(awaited.front())
          ? "Try again in a few seconds. If it lasts, see `fulmarctl cluster status`"
          : absl::StrCat("Try again when the shard runs. If it is gone for good, run `fulmarctl shard accept-loss ",
                         awaited.front(), "`");
  return errors::TooManyRequests(absl::StrCat(
      "topics and groups cannot be changed while the offset service is recovering: it has lost data, and shard '",
      absl::StrJoin(awaited, "', '"), "' has not reported what it knows. ", advice));
}

void Recovery::Await(const std::vector<std::string>& shards, RecoveryPhase phase) {
  for (const std::string& shard : shards) {
    if (!reported_.contains(shard) && !record_.given_up.contains(shard)) record_.awaited.insert(shard);
  }
  if (phase > record_.phase && !Awaited().empty()) Enter(phase);
  EndIfNobodyIsAwaited();
}

void Recovery::Enter(RecoveryPhase phase) {
  FULMAR_CHECK(phase == kSettled ? record_.phase != kSettled : phase > record_.phase, "a recovery never steps back");
  FULMAR_CHECK((phase == kSettled) == record_.awaited.empty(), "it lasts exactly while a shard is awaited");
  record_.phase = phase;
}

void Recovery::LookForLoss(const index::ShardLog& shard, Term term) {
  if (shard.log == 0) return;
  const index::Sighting* const last = LastSeen(shard.name);
  const Epoch now{shard.history, term};
  if (const auto loss = record_.losses.find(shard.name); loss != record_.losses.end()) {
    const Epoch lossy{last == nullptr ? History() : last->history, loss->second.term};
    if (shard.log == loss->second.lost_log || WasRestoredSince(lossy, now)) record_.losses.erase(loss);
    return;
  }
  if (!state_.HasTopicsOn(shard.name)) return;
  if (last == nullptr || last->log == 0) {
    if (!state_.KnowsLog(shard)) NoteLoss(shard.name, term, state_.FirstLogOf(shard.name).value_or(0));
    return;
  }
  if (shard.log != last->log) return NoteLoss(shard.name, term, last->log);
  // Version 0.3.0 says only how far it has applied, and 0.2.0 says no position.
  const LogPosition position = shard.leadership != 0 && last->leadership != 0 ? shard.position : shard.applied;
  const bool is_shorter = !IsSameLeader(*last, shard, term) && position != LogPosition() && position < last->position;
  if (is_shorter && !WasRestoredSince(last->epoch(), now)) NoteLoss(shard.name, term, /*lost_log=*/0);
}

void Recovery::NoteLoss(const std::string& log, Term term, uint64_t lost_log) {
  const absl::Time now = absl::FromUnixMicros(absl::ToUnixMicros(clock_.Now()));  // as it is stored
  if (record_.losses.try_emplace(log, Loss{now, term, lost_log}).second)
    FULMAR_LOG(kError, "data_lost", {{"log", log}});
}

void Recovery::EndIfNobodyIsAwaited() {
  if (!Awaited().empty()) return;
  record_.awaited.clear();
  if (record_.phase != kSettled) Enter(kSettled);
}

}  // namespace fulmar::offset
