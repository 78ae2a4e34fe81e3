#include "services/offset/shards/claimants.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::offset {

using index::ShardLog;

namespace {

// A broker that has said nothing for so long is gone.
constexpr absl::Duration kSilence = absl::Seconds(30);

std::string Where(const std::string& address) { return address.empty() ? "an unknown address" : address; }

}  // namespace

const Claimants::Present* Claimants::Find(const std::string& shard) const {
  const auto found = present_.find(shard);
  return found == present_.end() ? nullptr : &found->second;
}

void Claimants::Hear(const ShardLog& shard, Term set_back) {
  present_[shard.name] = {
      .log = shard.log, .address = shard.address, .heard = context_.env.clock.Steady(), .set_back = set_back};
}

std::vector<std::string> Claimants::Heard() const {
  std::vector<std::string> shards;
  for (const auto& [shard, present] : present_) shards.push_back(shard);
  return shards;
}

std::string Claimants::RowsOf(const ShardLog& shard) const {
  const std::optional<uint64_t> first = context_.state.FirstLogOf(shard.name);
  return !first || *first == shard.log ? shard.name : NameOfLog(shard.name, shard.log);
}

std::string Claimants::RowsOfPresent(const std::string& shard) const {
  const Present* const present = Find(shard);
  return present == nullptr ? shard : RowsOf(ShardLog(shard, present->log));
}

std::optional<Term> Claimants::NewestClaim(const std::string& rows) const {
  const std::optional<Term> stored = context_.state.ClaimOf(rows);
  const auto pending = pending_.find(rows);
  return pending == pending_.end() ? stored : std::max(stored.value_or(Term()), pending->second.term);
}

bool Claimants::IsSilent(const std::string& shard) const {
  const Present* const present = Find(shard);
  return context_.env.clock.Steady() - (present == nullptr ? leadership_.since() : present->heard) >= kMissedCalls;
}

bool Claimants::IsAlone(const ShardLog& claimant) const {
  const Present* const present = Find(claimant.name);
  const absl::Duration now = context_.env.clock.Steady();
  // A claimant without an address is in this very process, so nobody else was here before.
  if (present == nullptr) return claimant.address.empty() || now - leadership_.since() >= kSilence;
  // Two processes cannot listen at one address, so the claimant has taken the other one's place, with other data.
  return now - present->heard >= kSilence || (!claimant.address.empty() && claimant.address == present->address);
}

absl::Status Claimants::CheckClaim(const ShardLog& claimant, Term term) {
  FULMAR_RETURN_IF_ERROR(recovery_.Admit(claimant, term, context_.log->history()));
  FULMAR_RETURN_IF_ERROR(format_.Check(claimant));
  const Present* const present = Find(claimant.name);
  const bool is_same_log = present != nullptr ? present->log == claimant.log : context_.state.KnowsLog(claimant);
  if (is_same_log || IsAlone(claimant)) return CheckTerm(claimant, term);
  return absl::FailedPreconditionError(
      absl::StrCat("shard '", claimant.name, "' is the name of another log, at ",
                   Where(present == nullptr ? "" : present->address), "; this one, at ", Where(claimant.address),
                   ", needs another name (--broker.shard), or takes over when the other one has been silent for ",
                   absl::FormatDuration(kSilence)));
}

absl::Status Claimants::CheckTerm(const ShardLog& claimant, Term term) const {
  const Term claim = NewestClaim(RowsOf(claimant)).value_or(Term());
  if (claim != Term() && !CanReach(claim, term)) {  // Such a mistake would shut the shard out.
    return absl::FailedPreconditionError(absl::StrCat("shard '", claimant.name, "' is claimed by term ", claim.value,
                                                      "; its log cannot have come to term ", term.value, " since"));
  }
  // A log that was set back, by a snapshot of its volume, has lower terms from then on. One that only lost its lead
  // hears soon of the new leader.
  if (term > claim || IsAlone(claimant)) return absl::OkStatus();
  if (term < claim) return Fenced(claimant, claim, term);
  const Present* const present = Find(claimant.name);
  if (present == nullptr || present->address.empty() || claimant.address.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("shard '", claimant.name, "' is claimed by term ", term.value, " at ", present->address,
                   ", and the same term is claimed at ", claimant.address,
                   ": one of the two is a copy of the other's data, and must be stopped"));
}

absl::Status Claimants::Fenced(const ShardLog& shard, Term claim, Term term) const {
  const Present* const present = Find(shard.name);
  const std::string at = present == nullptr || present->address.empty() ? "" : absl::StrCat(" at ", present->address);
  return absl::FailedPreconditionError(
      absl::StrCat("shard '", shard.name, "' is claimed by term ", claim.value, at, ", this is term ", term.value));
}

absl::Status Claimants::CheckNotFenced(const ShardLog& shard, Term term) const {
  const Term claim = context_.state.ClaimOf(RowsOf(shard)).value_or(term);
  return term < claim ? Fenced(shard, claim, term) : absl::OkStatus();
}

void Claimants::Accept(const ShardLog& claimant, Term term, bool is_drained, index::Done<Term> done) {
  FULMAR_CHECK(term.value >= 1 && appender_.is_open(),
               "term 0 only names the first log, and a claim fences in the order of the log");
  const std::string rows = RowsOf(claimant);
  const Term stored = std::max(term, NewestClaim(rows).value_or(term));
  Hear(claimant, /*set_back=*/term < stored ? term : Term());
  if (!context_.state.FirstLogOf(claimant.name))
    Append({NameOfLog(claimant.name, claimant.log), Term(), true}, [](const absl::Status&) {});
  Append({rows, stored, is_drained || rows != claimant.name},
         [stored, done = std::move(done)](const absl::Status& status) mutable {
           std::move(done)(status.ok() ? absl::StatusOr<Term>(stored) : status);
         });
}

void Claimants::Append(const ClaimRecord& record, index::DoneStatus done) {
  Pending& pending = pending_[record.shard];
  pending = {std::max(pending.term, record.term), pending.records + 1};
  appender_.Append(log::RecordType::kClaim, Encode(record),
                   [this, rows = record.shard, done = std::move(done)](absl::Status status) mutable {
                     if (--pending_.at(rows).records == 0) pending_.erase(rows);
                     std::move(done)(std::move(status));
                   });
}

bool Claimants::HasClaimed(const ShardLog& shard, Term term) const {
  const Present* const present = Find(shard.name);
  if (term.value < 1 || present == nullptr || present->log != shard.log || present->address != shard.address)
    return false;
  const std::string rows = RowsOf(shard);
  return !pending_.contains(rows) && (context_.state.ClaimOf(rows) == term || present->set_back == term);
}

absl::StatusOr<Term> Claimants::AdmitWriter(const ShardLog& shard, Term term) {
  FULMAR_RETURN_IF_ERROR(format_.Check(shard));
  FULMAR_RETURN_IF_ERROR(recovery_.Admit(shard, term, context_.log->history()));
  const Present* const present = Find(shard.name);
  if (present != nullptr && present->log != shard.log) {
    return absl::FailedPreconditionError(absl::StrCat("shard '", shard.name, "' is the name of another log now, at ",
                                                      Where(present->address), "; this one is at ",
                                                      Where(shard.address)));
  }
  const std::optional<Term> claim = NewestClaim(RowsOf(shard));
  const bool set_back = present != nullptr && present->set_back == term;
  if (claim && term < *claim && !set_back) return Fenced(shard, *claim, term);
  if (shard.format_version > context_.state.format_version())
    return absl::AbortedError("the offset service has an older format version than before, and the shard claims again");
  if (!claim || *claim < term) {
    return absl::AbortedError(absl::StrCat(
        "shard '", shard.name, "' is claimed by ", claim ? absl::StrCat("term ", claim->value) : "nobody",
        ", this is term ", term.value, ": the offset service has older data than before, and the shard claims again"));
  }
  Hear(shard, set_back ? term : Term());
  recovery_.OnCall(shard, term);
  return *claim;
}

}  // namespace fulmar::offset
