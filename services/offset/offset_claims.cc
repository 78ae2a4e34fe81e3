// The part of OffsetCore that says whose progress a shard's is: which log goes by its name, and in which term.
//
// Progress means something only together with the log that it is about. So each log has rows of its own: the first one
// that bears a shard's name those under the name, any other one those under "name@identity". Both are claims in the log
// of this service, in the form that every version reads:
//
//   "shard-0"                    term 7                  the newest term of the log that was there first
//   "shard-0@4be1f03c22a90d17"   term 0                  that is this one
//   "shard-0@c81d0a5533fe6b02"   term 3, takes no topic  another log that had the name for a time, and may have it
//   again
//
// Which of them has the name now is known from what brokers say every few seconds, and by the leader only.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::QueueProgress;
using index::ShardLog;

namespace {

// Who has said nothing for so long is gone. Brokers speak every two seconds.
constexpr absl::Duration kSilence = absl::Seconds(30);

std::string Where(const std::string& address) { return address.empty() ? "an unknown address" : address; }

// Earlier versions say nothing of the log: then the name must do.
bool MayBeSame(uint64_t one, uint64_t other) { return one == 0 || other == 0 || one == other; }

}  // namespace

void OffsetCore::BeginLeadership() {
  holders_.clear();
  LoadDrains();
  leadership_ = std::max<uint64_t>(1, env_.random.Next());
  leads_since_ = env_.clock.Steady();
  changed_ = applied_;
}

std::string OffsetCore::RowsOf(const ShardLog& shard) const {
  if (shard.log == 0) return shard.name;
  const std::optional<uint64_t> first = state_.FirstLogOf(shard.name);
  return !first || *first == shard.log ? shard.name : NameOfLog(shard.name, shard.log);
}

std::string OffsetCore::RowsOfHolder(const std::string& shard) const {
  const auto holder = holders_.find(shard);
  return holder == holders_.end() ? shard : RowsOf(ShardLog(shard, holder->second.log));
}

// Newest term that has claimed these rows, claims on their way included.
std::optional<Term> OffsetCore::ProjectedClaim(const std::string& rows) const {
  std::optional<Term> claim = state_.ClaimOf(rows);
  const auto pending = pending_claims_.find(rows);
  if (pending != pending_claims_.end() && (!claim || *claim < pending->second.term)) claim = pending->second.term;
  return claim;
}

bool OffsetCore::IsSilent(const std::string& shard) const {
  const auto holder = holders_.find(shard);
  return env_.clock.Steady() - (holder == holders_.end() ? leads_since_ : holder->second.heard) >= kMissedCalls;
}

bool OffsetCore::IsGone(const ShardLog& claimant) const {
  const auto holder = holders_.find(claimant.name);
  // Without an address it is in this very process (standalone): nobody else was here before.
  if (holder == holders_.end()) return claimant.address.empty() || env_.clock.Steady() - leads_since_ >= kSilence;
  if (env_.clock.Steady() - holder->second.heard >= kSilence) return true;
  // Two processes cannot listen at one address: the claimant has taken its place, with other data.
  return !claimant.address.empty() && claimant.address == holder->second.address;
}

absl::Status OffsetCore::CheckName(const ShardLog& claimant, Term term) const {
  FULMAR_RETURN_IF_ERROR(CheckFormat(claimant));
  const auto holder = holders_.find(claimant.name);
  const std::string held_at = holder == holders_.end() ? "" : holder->second.address;
  const bool same_log =
      holder != holders_.end() ? MayBeSame(holder->second.log, claimant.log) : state_.KnowsLog(claimant);
  if (!same_log && !IsGone(claimant)) {
    return absl::FailedPreconditionError(
        absl::StrCat("shard '", claimant.name, "' is the name of another log, at ", Where(held_at), "; this one, at ",
                     Where(claimant.address),
                     ", needs another name (--broker.shard), or takes over when the other one has been silent for ",
                     absl::FormatDuration(kSilence)));
  }
  const std::optional<Term> claim = ProjectedClaim(RowsOf(claimant));
  if (claim.value_or(Term()) != Term() && !CanReach(*claim, term)) {  // Such a mistake would shut the shard out.
    return absl::FailedPreconditionError(absl::StrCat("shard '", claimant.name, "' is claimed by term ", claim->value,
                                                      "; its log cannot have come to term ", term.value, " since"));
  }
  if (!claim || term > *claim) return absl::OkStatus();
  if (term == *claim) {
    if (holder == holders_.end() || holder->second.address.empty() || IsGone(claimant)) return absl::OkStatus();
    if (claimant.address.empty()) return absl::OkStatus();
    return absl::FailedPreconditionError(
        absl::StrCat("shard '", claimant.name, "' is claimed by term ", term.value, " at ", held_at,
                     ", and the same term is claimed at ", claimant.address,
                     ": one of the two is a copy of the other's data, and must be stopped"));
  }
  // A log that was set back, by a snapshot of its volume, has lower terms from then on. One that only lost its lead
  // hears soon of the new leader.
  if (claimant.log != 0 && IsGone(claimant)) return absl::OkStatus();
  return Fenced(claimant, *claim, term);
}

absl::Status OffsetCore::Fenced(const ShardLog& shard, Term claim, Term term) const {
  const auto holder = holders_.find(shard.name);
  const std::string at =
      holder == holders_.end() || holder->second.address.empty() ? "" : absl::StrCat(" at ", holder->second.address);
  return absl::FailedPreconditionError(
      absl::StrCat("shard '", shard.name, "' is claimed by term ", claim.value, at, ", this is term ", term.value));
}

void OffsetCore::CheckCaller(ShardLog shard, Term term, index::DoneStatus done) {
  WhenLeading([this, shard = std::move(shard), term, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    status = recovery_.CheckHistories(shard, term, log_->history());
    std::move(done)(status.ok() ? status : absl::UnavailableError(status.message()));
  });
}

void OffsetCore::Claim(ShardLog shard, Term term, index::Done<std::vector<QueueProgress>> done) {
  WhenLeading([this, shard = std::move(shard), term, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (status.ok()) status = index::CheckShardName(shard.name);
    if (status.ok() && term.value < 1) status = absl::InvalidArgumentError(absl::StrCat("term ", term.value));
    if (!status.ok()) return std::move(done)(std::move(status));
    PassGate([this, shard = std::move(shard), term, done = std::move(done)](absl::Status gate) mutable {
      kShardThread.AssertHeld(env_.shard);
      if (!gate.ok()) return std::move(done)(std::move(gate));
      AppendClaim(std::move(shard), term, std::move(done));
    });
  });
}

void OffsetCore::AppendClaim(ShardLog shard, Term term, index::Done<std::vector<QueueProgress>> done) {
  absl::Status refused = recovery_.Admit(shard, term, log_->history());
  if (refused.ok()) refused = CheckName(shard, term);
  if (!refused.ok()) {
    ++counts_.fenced;
    return std::move(done)(std::move(refused));
  }
  TakeFormatOf(shard);
  TakeDrains(shard.drains, shard.format_version);
  recovery_.OnClaim(shard, term, log_->history(), leadership_);
  StoreRecovery(shard.format_version,
                [](const absl::Status&) {});  // in front of the claim, which makes the log a known one
  StoreSighting(shard.name);
  const std::string rows = RowsOf(shard);
  const Term newest = ProjectedClaim(rows).value_or(term);
  holders_[shard.name] = {.log = shard.log,
                          .address = shard.address,
                          .heard = env_.clock.Steady(),
                          .set_back = term < newest ? term : Term()};
  if (shard.log != 0 && !state_.FirstLogOf(shard.name))
    AppendClaimRecord({NameOfLog(shard.name, shard.log), Term(), true}, [](const absl::Status&) {});
  const bool draining = rows == shard.name ? IsDraining(shard.name) : true;
  AppendClaimRecord({rows, std::max(term, newest), draining}, [this, shard, rows, term = std::max(term, newest),
                                                               done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    ++counts_.claims;
    AnswerClaim(std::move(shard), rows, term, std::move(done));
  });
}

// All progress of a shard is too much for one step, so a reader thread gets it. Only this claimant can write meanwhile.
void OffsetCore::AnswerClaim(ShardLog shard, std::string rows, Term term,
                             index::Done<std::vector<QueueProgress>> done) {
  using Claimed = absl::StatusOr<std::vector<QueueProgress>>;
  auto answer = [this, shard = std::move(shard), rows, term, leadership = leadership_,
                 done = std::move(done)](Claimed claimed) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (phase_ != Phase::kLeading || leadership != leadership_)  // its index may have been replaced meanwhile
      return std::move(done)(absl::UnavailableError("this replica stopped leading while it read the progress"));
    const Term claim = state_.ClaimOf(rows).value_or(term);
    if (term < claim) return std::move(done)(Fenced(shard, claim, term));
    if (!claimed.ok() || std::ssize(*claimed) < common::kVisitsPerSlice) return std::move(done)(std::move(claimed));
    env_.reader.Post(
        [claimed = std::move(claimed), done = std::move(done)]() mutable { std::move(done)(std::move(claimed)); });
  };
  env_.reader.Post([&back = env_.shard, copy = state_.CopyOf("t"), rows, answer = std::move(answer)]() mutable {
    const auto state = std::move(copy)();
    back.Post([claimed = state.ok() ? (*state)->ReadClaimed(rows) : Claimed(state.status()),
               answer = std::move(answer)]() mutable { answer(std::move(claimed)); });
  });
}

void OffsetCore::ReadAll(ShardLog shard, Term term, index::Done<std::vector<QueueProgress>> done) {
  WhenLeading([this, shard = std::move(shard), term, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    const absl::StatusOr<Term> claim = CheckWriter(shard, term);
    if (!claim.ok()) return std::move(done)(claim.status());
    std::string rows = RowsOf(shard);
    AnswerClaim(std::move(shard), std::move(rows), *claim, std::move(done));
  });
}

bool OffsetCore::HasClaimed(const ShardLog& shard, Term term) const {
  const auto holder = holders_.find(shard.name);
  if (holder == holders_.end() || holder->second.log != shard.log || holder->second.address != shard.address)
    return false;
  const std::string rows = RowsOf(shard);
  return !pending_claims_.contains(rows) && (state_.ClaimOf(rows) == term || holder->second.set_back == term);
}

// On the shard, because the reader thread is busy with the answer to the claim.
void OffsetCore::ReadGroup(ShardLog shard, Term term, std::string group, index::Done<std::vector<QueueProgress>> done) {
  WhenLeading([this, shard = std::move(shard), term, group = std::move(group),
               done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (status.ok() && (term.value < 1 || !HasClaimed(shard, term)))
      status = absl::AbortedError(absl::StrCat("shard '", shard.name, "' is not claimed by term ", term.value));
    if (!status.ok()) return std::move(done)(std::move(status));
    std::move(done)(state_.ReadClaimedGroup(RowsOf(shard), group));
  });
}

void OffsetCore::AppendClaimRecord(const ClaimRecord& record, WithStatus done) {
  PendingClaim& pending = pending_claims_[record.shard];
  pending.term = std::max(pending.term, record.term);
  ++pending.on_their_way;
  Append(log::RecordType::kClaim, Encode(record),
         [this, shard = record.shard, done = std::move(done)](absl::Status status) mutable {
           kShardThread.AssertHeld(env_.shard);
           const auto own = pending_claims_.find(shard);
           if (--own->second.on_their_way == 0) pending_claims_.erase(own);
           std::move(done)(std::move(status));
         });
}

absl::StatusOr<Term> OffsetCore::CheckWriter(const ShardLog& shard, Term term) {
  FULMAR_RETURN_IF_ERROR(CheckFormat(shard));
  FULMAR_RETURN_IF_ERROR(recovery_.Admit(shard, term, log_->history()));
  const auto holder = holders_.find(shard.name);
  if (holder != holders_.end() && !MayBeSame(holder->second.log, shard.log)) {
    return absl::FailedPreconditionError(absl::StrCat("shard '", shard.name, "' is the name of another log now, at ",
                                                      Where(holder->second.address), "; this one is at ",
                                                      Where(shard.address)));
  }
  const std::optional<Term> claim = ProjectedClaim(RowsOf(shard));
  const bool set_back = holder != holders_.end() && holder->second.set_back == term;
  if (claim && term < *claim && !set_back) return Fenced(shard, *claim, term);
  if (shard.format_version > state_.format_version())
    return absl::AbortedError("the offset service has an older format version than before, and the shard claims again");
  if (!claim || *claim < term) {
    return absl::AbortedError(absl::StrCat(
        "shard '", shard.name, "' is claimed by ", claim ? absl::StrCat("term ", claim->value) : "nobody",
        ", this is term ", term.value, ": the offset service has older data than before, and the shard claims again"));
  }
  ShardHolder& heard = holders_[shard.name];
  heard = {
      .log = shard.log, .address = shard.address, .heard = env_.clock.Steady(), .set_back = set_back ? term : Term()};
  recovery_.OnCall(shard, term);
  return *claim;
}

void OffsetCore::Renew(ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) {
  WhenLeading([this, shard = std::move(shard), term, seen = std::move(seen),
               done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    status = CheckWriter(shard, term).status();
    if (!status.ok() && !absl::IsAborted(status)) return std::move(done)(std::move(status));
    if (seen.leadership != 0 && seen.leadership != leadership_ && recovery_.BeganBelow({seen.position})) {
      // The recovery lasts at least until this shard has reported. Otherwise, what it gives back would count as another
      // loss.
      recovery_.OnShardsNamed({shard.name});
      recovery_.OnOwnLoss();
      status.Update(absl::AbortedError("the offset service has older data than before, and the shard claims again"));
    }
    if (status.ok()) recovery_.OnShardsNamed(seen.shards);
    TakeDrains(shard.drains, state_.format_version());
    // Version 0.2.0 does not say when it is done. It has had two seconds since this leader's last answer.
    const bool is_done = seen.is_reminded || shard.newest_format_version < kFormatWithLastingFilters;
    if (status.ok() && is_done && seen.leadership == leadership_) {
      recovery_.OnReported(shard.name);
      names_.OnLogged(shard.name, seen.deletions);
      SettleDeletions();
    }
    StoreRecovery(shard.format_version, [](const absl::Status&) {});  // The next call repeats what fails.
    if (!status.ok()) return std::move(done)(std::move(status));
    StoreSighting(shard.name);
    // A single server has no directory of members, which would name its cluster.
    if (shard.address.empty() && log_->history().cluster == 0) NameCluster(env_.random.Next());
    index::StoreMark mark{.leadership = leadership_,
                          .position = changed_.value,
                          .shards = ShardsInUse(),
                          .term = recovery_.term(),
                          .history = log_->history(),
                          .drains = drains_};
    for (std::string& awaited : recovery_.Awaited()) {
      if (!ProjectedClaim(awaited).has_value()) mark.shards.push_back(std::move(awaited));
    }
    std::move(done)(std::move(mark));
  });
}

}  // namespace fulmar::offset
