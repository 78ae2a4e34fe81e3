#include "services/offset/offset_parts.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/threads/thread_role.h"
#include "services/index/rows/clear_store.h"
#include "services/index/rows/keys.h"
#include "services/index/rows/store_copy.h"

namespace fulmar::offset {

absl::Status OffsetParts::Open() {
  index::KvStore& kv = context.env.kv;
  absl::Status loaded = index::CheckIndexFormat(kv);
  if (loaded.ok()) loaded = context.state.Load();
  const log::AppliedPoint applied = index::ReadApplied(kv);
  loaded.Update(kv.damage());
  kv.ReportDamage(loaded);  // so that the caller does not blame the log
  FULMAR_RETURN_IF_ERROR(Annotate(loaded, "offset index"));
  ShowFormat();
  FULMAR_ASSIGN_OR_RETURN(context.log, log::ReplicatedLog::Open(context.options.log, context.env, *this, applied));
  return absl::OkStatus();
}

void OffsetParts::Apply(const log::AppliedEntry& entry) {
  common::kShardThread.AssertHeld(context.env.shard);
  if (leadership.is_broken()) return;  // An entry was missed, so later ones would be applied to the wrong state.
  const absl::Status applied =
      context.state.Apply(entry, [this](const index::DefinitionEvent& event) { watches.Publish(event); });
  if (!applied.ok()) return leadership.Break(applied);
  leadership.OnApplied(entry);
  SweepSoon();
  ShowFormat();
  appender.OnApplied();
}

void OffsetParts::SweepSoon() {
  if (!context.state.sweeps() || std::exchange(is_sweep_posted_, true)) return;
  context.env.shard.Post([this] {
    is_sweep_posted_ = false;
    if (!context.state.sweeps() || leadership.is_over()) return;
    context.state.SweepSome();
    SweepSoon();
  });
}

void OffsetParts::OnLeader(Term term) {
  format.Migrate([this, term] {
    claimants.BeginLeadership();
    drains.BeginLeadership();
    recovery.BeginLeadership({context.log->history(), term}, leadership.applied());
    names.BeginLeadership();
    leadership.Begin();
  });
}

// A replica begins as a follower, so only one that was elected has something to give up.
void OffsetParts::OnFollower(Term term) {
  if (format.CancelMigration() || leadership.leads())
    leadership.Refuse(absl::UnavailableError(absl::StrCat("this replica does not lead term ", term.value)));
}

void OffsetParts::OnRefusing() {
  watches.OnRefusing();
  rounds.RefuseAll();
  appender.EndCompaction();
}

void OffsetParts::OnLeaderBegin(LogPosition begin) {
  if (index::ReadDurableApplied(context.env.kv).position >= begin) return context.log->RemoveSegmentsBelow(begin);
  if (context.env.clock.Steady() < next_flush_) return;
  next_flush_ = context.env.clock.Steady() + absl::Seconds(1);
  context.env.kv.FlushAsync();
}

void OffsetParts::Forget(absl::AnyInvocable<void() &&> done) {
  index::ClearStore(context.env.kv, context.env.shard, [this, done = std::move(done)]() mutable {
    std::destroy_at(&context.state);
    std::construct_at(&context.state, context.env.kv, context.options.max_deletions);
    const absl::Status stamped = index::CheckIndexFormat(context.env.kv);
    FULMAR_CHECK(stamped.ok(), "an empty index has any format");
    leadership.OnIndexReplaced({});
    std::move(done)();
  });
}

// A broken state has missed entries, so nobody may have a copy of it.
std::unique_ptr<log::StoreReader> OffsetParts::ReadStore() {
  return leadership.is_broken() ? nullptr : index::ReadWholeStore(context.env.kv);
}

std::unique_ptr<log::StoreWriter> OffsetParts::WriteStore() { return index::WriteWholeStore(context.env.kv); }

// The state is as Forget() left it.
void OffsetParts::OnStoreWritten(LogIndex applied) {
  const log::AppliedPoint point = index::ReadApplied(context.env.kv);
  absl::Status loaded = context.state.Load();
  if (loaded.ok() && point.index != applied) loaded = absl::DataLossError("it is not what it says");
  if (!loaded.ok()) return leadership.Break(Annotate(loaded, "the copy of the leader's index"));
  leadership.OnIndexReplaced(point.position);
  ShowFormat();
}

}  // namespace fulmar::offset
