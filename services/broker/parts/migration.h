#ifndef FULMAR_BROKER_PARTS_MIGRATION_H_
#define FULMAR_BROKER_PARTS_MIGRATION_H_

#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/lifetime.h"
#include "services/broker/base/name_changes.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/shard_phase.h"

namespace fulmar::broker {

// Brings the log of a new leader to a format version that this program runs, before that leader writes anything else.
// It appends, each only if the log lacks it:
//
//   1. what NameChanges must know of an old log,
//   2. the record of kOldestRunningFormat, with which a new log begins, too,
//   3. a record with the drains that older versions kept in notes or beside the log (ShardOptions::earlier_drains).
//
// Owns: the step that is under way. Borrows: everything given. Threads: the shard's.
// Crash: every step follows from what the log has applied, so the next leader goes on where this one ended.
// Invariant: steps run only in Phase::kMigrating.
class Migration {
 public:
  struct Reactions {
    absl::AnyInvocable<void()> done;
    StepDown step_down;  // to kOutdated, if log::CheckMayRun() refuses
  };
  Migration(ShardContext& context, ShardPhase& phase, NameChanges& names, Reactions reactions)
      : context_(context), phase_(phase), names_(names), reactions_(std::move(reactions)) {}

  // Calls `done` before it returns if the log lacks nothing. While the log refuses a record, the health says why, and
  // the step is repeated.
  void Start();
  void Stop() { life_.Renew(); }

 private:
  void TakeNextStep();
  void RaiseFormat();
  void Append(log::RecordType type, std::string body);
  void RetryLater(const absl::Status& why);

  ShardContext& context_;
  ShardPhase& phase_;
  NameChanges& names_;
  Reactions reactions_;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_MIGRATION_H_
