#ifndef FULMAR_BROKER_PARTS_INDEX_UPKEEP_H_
#define FULMAR_BROKER_PARTS_INDEX_UPKEEP_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/retention/removals.h"
#include "services/broker/send/dedup.h"

namespace fulmar::broker {

// Loads, flushes, trims, copies and replaces the index of a shard, on leaders and followers, and notices its damage.
// Owns: which of these jobs are under way, and how much was applied since the last flush. Borrows: everything given.
// Threads: the shard's.
// Invariants: the index is replaced only while no group is served, and nothing is written to it while it is emptied.
class IndexUpkeep {
 public:
  IndexUpkeep(ShardContext& context, const ShardPhase& phase, Removals& removals, Dedup& dedup, StepDown step_down)
      : context_(context), phase_(phase), removals_(removals), dedup_(dedup), step_down_(std::move(step_down)) {}

  // `loaded`: as for ShardState::Load(). An error becomes the state's damage.
  void Load(ShardState* loaded = nullptr) { context_.state.ReportDamage(context_.state.Load(loaded)); }
  // Forgets the messages that lie before the log's begin. It blocks, so it runs before the shard's first step.
  void TrimToLog();
  // Applies the entry and sees to a flush. False: the index is damaged, and the shard has stepped down.
  bool Apply(const log::AppliedEntry& entry, Changes& changes);
  // Steps down to kDamaged if the index has turned out to be damaged.
  void CheckDamage();
  // Begins to remove the rows of expired dedup keys and of deleted topics.
  void Tidy();

  // These do what log::StateMachine says of them.
  void OnLeaderBegin(LogPosition begin);
  void Forget(absl::AnyInvocable<void() &&> done);
  std::unique_ptr<log::StoreReader> ReadStore();
  std::unique_ptr<log::StoreWriter> WriteStore();
  void OnStoreWritten(LogIndex applied);
  absl::Status TakesUserRecords() const;

 private:
  std::string DamageText() const;
  void ScheduleFlush(uint64_t bytes);
  void TrimBehindLeader(LogPosition begin);
  void LoadAnew(ShardState* loaded = nullptr);
  bool MayTidy() const;

  ShardContext& context_;
  const ShardPhase& phase_;
  Removals& removals_;
  Dedup& dedup_;
  StepDown step_down_;
  bool following_begin_ = false;
  ShardState::TrimPlace trim_place_;
  bool removes_rows_ = false;  // of deleted topics
  bool forgetting_ = false;    // the index is being emptied
  int64_t applied_ms_ = 0;     // the leader's wall clock in the newest entry that this process applied
  // The thread that writes a copy of the leader's index also loads it into this state.
  std::shared_ptr<std::optional<ShardState>> loaded_copy_;
  uint64_t unflushed_bytes_ = 0;
  bool flush_armed_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_INDEX_UPKEEP_H_
