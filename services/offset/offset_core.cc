#include "services/offset/offset_core.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/rows/clear_store.h"
#include "services/index/rows/keys.h"
#include "services/index/rows/store_copy.h"
#include "services/index/notes/progress_notes.h"

// A request's way: any thread -> WhenLeading (the shard executor, leading) -> PassGate (compaction does not need the log for
// itself) -> a record appended -> applied, index written, watchers told -> answered.
//
// What a record says is decided when it is appended, by the leader, from the applied state plus the records on their way:
// so a record in the log is never in vain, and applying it needs nothing else. For claims the records on their way are
// counted (pending_claims_); definitions are changed in rounds, in which no object comes twice, and the next round begins
// when the last one is applied.
namespace fulmar::offset {

using common::kShardThread;
using index::DefinitionEvent;
using index::QueueProgress;

namespace {

// Of what a full disk still takes: a shard whose next leader cannot claim its progress delivers nothing. A claim takes some 150 bytes.
constexpr uint64_t kKeptForClaims = 64 << 10;
constexpr int64_t kMostKept = 16;  // a sixteenth of a segment
constexpr size_t kStuckInStatus = 10;
constexpr size_t kMaxProgressInRecord = 128;  // it is applied in one step

}  // namespace

absl::StatusOr<std::unique_ptr<OffsetCore>> OffsetCore::Open(OffsetCoreOptions options, Env env) {
  std::unique_ptr<OffsetCore> core(new OffsetCore(std::move(options), env));
  FULMAR_RETURN_IF_ERROR(core->Init());
  return core;
}

OffsetCore::OffsetCore(OffsetCoreOptions options, Env env)
    : options_(std::move(options)),
      env_(env),
      state_(env.kv, options_.max_deletions),
      compaction_(options_.compaction, env.kv, state_),
      ledger_(options_.ledger, LedgerHost()),
      recovery_(options_.log.shard_name, state_, env.clock),
      names_(options_.deleted, NamesHost()) {}

OffsetCore::~OffsetCore() = default;

// Nothing of ours runs yet, so no thread needs to be proved.
absl::Status OffsetCore::Init() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  absl::Status loaded = index::CheckIndexFormat(env_.kv);
  if (loaded.ok()) loaded = state_.Load();
  const log::AppliedPoint applied = index::ReadApplied(env_.kv);
  loaded.Update(env_.kv.damage());
  env_.kv.ReportDamage(loaded);  // so that the caller does not blame the log
  FULMAR_RETURN_IF_ERROR(Annotate(loaded, "offset index"));
  format_version_ = FormatVersionOrZero();
  FULMAR_ASSIGN_OR_RETURN(log_, log::ReplicatedLog::Open(options_.log, env_, *this, applied));
  return absl::OkStatus();
}

void OffsetCore::Start() {
  env_.shard.Post([this] {
    kShardThread.AssertHeld(env_.shard);
    log_->Start();
    ledger_.StartCleaning();
  });
  env_.shard.After(options_.start_grace, [this] {
    kShardThread.AssertHeld(env_.shard);
    if (phase_ == Phase::kStarting) SetPhase(Phase::kFollowing, absl::UnavailableError("the offset service has no leader yet"));
  });
}

void OffsetCore::Stop(absl::AnyInvocable<void() &&> done) {
  env_.shard.Post([this, done = std::move(done)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    if (phase_ != Phase::kBroken) SetPhase(Phase::kStopping, absl::UnavailableError("the offset service is stopping"));
    log_->Stop(std::move(done));
  });
}

void OffsetCore::GetStatus(absl::AnyInvocable<void(OffsetStatus) &&> done) {
  env_.shard.Post([this, done = std::move(done)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    OffsetStatus status = counts_;
    status.serving = phase_ == Phase::kLeading;
    status.health = phase_ == Phase::kStarting ? absl::UnavailableError("the offset service is starting") : refusal_;
    status.log = log_->Stats();
    status.replicas = log_->Replicas();
    status.index = env_.kv.GetStats();
    status.sizes = state_.GetSizes();
    status.ledger = ledger_.counts();
    if (status.serving) {
      status.shards_in_use = ShardsInUse();
      status.awaited_shards = recovery_.Awaited();
      status.losses = recovery_.record().losses;
      status.stuck_deletions = names_.Stuck(kStuckInStatus);
    }
    if (status.health.ok()) status.health = status.log.shortage;
    // The replay may wait for the repair.
    if (!status.serving && status.log.fault.ok() && !status.log.damage.ok()) status.health = status.log.damage;
    if (status.health.ok() && !status.index.healthy) status.health = absl::UnavailableError(status.index.problem);
    std::move(done)(std::move(status));
  });
}

// --- The log's side.

void OffsetCore::Apply(const log::AppliedEntry& entry) {
  kShardThread.AssertHeld(env_.shard);
  if (phase_ == Phase::kBroken) return;  // an entry was missed: later ones would be applied to the wrong state
  const auto publish = [this](const DefinitionEvent& event) {
    kShardThread.AssertHeld(env_.shard);
    watches_.Publish(event);
  };
  if (absl::Status status = state_.Apply(entry, publish); !status.ok()) return OnFault(status);
  applied_ = entry.end;
  if (log::SaysMoreThanSightings(entry)) changed_ = entry.end;
  SweepSoon();
  format_version_ = FormatVersionOrZero();
  if (entry.end < next_compaction_check_ || phase_ != Phase::kLeading) return;
  next_compaction_check_.value = entry.end.value + options_.log.segment_bytes / 4;
  env_.shard.Post([this] {
    kShardThread.AssertHeld(env_.shard);
    CheckCompaction();
  });
}

void OffsetCore::SweepSoon() {
  if (!state_.sweeps() || std::exchange(sweep_posted_, true)) return;
  env_.shard.Post([this] {
    kShardThread.AssertHeld(env_.shard);
    sweep_posted_ = false;
    if (!state_.sweeps() || phase_ == Phase::kStopping || phase_ == Phase::kBroken) return;
    state_.SweepSome();
    SweepSoon();
  });
}

void OffsetCore::OnLeader(Term term) {
  kShardThread.AssertHeld(env_.shard);
  if (phase_ == Phase::kStopping || phase_ == Phase::kBroken) return;
  BeginLeadership();
  recovery_.BeginLeadership({log_->history(), term}, applied_);
  names_.BeginLeadership();
  SetPhase(Phase::kLeading, absl::OkStatus());
}

void OffsetCore::OnFollower(Term term) {
  kShardThread.AssertHeld(env_.shard);
  if (phase_ == Phase::kStopping || phase_ == Phase::kBroken) return;
  // A replica begins as a follower: only one that led has something to give up.
  if (phase_ == Phase::kLeading) {
    SetPhase(Phase::kFollowing, absl::UnavailableError(absl::StrCat("this replica does not lead term ", term.value)));
  }
}

void OffsetCore::OnFault(const absl::Status& why) {
  kShardThread.AssertHeld(env_.shard);
  SetPhase(Phase::kBroken, Annotate(why, "the offset service is broken"));
}

void OffsetCore::WatchOnlyAtLeader(std::function<void()> end_watches) {
  env_.shard.Post([this, end_watches = std::move(end_watches)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    end_watches_ = std::move(end_watches);
  });
}

void OffsetCore::OnLease() {
  kShardThread.AssertHeld(env_.shard);
  if (phase_ == Phase::kLeading) RunWaiting();
}

void OffsetCore::OnLeaderBegin(LogPosition begin) {
  kShardThread.AssertHeld(env_.shard);
  if (index::ReadDurableApplied(env_.kv).position >= begin) return log_->RemoveSegmentsBelow(begin);
  if (env_.clock.Steady() < next_begin_flush_) return;
  next_begin_flush_ = env_.clock.Steady() + absl::Seconds(1);
  env_.kv.FlushAsync();
}

void OffsetCore::Forget(absl::AnyInvocable<void() &&> done) {
  index::ClearStore(env_.kv, env_.shard, [this, done = std::move(done)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    std::destroy_at(&state_);
    std::construct_at(&state_, env_.kv, options_.max_deletions);
    const absl::Status format = index::CheckIndexFormat(env_.kv);
    FULMAR_CHECK(format.ok(), "an empty index has any format");
    applied_ = {};
    std::move(done)();
  });
}

// A broken one has missed entries: nobody may have a copy of it.
std::unique_ptr<log::StoreReader> OffsetCore::ReadStore() {
  kShardThread.AssertHeld(env_.shard);
  return phase_ == Phase::kBroken ? nullptr : index::ReadWholeStore(env_.kv);
}
std::unique_ptr<log::StoreWriter> OffsetCore::WriteStore() { return index::WriteWholeStore(env_.kv); }

// The state is as Forget() left it.
void OffsetCore::OnStoreWritten(LogIndex applied) {
  kShardThread.AssertHeld(env_.shard);
  const log::AppliedPoint point = index::ReadApplied(env_.kv);
  absl::Status loaded = state_.Load();
  if (loaded.ok() && point.index != applied) loaded = absl::DataLossError("it is not what it says");
  if (!loaded.ok()) return OnFault(Annotate(loaded, "the copy of the leader's index"));
  applied_ = point.position;
  format_version_ = FormatVersionOrZero();
}

// --- The other replicas.

void OffsetCore::Step(log::ReplicaMessage message) {
  env_.shard.Post([this, message = std::move(message)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    log_->Step(std::move(message));
    // Who leads is learned from the leader's messages. What waits here may then go there.
    if (waiting_for_leader_.empty() || LeaderElsewhere() == 0) return;
    for (WithStatus& run : std::exchange(waiting_for_leader_, {})) std::move(run)(Refusal());
  });
}

void OffsetCore::Replicas(index::Done<log::ReplicaGroup> done) {
  env_.shard.Post([this, done = std::move(done)]() mutable { std::move(done)(log_->Replicas()); });
}

void OffsetCore::ChangeMembers(std::vector<log::MemberChange> changes, index::DoneStatus done) {
  env_.shard.Post([this, changes = std::move(changes), done = std::move(done)]() mutable {
    log_->ChangeMembers(std::move(changes), std::move(done));
  });
}

void OffsetCore::NameCluster(uint64_t cluster) {
  env_.shard.Post([this, cluster] {
    if (log_->history().cluster == 0) log_->JoinCluster(cluster);
  });
}

void OffsetCore::TransferLeader(uint64_t id, index::DoneStatus done) {
  env_.shard.Post([this, id, done = std::move(done)]() mutable { std::move(done)(log_->TransferLeader(id)); });
}

void OffsetCore::SetSymptom(log::Symptom symptom, bool is_present) {
  env_.shard.Post([this, symptom, is_present] { log_->SetSymptom(symptom, is_present); });
}

// Only internal records are appended here: the log's reserve serves them, and says itself when that is used up. The ledger spares it.
void OffsetCore::OnSpace(bool exhausted) {
  kShardThread.AssertHeld(env_.shard);
  space_exhausted_ = exhausted;
}

// --- From any thread to a record.

void OffsetCore::WhenLeading(WithStatus run) {
  env_.shard.Post([this, run = std::move(run)]() mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!env_.kv.damage().ok()) return std::move(run)(absl::UnavailableError(env_.kv.damage().message()));
    if (phase_ == Phase::kLeading && log_->HoldsLease()) return std::move(run)(absl::OkStatus());
    if ((phase_ != Phase::kStarting && phase_ != Phase::kLeading) || LeaderElsewhere() != 0) return std::move(run)(Refusal());
    if (waiting_for_leader_.size() >= options_.max_waiting) {
      return std::move(run)(absl::ResourceExhaustedError("too many requests wait for the offset service to start"));
    }
    waiting_for_leader_.push_back(std::move(run));
  });
}

uint64_t OffsetCore::LeaderElsewhere() const {
  if (phase_ != Phase::kStarting && phase_ != Phase::kFollowing) return 0;
  const uint64_t leader = log_->Replicas().leader;
  return leader == options_.log.node_id ? 0 : leader;
}

absl::Status OffsetCore::Refusal() const {
  const uint64_t leader = LeaderElsewhere();
  if (leader == 0) return refusal_;
  return absl::UnavailableError(absl::StrCat("replica ", options_.log.node_id, " does not lead the offset service, replica ", leader, " does"));
}

void OffsetCore::SetPhase(Phase phase, absl::Status refusal) {
  phase_ = phase;
  refusal_ = std::move(refusal);
  if (phase_ == Phase::kLeading && !log_->HoldsLease()) return;  // OnLease() follows
  RunWaiting();
  if (phase_ == Phase::kLeading) return;
  if (end_watches_) end_watches_();
  ResumeWaitingForShards();
  for (DefinitionRequest& request : std::exchange(definition_requests_, {})) std::move(request.finish)(refusal_);
  EndCompaction();
}

void OffsetCore::RunWaiting() {
  for (WithStatus& run : std::exchange(waiting_for_leader_, {})) std::move(run)(refusal_);
}

void OffsetCore::PassGate(WithStatus run) {
  if (!gate_closed_) return std::move(run)(absl::OkStatus());
  if (at_gate_.size() >= options_.max_waiting) {
    return std::move(run)(absl::ResourceExhaustedError("too many requests wait for the offset service's log"));
  }
  at_gate_.push_back(std::move(run));
}

void OffsetCore::OpenGate() {
  gate_closed_ = false;
  for (WithStatus& run : std::exchange(at_gate_, {})) {
    std::move(run)(phase_ == Phase::kLeading ? absl::OkStatus() : refusal_);
  }
  RunDefinitions();
}

void OffsetCore::Append(log::RecordType type, std::string body, WithStatus done) {
  ++appends_;
  auto appended = [this, done = std::move(done)](absl::StatusOr<log::RecordPlace> place) mutable {
    kShardThread.AssertHeld(env_.shard);
    --appends_;
    // The log has it, but a broken state did not take it.
    std::move(done)(phase_ == Phase::kBroken ? refusal_ : place.status());
    AfterAppend();
  };
  const uint64_t kept = type == log::RecordType::kClaim || type == log::RecordType::kClusterFormat ? 0 : std::min(kKeptForClaims, static_cast<uint64_t>(options_.log.segment_bytes / kMostKept));
  if (absl::Status refused = log_->CanAppend(body.size() + kept, log::AppendClass::kInternal); absl::IsResourceExhausted(refused))
    return env_.shard.Post([appended = std::move(appended), refused = std::move(refused)]() mutable { appended(std::move(refused)); });
  log_->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal, std::move(appended));
}

void OffsetCore::AfterAppend() {
  if (gate_closed_ && appends_ == 0) StepCompaction();
  if (definitions_running_ == 0) RunDefinitions();
}

// --- Progress.

void OffsetCore::Write(index::ShardLog shard, Term term, std::vector<QueueProgress> entries, index::DoneStatus done) {
  WhenLeading([this, shard = std::move(shard), term, entries = std::move(entries),
               done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    for (const QueueProgress& entry : entries) {
      if (status.ok()) status = index::CheckProgress(entry);
      if (status.ok() && index::IdInHiddenName(entry.group) == 0) status = index::CheckGroupName(entry.group);
    }
    if (!status.ok()) return std::move(done)(std::move(status));
    PassGate([this, shard = std::move(shard), term, entries = std::move(entries),
              done = std::move(done)](absl::Status gate) mutable {
      kShardThread.AssertHeld(env_.shard);
      if (!gate.ok()) return std::move(done)(std::move(gate));
      AppendProgress(shard, term, std::move(entries), std::move(done));
    });
  });
}

bool OffsetCore::IsDefined(const QueueProgress& entry) const {
  return state_.FindGroup(entry.group) != nullptr && !groups_being_deleted_.contains(entry.group) &&
         state_.HasTopicId(entry.topic_id) && !topics_being_deleted_.contains(entry.topic_id);
}

void OffsetCore::AppendProgress(const index::ShardLog& shard, Term term, std::vector<QueueProgress> entries,
                                index::DoneStatus done) {
  const absl::StatusOr<Term> claim = CheckWriter(shard, term);
  if (!claim.ok()) {
    ++counts_.fenced;
    return std::move(done)(claim.status());
  }
  const size_t given = entries.size();
  std::erase_if(entries, [this](const QueueProgress& entry) {
    kShardThread.AssertHeld(env_.shard);
    return !entry.deleted && !IsDefined(entry) && !index::IsLineage(entry);
  });
  counts_.dropped_entries += given - entries.size();
  ++counts_.writes;
  counts_.written_entries += entries.size();
  if (entries.empty()) return std::move(done)(absl::OkStatus());
  // Whatever one call brings, a record stays small. The entries are independent; a caller that sees an error writes all of them again.
  struct Answer {
    size_t records = 1;  // not answered; one more while they are made
    absl::Status status;
    index::DoneStatus done;
    void Count(const absl::Status& appended) {
      // The log says Aborted when it has lost its leader. To a writer, that code would mean that the service has lost data.
      status.Update(absl::IsAborted(appended) ? errors::HaNotAvailable(appended.message()) : appended);
      if (--records == 0) std::move(done)(status);
    }
  };
  auto answer = std::make_shared<Answer>(Answer{.done = std::move(done)});
  ProgressRecord record{.shard = RowsOf(shard), .term = *claim};
  size_t bytes = 0;
  const auto append = [&] {
    kShardThread.AssertHeld(env_.shard);
    ++answer->records;
    Append(log::RecordType::kProgress, Encode(record), [answer](const absl::Status& status) { answer->Count(status); });
    record.entries.clear();
    bytes = 0;
  };
  for (QueueProgress& entry : entries) {
    const size_t more = index::MaxEncodedBytes(entry);
    if ((bytes > 0 && bytes + more > options_.max_progress_record_bytes) || record.entries.size() == kMaxProgressInRecord) append();
    bytes += more;
    record.entries.push_back(std::move(entry));
  }
  append();
  answer->Count(absl::OkStatus());
}

// --- Compaction.

void OffsetCore::CheckCompaction() {
  if (phase_ != Phase::kLeading || compaction_.active()) return;
  if (!compaction_.BeginIfWanted(log_->Segments())) return;
  gate_closed_ = true;
  if (appends_ == 0) StepCompaction();
}

// The gate is closed and no append is under way.
void OffsetCore::StepCompaction() {
  absl::StatusOr<LogCompaction::Chunk> chunk = compaction_.NextChunk();
  if (!chunk.ok()) return OnFault(chunk.status());
  chunk_was_last_ = chunk->last;
  chunk_failed_ = false;
  // One is held until all are appended: an answer may come before the loop ends.
  chunk_appends_ = 1;
  const auto appended = [this](absl::Status status) {
    kShardThread.AssertHeld(env_.shard);
    chunk_failed_ |= !status.ok();
    if (--chunk_appends_ > 0 || !compaction_.active()) return;
    if (chunk_failed_) return EndCompaction();  // no space, or not leader: the next check begins again
    if (chunk_was_last_) return FinishCompaction(applied_);
    gate_closed_ = true;
    env_.shard.Post([this] {
      kShardThread.AssertHeld(env_.shard);
      if (gate_closed_ && appends_ == 0 && compaction_.active()) StepCompaction();
    });
  };
  for (LogCompaction::Record& record : chunk->records) {
    ++chunk_appends_;
    Append(record.type, std::move(record.body), appended);
  }
  OpenGate();
  appended(absl::OkStatus());
}

// All live state has a record at or behind the target, and those records are applied, the last one before `until`. The segments
// may go once the index survives a crash without them.
void OffsetCore::FinishCompaction(LogPosition until) {
  env_.kv.FlushAsync();
  constexpr absl::Duration kPause = absl::Milliseconds(200);
  env_.shard.After(kPause, [this, until] {
    kShardThread.AssertHeld(env_.shard);
    if (!compaction_.active()) return;
    if (index::ReadDurableApplied(env_.kv).position < until) return FinishCompaction(until);
    log_->RemoveSegmentsBelow(compaction_.target());
    ++counts_.compactions;
    compaction_.End();
  });
}

void OffsetCore::EndCompaction() {
  compaction_.End();
  OpenGate();
}

}  // namespace fulmar::offset
