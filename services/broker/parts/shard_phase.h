#ifndef FULMAR_BROKER_PARTS_SHARD_PHASE_H_
#define FULMAR_BROKER_PARTS_SHARD_PHASE_H_

#include <cstdint>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

//   kStarting ──► kMigrating ──► kClaiming ◄──► kServing
//   kFollowing ─┘     │              │           ▲    │
//                     ▼              └──► kFenced ◄───┘
//                 kOutdated
//
// A leader becomes kFollowing when it loses the lead, and so does a damaged shard when it gets a new index. Any phase
// can end in kDamaged or kStopping.
enum class Phase : uint8_t {
  kStarting,
  kFollowing,
  kMigrating,  // The replica leads, and Migration writes what its log lacks. For most logs this takes no time.
  kOutdated,   // The replica leads a log of an old format version that it may not migrate.
  kClaiming,   // The leader takes sends while it claims the progress of its groups.
  kServing,
  kFenced,   // A higher term, or another log of this name, has claimed the progress. The leader keeps asking.
  kDamaged,  // The shard serves nothing until its index has been rebuilt.
  kStopping,
  kStopped,
};

// Enters a phase in which the shard does not serve, and fails all work with the given reason.
using StepDown = absl::AnyInvocable<void(Phase, const absl::Status& why)>;

// Says what a shard may do now, and why not more.
// Owns: the phase, the health, and how far a claim has come. Borrows: the context. Threads: the shard's.
// Invariants: the phase changes only as drawn above, and only a leader that claims begins to serve single groups.
class ShardPhase {
 public:
  explicit ShardPhase(const ShardContext& context) : context_(context) {}

  bool operator==(Phase phase) const { return phase_ == phase; }
  void Enter(Phase next);
  bool leads() const { return phase_ >= Phase::kMigrating && phase_ <= Phase::kFenced; }
  bool is_ending() const { return phase_ >= Phase::kStopping; }
  // Whether the claim of that term is still wanted.
  bool Claims(Term term) const {
    return (phase_ == Phase::kClaiming || phase_ == Phase::kFenced) && context_.term == term;
  }

  // Whether any consumer may have been answered in this phase.
  bool ServesGroups() const { return phase_ == Phase::kServing || serves_adopted_; }
  // While the leader claims, it may already serve the groups whose progress it has adopted.
  bool serves_adopted() const { return serves_adopted_; }
  void SetServesAdopted(bool serves);
  // True from NameChanges::MustCatchUp() until the shard has caught up.
  bool lacks_names() const { return lacks_names_; }
  void SetLacksNames(bool lacks) { lacks_names_ = lacks; }

  // The last problem since the shard began to serve.
  const absl::Status& health() const { return health_; }
  void SetHealth(absl::Status health) { health_ = std::move(health); }
  // The error for a call that the shard cannot take now.
  absl::Status WhyNot() const;
  // The other replica that is known to lead, while this one does not; 0: none.
  uint64_t LeaderElsewhere() const;

 private:
  bool MayEnter(Phase next) const;

  const ShardContext& context_;
  Phase phase_ = Phase::kStarting;
  bool serves_adopted_ = false;
  bool lacks_names_ = false;
  absl::Status health_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_SHARD_PHASE_H_
