// The part of OffsetCore that knows which shards are drained. The marks are a definition that every shard keeps and
// shows with its calls. So a service that has lost one gets it back before that shard has reported (recovery.h).
//
// Before format version 4, the log has no record for them. There, a shard's claim says whether it is drained, and the
// counters are at least as new as the drain. A cancellation is then known only to the leader and to the shards.
#include <algorithm>
#include <utility>

#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;

void OffsetCore::LoadDrains() {
  drains_ = state_.drains();
  for (const std::string& shard : state_.Shards()) {
    if (state_.IsDraining(shard))
      drains_.try_emplace(shard, index::DrainMark{true, std::max<uint64_t>(1, state_.counters().version)});
  }
}

bool OffsetCore::IsDraining(const std::string& shard) const {
  const auto mark = drains_.find(shard);
  return mark != drains_.end() && mark->second.drained;
}

void OffsetCore::MarkDrain(const std::string& shard, bool drain, WithStatus done) {
  DefinitionCounters counters{.version = std::max(state_.counters().version, drains_[shard].version)};
  drains_[shard] = {drain, NewVersion(counters)};
  StoreDrains(state_.format_version(), std::move(done));
}

void OffsetCore::TakeDrains(const index::Drains& given, uint32_t format_version) {
  index::TakeNewer(given, drains_);
  const auto is_in_claim = [this](const auto& mark) {
    kShardThread.AssertHeld(env_.shard);
    return state_.IsDraining(mark.first) == mark.second.drained;
  };
  format_version = std::max(format_version, state_.format_version());
  if (format_version >= kFormatWithDrains ? drains_ != state_.drains() : !std::ranges::all_of(drains_, is_in_claim))
    StoreDrains(format_version, [](const absl::Status&) {});  // The next call repeats what fails.
}

void OffsetCore::StoreDrains(uint32_t format_version, WithStatus done) {
  PassGate([this, format_version, done = std::move(done)](absl::Status gate) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!gate.ok()) return std::move(done)(std::move(gate));
    if (format_version >= kFormatWithDrains)
      return Append(log::RecordType::kDrains, index::Encode(drains_), std::move(done));
    DefinitionCounters counters = state_.counters();
    for (const auto& [shard, mark] : drains_) {
      counters.version = std::max(counters.version, mark.version);
      // A drained shard that has not called this log yet gets a claim without a term.
      if (const std::optional<Term> claim = ProjectedClaim(shard); claim || mark.drained)
        AppendClaimRecord({shard, claim.value_or(Term()), mark.drained}, [](const absl::Status&) {});
    }
    Append(log::RecordType::kDefinitionCounters, Encode(counters), std::move(done));
  });
}

void OffsetCore::ExchangeDrains(index::Drains given, index::Done<index::Drains> done) {
  WhenLeading([this, given = std::move(given), done = std::move(done)](const absl::Status& status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(status);
    TakeDrains(given, state_.format_version());
    std::move(done)(drains_);
  });
}

}  // namespace fulmar::offset
