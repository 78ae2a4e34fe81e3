#ifndef FULMAR_OFFSET_RECOVERY_H_
#define FULMAR_OFFSET_RECOVERY_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/common/base/history.h"
#include "services/common/base/ids.h"
#include "services/common/system/clock.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"
#include "services/offset/state/recovery_record.h"

namespace fulmar::offset {

// Owns the rules that follow a loss of data.
//
// 1. A service that has lost data is *recovering*. It takes definitions back from the shards, but changes none until
//    every shard has reported or was given up. So it never builds on a version that a shard has a newer one of.
// 2. A log that has lost acknowledged data is listed until an operator restores it or accepts the loss.
// 3. No log goes back behind a restore or recovery, and no shard of another cluster is taken in, until an
//    operator accepts that loss.
//
//   kSettled ──an unknown shard with data──► kInDoubt ──a sign of loss──► kRecovering
//    ▲  │                                       │                          ▲  │
//    │  └──a restore, a sign of loss, or a shard that was given up─────────┘  │
//    └───────────────nobody is awaited──────────┴─────────────────────────────┘
//
// Only the leader uses this class. It decides from what the shards say, and its callers end with Store().
// Owns:    the recovery record, and what this leader has seen of each shard.
// Borrows: everything given. Threads: the shard executor.
// Invariants: a recovery never steps back, and it lasts exactly while a shard is awaited.
class Recovery {
 public:
  Recovery(const Context& context, Appender& appender)
      : own_name_(context.options.log.shard_name),
        state_(context.state),
        clock_(context.env.clock),
        appender_(appender) {}

  void BeginLeadership(const Epoch& own, LogPosition end_of_log);
  Term term() const { return term_; }
  // A leader has all that earlier ones have answered for, unless it was started with other data.
  bool BeganBelow(LogPosition position) const { return leads_from_ < position; }

  // Whether the histories of the shard and of the service (`own`) belong together, or an operator has accepted that
  // they do not. Every call of a shard must pass this before it has any effect. Errors: Unavailable (the shard has seen
  // `own` replaced), FailedPrecondition (any other mismatch).
  absl::Status CheckHistories(const index::ShardLog& shard, Term term, const History& own);
  // The same for the shard's leader, whose refusal is noted for Overrule().
  absl::Status Admit(const index::ShardLog& shard, Term term, const History& own);
  // Lets a log pass that was refused in the last `lately`. Returns false if there is none.
  bool Overrule(const std::string& log, absl::Duration lately);

  // The claim is accepted, and the state does not have it yet.
  void OnClaim(const index::ShardLog& shard, Term term, const History& own, uint64_t own_leadership);
  // The claimant has written progress, or has renewed its claim.
  void OnCall(const index::ShardLog& shard, Term term);
  // A claimant knows of these shards.
  void OnShardsNamed(const std::vector<std::string>& shards);
  // The shard has given this leader all its definitions.
  void OnReported(const std::string& shard);
  // A shard knows something that this service had stored.
  void OnOwnLoss();

  // Ends the loss of this log, and the wait for it. It may be repeated. Errors: NotFound.
  absl::Status Accept(const std::string& log);
  // Nothing waits for this shard until it is back.
  void GiveUp(const std::string& shard) { record_.given_up.insert(shard); }

  // The shards for which the service waits. It is recovering while there are some.
  std::vector<std::string> Awaited() const;
  // Errors: ResourceExhausted, which callers repeat later, and which no other replica is asked about.
  absl::Status CheckMayChange() const;
  const RecoveryRecord& record() const { return record_; }

  // Both append only what has changed. The shard's next call repeats what fails.
  void Store(index::DoneStatus done = [](const absl::Status&) {});
  void StoreSighting(const std::string& shard);

 private:
  enum class Claimant : uint8_t { kKnown, kNew, kGivenUp, kUnknown };
  struct Refusal {
    uint64_t history = 0;  // of the shard that was refused, or that which has replaced the service's
    bool is_overruled = false;
    absl::Duration heard = {};  // by the steady clock
  };

  bool IsOverruled(const std::string& log, uint64_t history) const;
  void NoteRefusal(const std::string& log, uint64_t history);
  bool IsStranger(const index::ShardLog& shard, const History& own) const;
  bool GoesBack(const index::ShardLog& shard, Term term, const History& own) const;
  bool IsBackFromEmptyStart(const index::ShardLog& shard, Term term, const History& own) const;
  const index::Sighting* LastSeen(const std::string& shard) const;
  Claimant KindOf(const index::ShardLog& shard) const;
  // The phase becomes at least `phase`, unless nobody is awaited.
  void Await(const std::vector<std::string>& shards, RecoveryPhase phase);
  void Enter(RecoveryPhase phase);
  void LookForLoss(const index::ShardLog& shard, Term term);
  void NoteLoss(const std::string& log, Term term, uint64_t lost_log);
  void EndIfNobodyIsAwaited();

  const std::string own_name_;  // of the service's log; no shard can have it
  const OffsetState& state_;
  const common::Clock& clock_;
  Appender& appender_;
  RecoveryRecord record_;
  size_t records_under_way_ = 0;
  // The rest is about this leadership only.
  Term term_;
  LogPosition leads_from_;
  std::set<std::string> reported_;
  std::map<std::string, index::Sighting> last_calls_;  // by shard
  std::map<std::string, Refusal> refusals_;            // by log
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_RECOVERY_H_
