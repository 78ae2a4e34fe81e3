#ifndef FULMAR_OFFSET_OFFSET_PARTS_H_
#define FULMAR_OFFSET_OFFSET_PARTS_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "services/offset/core/appender.h"
#include "services/offset/core/cluster_format.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/definitions/definition_watches.h"
#include "services/offset/definitions/deletions.h"
#include "services/offset/definitions/groups.h"
#include "services/offset/definitions/names.h"
#include "services/offset/definitions/reminders.h"
#include "services/offset/definitions/rounds.h"
#include "services/offset/definitions/subscriptions.h"
#include "services/offset/definitions/topics.h"
#include "services/offset/ledger.h"
#include "services/offset/shard_reports.h"
#include "services/offset/shards/claimants.h"
#include "services/offset/shards/drain_keeper.h"
#include "services/offset/shards/placement.h"
#include "services/offset/shards/recovery.h"
#include "services/offset/stored_progress.h"

namespace fulmar::offset {

// The parts of OffsetCore, and the state machine that tells them what the log does. A part borrows only parts that
// stand above it here, and hears of those below through a callback.
//
// Owns:    the log, the state and all parts. Borrows: the environment.
// Threads: the shard executor, except for Open() and shown_format().
class OffsetParts final : private log::StateMachine {
 public:
  OffsetParts(OffsetCoreOptions options, OffsetEnv env) : context{std::move(options), env} {}
  // As OffsetCore::Open().
  absl::Status Open();
  // As OffsetCore::format_version().
  uint32_t shown_format() const { return shown_format_; }

  Context context;
  Leadership leadership{context, [this] { OnRefusing(); }};
  Appender appender{context, leadership, [this] { rounds.Run(); }};
  ClusterFormat format{context, leadership, appender};
  Ledger ledger{context, appender, leadership};
  Recovery recovery{context, appender};
  Claimants claimants{context, leadership, appender, format, recovery};
  DrainKeeper drains{context, appender};
  Placement placement{context, claimants, drains};
  DefinitionWatches watches{context, leadership};
  Rounds rounds{context, leadership, appender, recovery, [this] { deletions.Settle(); }};
  Names names{context, recovery, claimants, placement};
  Deletions deletions{context, rounds, names};
  Topics topics{context, recovery, claimants, drains, placement, rounds, names};
  Groups groups{context, rounds, names};
  Subscriptions subscriptions{context, claimants, rounds};
  Reminders reminders{context, leadership, recovery, rounds, names};
  StoredProgress progress{context, leadership, appender, claimants, rounds};
  ShardReports reports{context,
                       {leadership, appender, format, recovery, claimants, drains, names, deletions, progress}};

 private:
  void Apply(const log::AppliedEntry& entry) override;
  void OnLeader(Term term) override;
  void OnFollower(Term term) override;
  void OnFault(const absl::Status& why) override { leadership.Break(why); }
  // All records of this log are internal ones, which the log's reserve serves. The ledger spares it.
  void OnSpace(bool exhausted) override { ledger.OnSpace(exhausted); }
  uint32_t FormatVersion() const override { return context.state.format_version(); }
  bool TakesEntries() const override { return !context.env.kv.overfull() && context.env.kv.damage().ok(); }
  void OnLease() override { leadership.OnLease(); }
  void OnLeaderBegin(LogPosition begin) override;
  void Forget(absl::AnyInvocable<void() &&> done) override;
  std::unique_ptr<log::StoreReader> ReadStore() override;
  std::unique_ptr<log::StoreWriter> WriteStore() override;
  void OnStoreWritten(LogIndex applied) override;

  void OnRefusing();
  void ShowFormat() { shown_format_ = context.state.is_new() ? 0 : context.state.format_version(); }
  void SweepSoon();

  std::atomic<uint32_t> shown_format_ = 0;
  bool is_sweep_posted_ = false;
  absl::Duration next_flush_;  // by the steady clock
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_PARTS_H_
