#include "services/offset/recovery.h"

#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/histories.h"

namespace fulmar::offset {
namespace {

// A second restore of one backup can have a lower term than the first.
bool WasRestoredSince(Term earlier, Term now) {
  return now.value >= log::kTermsAhead && std::abs(now.value - earlier.value) >= log::kTermsOfHistory;
}

}  // namespace

void Recovery::BeginLeadership(Term term) {
  term_ = term;
  reported_.clear();
  last_calls_.clear();
  record_ = state_.recovery();
  if (WasRestoredSince(record_.restored_in, term)) {
    record_.restored_in = term;
    record_.knows_why = true;
    record_.losses.erase(own_name_);
    Await(state_.Shards());
  }
  Await(state_.UnknownHolders());
}

void Recovery::OnClaim(const index::ShardLog& shard, Term term) {
  LookForLoss(shard, term);
  OnCall(shard, term);
  const bool is_back = record_.given_up.erase(shard.name) > 0;
  // The first release names no log, and has no report to wait for.
  if (shard.log == 0) return OnReported(shard.name);
  // Version 0.1.0 does not say whether it is empty. So it is taken for new, unless a loss is already known.
  const bool may_be_new =
      shard.is_empty || (shard.newest_format_version < kFormatWithSubscriptions && Awaited().empty());
  if (!is_back && (may_be_new || state_.ClaimOf(shard.name).has_value())) return;
  record_.knows_why = record_.knows_why || is_back;
  reported_.erase(shard.name);
  Await({shard.name});
}

void Recovery::OnCall(const index::ShardLog& shard, Term term) {
  last_calls_[shard.name] = {shard.log, term, shard.applied};
}

void Recovery::OnShardsNamed(const std::vector<std::string>& shards) {
  for (const std::string& shard : shards) {
    if (state_.ClaimOf(shard).has_value() || last_calls_.contains(shard) || record_.given_up.contains(shard)) continue;
    Await({shard});  // This comes first, because a recovery that awaits nobody is over at once.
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
  if (!std::exchange(record_.knows_why, true)) NoteLoss(own_name_, term_, /*lost_log=*/0);
  Await(state_.Shards());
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

void Recovery::Await(const std::vector<std::string>& shards) {
  for (const std::string& shard : shards) {
    if (!reported_.contains(shard) && !record_.given_up.contains(shard)) record_.awaited.insert(shard);
  }
  EndIfNobodyIsAwaited();
}

void Recovery::LookForLoss(const index::ShardLog& shard, Term term) {
  if (shard.log == 0) return;
  if (const auto loss = record_.losses.find(shard.name); loss != record_.losses.end()) {
    if (shard.log == loss->second.lost_log || WasRestoredSince(loss->second.term, term)) record_.losses.erase(loss);
    return;
  }
  if (!state_.HasTopicsOn(shard.name)) return;
  const auto found = last_calls_.find(shard.name);
  if (found == last_calls_.end() || found->second.log == 0) {
    if (!state_.KnowsLog(shard)) NoteLoss(shard.name, term, state_.FirstLogOf(shard.name).value_or(0));
    return;
  }
  const LastCall& last = found->second;
  if (shard.log != last.log) return NoteLoss(shard.name, term, last.log);
  // Within one term, a claim may have been overtaken by a later call. Version 0.2.0 says no position.
  const bool is_shorter = term != last.term && shard.applied != LogPosition() && shard.applied < last.applied;
  if (is_shorter && !WasRestoredSince(last.term, term)) NoteLoss(shard.name, term, /*lost_log=*/0);
}

void Recovery::NoteLoss(const std::string& log, Term term, uint64_t lost_log) {
  const absl::Time now = absl::FromUnixMicros(absl::ToUnixMicros(clock_.Now()));  // as it is stored
  if (record_.losses.try_emplace(log, Loss{now, term, lost_log}).second)
    FULMAR_LOG(kError, "data_lost", {{"log", log}});
}

void Recovery::EndIfNobodyIsAwaited() {
  if (!Awaited().empty()) return;
  record_.awaited.clear();
  record_.knows_why = false;
}

}  // namespace fulmar::offset
