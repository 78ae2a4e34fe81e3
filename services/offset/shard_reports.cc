#include "services/offset/shard_reports.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace fulmar::offset {

void ShardReports::CheckCaller(const index::ShardLog& shard, Term term, index::DoneStatus done) {
  absl::Status status = parts_.format.CheckOldData(shard);
  if (status.ok()) status = parts_.recovery.CheckHistories(shard, term, context_.log->history());
  std::move(done)(status.ok() ? status : absl::UnavailableError(status.message()));
}

void ShardReports::Claim(index::ShardLog shard, Term term, index::Done<StoredProgress::Entries> done) {
  if (const absl::Status named = index::CheckShardName(shard.name); !named.ok()) return std::move(done)(named);
  if (term.value < 1) return std::move(done)(absl::InvalidArgumentError(absl::StrCat("term ", term.value)));
  parts_.appender.WhenOpen(
      [this, shard = std::move(shard), term, done = std::move(done)](const absl::Status& open) mutable {
        if (!open.ok()) return std::move(done)(open);
        AppendClaim(shard, term, std::move(done));
      });
}

// The claim's own record comes last, because it makes the log a known one.
void ShardReports::AppendClaim(const index::ShardLog& shard, Term term, index::Done<StoredProgress::Entries> done) {
  if (const absl::Status allowed = parts_.claimants.CheckClaim(shard, term); !allowed.ok()) {
    ++refused_claims_;
    return std::move(done)(allowed);
  }
  parts_.format.TakeFrom(shard, /*is_first=*/parts_.claimants.has_no_claim());
  parts_.drains.Take(shard.drains);
  parts_.recovery.OnClaim(shard, term, context_.log->history(), parts_.leadership.id());
  parts_.recovery.Store();
  parts_.recovery.StoreSighting(shard.name);
  auto stored = [this, shard, done = std::move(done)](const absl::StatusOr<Term>& claim) mutable {
    if (!claim.ok()) return std::move(done)(claim.status());
    ++claims_;
    parts_.progress.ReadClaimed(shard, *claim, std::move(done));
  };
  parts_.claimants.Accept(shard, term, parts_.drains.IsDrained(shard.name), std::move(stored));
}

void ShardReports::Renew(const index::ShardLog& shard, Term term, const index::StoreMark& seen,
                         index::Done<index::StoreMark> done) {
  Recovery& recovery = parts_.recovery;
  absl::Status status = parts_.claimants.AdmitWriter(shard, term).status();
  if (!status.ok() && !absl::IsAborted(status)) return std::move(done)(status);
  const bool has_seen_this_leader = seen.leadership == parts_.leadership.id();
  if (seen.leadership != 0 && !has_seen_this_leader && recovery.BeganBelow({seen.position})) {
    // The recovery lasts at least until this shard has reported. Otherwise, what it gives back would count as another
    // loss.
    recovery.OnShardsNamed({shard.name});
    recovery.OnOwnLoss();
    status.Update(absl::AbortedError("the offset service has older data than before, and the shard claims again"));
  }
  if (status.ok()) recovery.OnShardsNamed(seen.shards);
  parts_.drains.Take(shard.drains);
  if (status.ok() && seen.is_reminded && has_seen_this_leader) {
    recovery.OnReported(shard.name);
    parts_.names.OnLogged(shard.name, seen.deletions);
    parts_.deletions.Settle();
  }
  recovery.Store();
  if (!status.ok()) return std::move(done)(status);
  recovery.StoreSighting(shard.name);
  // A single server has no directory of members, which would name its cluster.
  if (shard.address.empty() && context_.log->history().cluster == 0)
    context_.log->JoinCluster(context_.env.random.Next());
  std::move(done)(Mark());
}

index::StoreMark ShardReports::Mark() const {
  index::StoreMark mark{.leadership = parts_.leadership.id(),
                        .position = parts_.leadership.shown().value,
                        .shards = parts_.drains.ShardsInUse(),
                        .term = parts_.recovery.term(),
                        .history = context_.log->history(),
                        .drains = parts_.drains.marks()};
  for (std::string& awaited : parts_.recovery.Awaited()) {
    if (!parts_.claimants.NewestClaim(awaited).has_value()) mark.shards.push_back(std::move(awaited));
  }
  return mark;
}

void ShardReports::AcceptLoss(const std::string& log, index::DoneStatus done) {
  Recovery& recovery = parts_.recovery;
  // A shard that is let in will report, so the service must go on waiting for it.
  if (recovery.Overrule(log, Claimants::kMissedCalls) && log != context_.options.log.shard_name)
    return std::move(done)(absl::OkStatus());
  const RecoveryRecord before = recovery.record();
  if (const absl::Status accepted = recovery.Accept(log); !accepted.ok()) return std::move(done)(accepted);
  const bool is_shard = context_.state.ClaimOf(log).has_value();
  if (is_shard && parts_.claimants.IsSilent(log)) recovery.GiveUp(log);
  if (is_shard && !before.given_up.contains(log) && recovery.record() == before) {
    return std::move(done)(absl::FailedPreconditionError(absl::StrCat(
        "nothing was changed: shard '", log,
        "' has no loss to accept, and has answered lately. If it has just stopped for good, try again shortly")));
  }
  parts_.deletions.Settle();
  recovery.Store(std::move(done));
}

}  // namespace fulmar::offset
