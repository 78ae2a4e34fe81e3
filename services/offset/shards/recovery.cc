#include "services/offset/shards/recovery.h"

#include <algorithm>
#include <utility>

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
  return shard.is_empty ? Claimant::kNew : Claimant::kUnknown;
}

bool Recovery::IsOverruled(const std::string& log, uint64_t history) const {
  const auto refusal = refusals_.find(log);
  return refusal != refusals_.end() && refusal->second.history == history && refusal->second.is_overruled;
}

void Recovery::NoteRefusal(const std::string& log, uint64_t history) {
  refusals_[log] = {.history = history, .heard = clock_.Steady()};
}

bool Recovery::Overrule(const std::string& log, absl::Duration lately) {
  const auto refusal = refusals_.find(log);
  if (refusal == refusals_.end() || clock_.Steady() - refusal->second.heard >= lately) return false;
  if (!std::exchange(refusal->second.is_overruled, true)) FULMAR_LOG(kWarn, "refusal_overruled", {{"log", log}});
  return true;
}

// A service that has started empty has a new cluster, which its shards take only when they are back. It has nothing
// that a stranger could harm until the first one is, and that one names the others.
bool Recovery::IsStranger(const index::ShardLog& shard, const History& own) const {
  if (!AreOfTwoClusters(shard.history, own)) return false;
  if (state_.FirstLogOf(shard.name).has_value()) return !state_.KnowsLog(shard);
  const OffsetState::Sizes sizes = state_.GetSizes();
  return sizes.topics + sizes.groups > 0 && !record_.awaited.contains(shard.name) &&
         !record_.given_up.contains(shard.name) && !state_.IsDraining(shard.name);
}

// If both logs were restored twice, neither has seen the first restore of the other. But a log that comes fresh from a
// restore has no sighting from its new history yet.
bool Recovery::GoesBack(const index::ShardLog& shard, Term term, const History& own) const {
  const index::Sighting* const last = LastSeen(shard.name);
  if (last == nullptr) return false;
  const bool is_other = last->log == shard.log && last->history.id != 0 && shard.history.id != 0 &&
                        last->history.id != shard.history.id && !IsParentOf(last->history, shard.history);
  const bool both_have_served =
      shard.of_store.leadership != 0 && HasSeenLately(shard, term) && !IsBeforeRestore(last->noted_in, {own, term_});
  return last->HasReplaced(shard.history) || (is_other && both_have_served);
}

// A known shard has served with a service that had started empty, and this is the own folder again. It gets back what
// has changed meanwhile, which is no further loss.
bool Recovery::IsBackFromEmptyStart(const index::ShardLog& shard, Term term, const History& own) const {
  const Epoch seen = shard.of_store.epoch();
  const bool is_other = seen.history.id != 0 && own.id != 0 && seen.history.id != own.id && !IsRestored(seen);
  return is_other && HasSeenLately(shard, term) && record_.phase == kSettled && state_.KnowsLog(shard) &&
         KindOf(shard) == Claimant::kKnown && !reported_.contains(shard.name);
}

absl::Status Recovery::CheckHistories(const index::ShardLog& shard, Term term, const History& own) {
  if (shard.of_store.HasReplaced(own) && HasSeenLately(shard, term) &&
      !IsOverruled(own_name_, shard.of_store.history.id)) {
    return absl::UnavailableError(
        absl::StrCat("the offset service has its data from before it was restored or recovered. Start the replicas "
                     "that have gone on since, or give up what they have stored with `fulmarctl shard accept-loss ",
                     own_name_, "`"));
  }
  const bool is_stranger = IsStranger(shard, own);
  if ((!is_stranger && !GoesBack(shard, term, own)) || IsOverruled(shard.name, shard.history.id)) {
    if (IsBackFromEmptyStart(shard, term, own)) Await(state_.Shards(), kRecovering);
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "either this log of '", shard.name, "' or the offset service has a data folder ",
      is_stranger ? "of another cluster" : "that a restore or recovery has replaced",
      ". Start it with the right one. To go on with these two and give up what the right one has, run `fulmarctl "
      "shard accept-loss ",
      shard.name, "`"));
}

absl::Status Recovery::Admit(const index::ShardLog& shard, Term term, const History& own) {
  absl::Status status = CheckHistories(shard, term, own);
  if (absl::IsFailedPrecondition(status)) NoteRefusal(shard.name, shard.history.id);
  if (absl::IsUnavailable(status)) {
    NoteRefusal(own_name_, shard.of_store.history.id);
    reported_.erase(shard.name);
    Await({shard.name}, kInDoubt);
    OnOwnLoss();
  }
  return status;
}

void Recovery::OnClaim(const index::ShardLog& shard, Term term, const History& own, uint64_t own_leadership) {
  const bool is_loss_accepted = IsOverruled(shard.name, shard.history.id);
  refusals_.erase(shard.name);
  if (!is_loss_accepted) LookForLoss(shard, term);
  OnCall(shard, term);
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
  // Calls overtake each other.
  last.position = IsSameLeader(last, shard, term) ? std::max(shard.position, last.position) : shard.position;
  last.log = shard.log;
  last.leadership = shard.leadership;
  last.noted_in = term_;
  last.See({shard.history, term});
  last_calls_[shard.name] = std::move(last);
}

const index::Sighting* Recovery::LastSeen(const std::string& shard) const {
  const index::Sighting* const last = FindSighting(last_calls_, shard);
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
  const bool was_lost = record_.losses.erase(log) > 0;
  const bool was_awaited = record_.awaited.erase(log) > 0;
  if (was_awaited) GiveUp(log);
  if (was_lost || was_awaited) FULMAR_LOG(kWarn, "loss_accepted", {{"log", log}});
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

void Recovery::Store(index::DoneStatus done) {
  if (records_under_way_ == 0 && record_ == state_.recovery()) return std::move(done)(absl::OkStatus());
  ++records_under_way_;
  auto finish = [this, done = std::move(done)](absl::Status status) mutable {
    --records_under_way_;
    std::move(done)(std::move(status));
  };
  appender_.WhenOpen([this, finish = std::move(finish)](absl::Status open) mutable {
    if (!open.ok()) return finish(std::move(open));
    appender_.Append(log::RecordType::kRecovery, Encode(record_), std::move(finish));
  });
}

void Recovery::StoreSighting(const std::string& shard) {
  const index::Sighting* const stored = FindSighting(state_.sightings(), shard);
  if (stored != nullptr && *stored == last_calls_.at(shard)) return;
  appender_.WhenOpen([this, shard](const absl::Status& open) {
    if (open.ok()) appender_.Append(log::RecordType::kSighting, index::Encode(*LastSeen(shard)));
  });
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
  const index::Sighting* const last = LastSeen(shard.name);
  const Epoch now{shard.history, term};
  if (const auto loss = record_.losses.find(shard.name); loss != record_.losses.end()) {
    const Epoch lossy{last == nullptr ? History() : last->history, loss->second.term};
    if (shard.log == loss->second.lost_log || WasRestoredSince(lossy, now)) record_.losses.erase(loss);
    return;
  }
  if (!state_.HasTopicsOn(shard.name)) return;
  if (last == nullptr) {
    if (!state_.KnowsLog(shard)) NoteLoss(shard.name, term, state_.FirstLogOf(shard.name).value_or(0));
    return;
  }
  if (shard.log != last->log) return NoteLoss(shard.name, term, last->log);
  const bool is_shorter = !IsSameLeader(*last, shard, term) && shard.position < last->position;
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
