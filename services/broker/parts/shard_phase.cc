#include "services/broker/parts/shard_phase.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

bool ShardPhase::MayEnter(Phase next) const {
  using enum Phase;
  switch (next) {
    case kStarting:
      return false;
    case kFollowing:
      return leads() || phase_ == kDamaged;
    case kMigrating:
      return phase_ != kServing && phase_ < kDamaged;
    case kOutdated:
      return phase_ == kMigrating;
    case kClaiming:
      return phase_ == kMigrating || phase_ == kServing;
    case kServing:
      return phase_ == kClaiming || phase_ == kFenced;
    case kFenced:
      return phase_ == kClaiming || phase_ == kServing || phase_ == kFenced;
    case kDamaged:
    case kStopping:
      return phase_ < next;
    case kStopped:
      return phase_ == kStopping;
  }
  return false;
}

void ShardPhase::Enter(Phase next) {
  FULMAR_CHECK(MayEnter(next), absl::StrCat("phase ", static_cast<int>(next), " of a shard cannot follow phase ",
                                            static_cast<int>(phase_)));
  phase_ = next;
}

void ShardPhase::SetServesAdopted(bool serves) {
  FULMAR_CHECK(!serves || phase_ == Phase::kClaiming, "a shard that does not claim begins to serve single groups");
  serves_adopted_ = serves;
}

absl::Status ShardPhase::WhyNot() const {
  if (is_ending()) return errors::HaNotAvailable("the shard is stopping");
  if (const uint64_t leader = LeaderElsewhere(); leader != 0) {
    return errors::HaNotAvailable(absl::StrCat("replica ", context_.options.log.node_id, " does not lead shard '",
                                               context_.options.name, "', replica ", leader, " does"));
  }
  if (!health_.ok()) return errors::HaNotAvailable(health_.message());
  if (phase_ == Phase::kMigrating || phase_ == Phase::kClaiming) {
    const char* const does = phase_ == Phase::kClaiming ? "is still reading the progress of its groups"
                                                        : "waits for its replicas to store its first record";
    return errors::HaNotAvailable(absl::StrCat("the leader of shard '", context_.options.name, "' ", does));
  }
  return errors::HaNotAvailable(absl::StrCat("shard '", context_.options.name, "' has no leader here yet"));
}

uint64_t ShardPhase::LeaderElsewhere() const {
  if (phase_ != Phase::kStarting && phase_ != Phase::kFollowing) return 0;
  const uint64_t leader = context_.log->Replicas().leader;
  return leader == context_.options.log.node_id ? 0 : leader;
}

}  // namespace fulmar::broker
