#ifndef FULMAR_OFFSET_OFFSET_CORE_H_
#define FULMAR_OFFSET_OFFSET_CORE_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/threads/executor.h"
#include "services/common/threads/thread_role.h"
#include "services/index/store/kv_store.h"
#include "services/index/ports.h"
#include "services/log/api/replica_control.h"
#include "services/log/api/replicated_log.h"
#include "services/offset/definition_watches.h"
#include "services/offset/ledger.h"
#include "services/offset/log_compaction.h"
#include "services/offset/names.h"
#include "services/offset/offset_state.h"
#include "services/offset/recovery.h"

namespace fulmar::offset {

struct OffsetCoreOptions {
  log::LogOptions log;
  LogCompaction::Options compaction;
  LedgerOptions ledger;
  Names::Options deleted;
  size_t max_progress_record_bytes = 1 << 20;  // above, entries of one write go into several records
  size_t max_deletions = 65536;   // newest ones remembered for watchers
  size_t max_waiting = 100000;    // requests that wait for the log; more are refused with ResourceExhausted
  size_t max_auto_topics = 10000, max_auto_groups = 10000;  // with so many altogether, none is made any more because a client named it
  absl::Duration start_grace = absl::Seconds(5);  // how long requests wait for the first leader
  uint32_t first_format_version = kNewestFormatVersion;  // of a new cluster
};

struct OffsetStatus {
  bool serving = false;  // leads, and its log is healthy
  absl::Status health;   // why not
  log::ReplicaGroup replicas;
  log::LogStats log;
  index::KvStore::Stats index;
  OffsetState::Sizes sizes;
  Ledger::Counts ledger;
  std::vector<std::string> shards_in_use;  // that have ever claimed, and are not drained; only the leader says them
  std::vector<std::string> awaited_shards;  // as Recovery::Awaited(); likewise
  std::map<std::string, Loss> losses;       // likewise
  std::vector<index::DeletedRow> stuck_deletions;  // as Names::Stuck(); likewise
  uint64_t claims = 0, writes = 0, written_entries = 0, fenced = 0, dropped_entries = 0, definition_changes = 0, compactions = 0;
};

// The offset service: progress of every group, and the one authority for definitions, on a replicated log of its own.
// Owns:    the log. Borrows: Env, which outlives it.
// Threads: any may call. Everything happens on the shard executor; callbacks run there, never inside the call, and must
//          not block. Long lists, large claims and the first events of a watch come on a reader thread instead. Watches end from any thread.
// Answers: a change is answered when it is durable and committed, in the order of arrival per object. Requests that come before
//          this replica knows who leads wait for it up to start_grace; then, and on a follower: Unavailable.
// Fencing: a claim with a term below the newest one, and a write with another term than the claimed one: FailedPrecondition.
// Crash:   what was answered is there. The index may be deleted: the log fills it again, with the same bytes.
// Stop:    destroy only after Stop()'s callback ran, or after the executors are dead.
class OffsetCore final : public index::ProgressStore, public index::DefinitionStore, public LedgerStore, public log::ReplicaControl,
                         private log::StateMachine {
 public:
  struct Env : log::LogEnv {
    index::KvStore& kv;
  };

  // Blocking recovery, before the executors run anything of ours. Errors: as ReplicatedLog::Open; FailedPrecondition or DataLoss
  // of the index: remove its folder, the log fills a new one.
  static absl::StatusOr<std::unique_ptr<OffsetCore>> Open(OffsetCoreOptions options, Env env);
  ~OffsetCore() override;

  void Start();
  // Refuses what is new, finishes what was accepted; `done` on the shard executor. Twice is fine. Flush the store afterwards
  // to make the next start quick.
  void Stop(absl::AnyInvocable<void() &&> done);

  // A message of another replica.
  void Step(log::ReplicaMessage message);
  void Replicas(index::Done<log::ReplicaGroup> done) override;
  void ChangeMembers(std::vector<log::MemberChange> changes, index::DoneStatus done) override;
  void TransferLeader(uint64_t id, index::DoneStatus done) override;
  void SetSymptom(log::Symptom symptom, bool is_present) override;
  // As ReplicatedLog::JoinCluster(), unless the log has a cluster. Shards take theirs from this service.
  void NameCluster(uint64_t cluster);

  void GetStatus(absl::AnyInvocable<void(OffsetStatus) &&> done);
  // The cluster's, as far as this replica has applied its log. 0: the service is new, and no shard has come yet. Any thread.
  uint32_t format_version() const { return format_version_; }
  // For watchers that can go to another replica. Only the leader is sure to have every change: a follower may be empty or cut off, and a copy of
  // the leader's index replaces its state without an event. So `end_watches` runs, on the shard executor, when this replica stops leading, and
  // instead of the first events of a watch that begins while it does not lead.
  void WatchOnlyAtLeader(std::function<void()> end_watches);

  // Comes before each call of a shard in another process, unless that call names the shard itself. See ProgressStore::Introduce().
  // Errors: Unavailable.
  void CheckCaller(index::ShardLog shard, Term term, index::DoneStatus done);

  // ProgressStore. Write drops entries of groups and topics that are not defined (any more): nothing would ever remove them.
  void Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<index::QueueProgress>> done) override;
  void Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done) override;
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override;
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) override;

  // DefinitionStore.
  void EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void AutoCreateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) override;
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override;
  void ExchangeDrains(index::Drains given, index::Done<index::Drains> done) override;
  void DeleteTopic(std::string name, index::DoneStatus done) override;
  void GetTopic(std::string name, index::Done<index::TopicDefinition> done) override;
  void ListTopics(index::Done<std::vector<index::TopicDefinition>> done) override;
  void EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void AutoCreateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void DeleteGroup(std::string name, index::DoneStatus done) override;
  void GetGroup(std::string name, index::Done<index::GroupDefinition> done) override;
  void ListGroups(index::Done<std::vector<index::GroupDefinition>> done) override;
  void ListDeleted(index::Done<std::vector<index::DeletedRow>> done) override;
  void Undelete(index::Undeletion undeletion, index::DoneStatus done) override;
  void Purge(index::DeletedRef what, index::DoneStatus done) override;
  void Remind(index::Definitions known, index::Done<std::vector<index::Conflict>> done) override;
  void AcceptLoss(std::string log, index::DoneStatus done) override;
  void PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) override;
  void ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) override;
  void RaiseFormat(uint32_t version, index::DoneStatus done) override;
  // `on_event` must not block; the handle is not destroyed from inside it.
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version,
                                          absl::AnyInvocable<void(index::DefinitionEvent)> on_event) override;

  // LedgerStore (offset_ledger.cc).
  void LedgerBegin(offset::LedgerBegin begin, index::Done<LedgerBegun> done) override;
  void LedgerComplete(offset::LedgerComplete complete, index::Done<LedgerEntry> done) override;
  void LedgerAbandon(std::string group, std::string key, uint64_t token, index::DoneStatus done) override;
  void LedgerGet(std::string group, std::string key, index::Done<LedgerEntry> done) override;

 private:
  // Refused (with the reason) or not, on the shard executor.
  using WithStatus = absl::AnyInvocable<void(absl::Status) &&>;
  enum class Phase { kStarting, kLeading, kFollowing, kStopping, kBroken };

  // What a request for a definition comes to, given the state and the counters that it may take from; nothing: no change.
  using Plan = absl::AnyInvocable<absl::StatusOr<std::optional<Planned>>(DefinitionCounters& counters)>;
  enum class WhileRecovering { kRefused, kAllowed };
  struct DefinitionRequest {
    std::string object;  // kind and name: one change of an object at a time
    Plan plan;
    WithStatus finish;
    WhileRecovering while_recovering;
    absl::Duration waits_until = absl::InfiniteDuration();  // for shards, by the steady clock
  };

  OffsetCore(OffsetCoreOptions options, Env env);
  absl::Status Init();

  // StateMachine.
  void Apply(const log::AppliedEntry& entry) override;
  void OnLeader(Term term) override;
  void OnFollower(Term term) override;
  void OnFault(const absl::Status& why) override;
  void OnSpace(bool exhausted) override;
  uint32_t FormatVersion() const override { return format_version_; }
  bool TakesEntries() const override { return !env_.kv.overfull() && env_.kv.damage().ok(); }
  void OnLease() override;
  void OnLeaderBegin(LogPosition begin) override;
  void Forget(absl::AnyInvocable<void() &&> done) override;
  std::unique_ptr<log::StoreReader> ReadStore() override;
  std::unique_ptr<log::StoreWriter> WriteStore() override;
  void OnStoreWritten(LogIndex applied) override;

  // Runs `run` on the shard executor: at once when this replica leads, later while it starts, else with the reason.
  void WhenLeading(WithStatus run);
  // Once a topic or group is deleted: deletes the marks that have this part (index/notes/pop_marks.h), and then runs `done`.
  WithStatus ThenDeletePopMarks(std::string part, WithStatus done);
  void RunWaiting() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // The other replica that is known to lead, while this one does not; 0: none.
  uint64_t LeaderElsewhere() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::Status Refusal() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void SetPhase(Phase phase, absl::Status refusal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Lets `run` go, or holds it back while compaction needs the log for itself.
  void PassGate(WithStatus run) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void OpenGate() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void Append(log::RecordType type, std::string body, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Calls `read` with the state: at once if it has few definitions, else on a reader thread with a copy of those `kinds` (OffsetState::CopyOf()).
  void ReadDefinitions(std::string_view kinds, absl::AnyInvocable<void(absl::StatusOr<const OffsetState*>) &&> read) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void SweepSoon() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void AfterAppend() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // Whose progress a shard's is (offset_claims.cc).
  struct ShardHolder {
    uint64_t log = 0;
    std::string address;
    absl::Duration heard;  // when, by the steady clock
    Term set_back;         // which it has, though the log had a higher one before
  };
  void BeginLeadership() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  std::string RowsOf(const index::ShardLog& shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  std::string RowsOfHolder(const std::string& shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  std::optional<Term> ProjectedClaim(const std::string& rows) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // True once all shards of the topic have said that readers know its queues.
  bool CountReadersKnow(const index::TopicDefinition& topic, const std::string& shard) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  static constexpr absl::Duration kMissedCalls = absl::Seconds(5);
  // Whether the shard's leader has missed several of its calls.
  bool IsSilent(const std::string& shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Whether nobody but the claimant can have the shard now.
  bool IsGone(const index::ShardLog& claimant) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::Status CheckName(const index::ShardLog& claimant, Term term) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::Status Fenced(const index::ShardLog& shard, Term claim, Term term) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // The term under which this writer's progress goes into the log. Errors as Write.
  absl::StatusOr<Term> CheckWriter(const index::ShardLog& shard, Term term) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Whether this very claim is stored, and with it all that earlier leaders of the shard could write.
  bool HasClaimed(const index::ShardLog& shard, Term term) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void AppendClaim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void AnswerClaim(index::ShardLog shard, std::string rows, Term term, index::Done<std::vector<index::QueueProgress>> done)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void AppendClaimRecord(const ClaimRecord& record, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void AppendProgress(const index::ShardLog& shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  bool IsDefined(const index::QueueProgress& entry) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  void Change(std::string object, Plan plan, WithStatus finish, WhileRecovering while_recovering = WhileRecovering::kRefused);
  void RunDefinitions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // False: the round is over.
  bool RunDefinition(DefinitionRequest request, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  uint32_t NewTopicId(uint32_t turn) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  uint64_t NewVersion(DefinitionCounters& counters) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  uint64_t NewGroupVersion(DefinitionCounters& counters) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // `max`: made only while there are fewer.
  void MakeTopic(index::TopicDefinition topic, size_t max, index::Done<index::TopicDefinition> done);
  void MakeGroup(index::GroupDefinition group, size_t max, index::Done<index::GroupDefinition> done);
  absl::StatusOr<std::optional<Planned>> PlanEnsureTopic(index::TopicDefinition topic, size_t max, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanUpdateTopic(index::TopicDefinition topic, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanDeleteTopic(const std::string& name, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanEnsureGroup(index::GroupDefinition group, size_t max, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanUpdateGroup(index::GroupDefinition group, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanDeleteGroup(const std::string& name, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // Deleted topics and groups (offset_deleted.cc).
  Names::Host NamesHost();
  bool KeepsDeleted() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread) { return state_.format_version() >= kFormatWithUndelete; }
  void SettleDeletions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void WaitForShards(DefinitionRequest request, absl::Status refusal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void ResumeWaitingForShards() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // The format version, and subscriptions (offset_subscriptions.cc).
  uint32_t FormatVersionOrZero() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::Status CheckFormat(const index::ShardLog& shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Gives a new cluster its version, and a service that has lost data the one that its shards have.
  void TakeFormatOf(const index::ShardLog& claimant) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanSubscription(index::SubscriptionDefinition wanted, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  std::optional<index::SubscriptionRemains> RemainsOf(const index::SubscriptionDefinition& subscription, const index::GroupDefinition& group,
                                                      const index::TopicDefinition& topic) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // What shards remind us of (offset_reminders.cc).
  struct Reminder;
  void RemindSome(std::shared_ptr<Reminder> reminder);
  // Writes what has changed in `recovery_`, if the format version allows that. A claimant's version may be ahead of the state's.
  void StoreRecovery(uint32_t format_version, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // The same for what `recovery_` has last seen of this shard. The next call repeats what fails.
  void StoreSighting(const std::string& shard) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  template <class Definition>
  void TakeBack(Definition given, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // A shard has given back one that this service did not know.
  void NoteLost(const index::TopicDefinition& topic) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void NoteLost(const index::GroupDefinition& group) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // The same before format version 3 (offset_merging.cc).
  template <class Definition>
  void Merge(Definition given, WithStatus done);
  bool LacksTopic(const index::TopicDefinition& topic) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  bool LacksGroup(const index::GroupDefinition& group) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanTakeBack(index::TopicDefinition topic, DefinitionCounters& counters) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanTakeBack(index::GroupDefinition group, DefinitionCounters& counters) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // Which shards are drained (offset_drains.cc).
  void LoadDrains() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  bool IsDraining(const std::string& shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void MarkDrain(const std::string& shard, bool drain, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Takes the newer marks, and stores what the log lacks. A claimant's format version may be ahead of the state's.
  void TakeDrains(const index::Drains& given, uint32_t format_version) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void StoreDrains(uint32_t format_version, WithStatus done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  // Where topics are (offset_moves.cc).
  std::vector<std::string> ShardsInUse() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Unavailable: there is none yet.
  absl::StatusOr<std::vector<std::string>> PlacesFor(const index::TopicDefinition& topic) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // BadRequest when the topic cannot be on the shards that it names and is not on `now`.
  absl::Status CheckShards(const index::TopicDefinition& topic, const std::vector<std::string>& now) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Closes the shards that `topic` does not name any more, or that are drained. BadRequest: its message groups cannot go there.
  absl::Status Move(const index::TopicDefinition& now, index::TopicDefinition& topic) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<std::optional<Planned>> PlanReport(const index::HolderReport& report, DefinitionCounters& counters)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  // Whether every group that consumed the topic there is done with it.
  absl::StatusOr<bool> IsConsumed(const index::ClosedShard& closed, uint32_t topic_id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  absl::StatusOr<bool> IsDoneBefore(std::string_view shard, const index::TopicDefinition& topic, std::string_view group, std::string_view instance) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  struct Leaving {
    std::vector<std::string> topics;  // whose turn has not come
    size_t under_way = 0;
    absl::Status status;
    index::DoneStatus done;
  };
  void MoveSome(std::shared_ptr<Leaving> leaving) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  Ledger::Host LedgerHost();
  WithStatus AnswerTopic(std::string name, index::Done<index::TopicDefinition> done);
  WithStatus AnswerGroup(std::string name, index::Done<index::GroupDefinition> done);

  void CheckCompaction() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void StepCompaction() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void FinishCompaction(LogPosition until) ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);
  void EndCompaction() ABSL_EXCLUSIVE_LOCKS_REQUIRED(common::kShardThread);

  const OffsetCoreOptions options_;
  const Env env_;
  OffsetState state_ ABSL_GUARDED_BY(common::kShardThread);
  LogCompaction compaction_ ABSL_GUARDED_BY(common::kShardThread);
  DefinitionWatches watches_ ABSL_GUARDED_BY(common::kShardThread);
  Ledger ledger_ ABSL_GUARDED_BY(common::kShardThread);
  uint64_t last_token_ ABSL_GUARDED_BY(common::kShardThread) = 0;  // perhaps not applied yet
  Recovery recovery_ ABSL_GUARDED_BY(common::kShardThread);
  Names names_ ABSL_GUARDED_BY(common::kShardThread);
  size_t settling_ ABSL_GUARDED_BY(common::kShardThread) = 0;  // deletions whose next record is on its way
  size_t recovery_records_ ABSL_GUARDED_BY(common::kShardThread) = 0;  // on their way
  bool sweep_posted_ ABSL_GUARDED_BY(common::kShardThread) = false;
  bool space_exhausted_ ABSL_GUARDED_BY(common::kShardThread) = false;
  std::atomic<uint32_t> format_version_ = 0;
  std::unique_ptr<log::ReplicatedLog> log_;

  Phase phase_ ABSL_GUARDED_BY(common::kShardThread) = Phase::kStarting;
  absl::Status refusal_ ABSL_GUARDED_BY(common::kShardThread);  // what requests get unless starting or leading
  std::function<void()> end_watches_ ABSL_GUARDED_BY(common::kShardThread);
  std::vector<WithStatus> waiting_for_leader_ ABSL_GUARDED_BY(common::kShardThread);
  size_t appends_ ABSL_GUARDED_BY(common::kShardThread) = 0;  // on their way

  bool gate_closed_ ABSL_GUARDED_BY(common::kShardThread) = false;
  std::deque<WithStatus> at_gate_ ABSL_GUARDED_BY(common::kShardThread);
  size_t chunk_appends_ ABSL_GUARDED_BY(common::kShardThread) = 0;  // of the compaction's chunk, on their way
  bool chunk_failed_ ABSL_GUARDED_BY(common::kShardThread) = false;
  bool chunk_was_last_ ABSL_GUARDED_BY(common::kShardThread) = false;
  LogPosition next_compaction_check_ ABSL_GUARDED_BY(common::kShardThread);
  LogPosition applied_ ABSL_GUARDED_BY(common::kShardThread);
  absl::Duration next_begin_flush_ ABSL_GUARDED_BY(common::kShardThread);

  struct PendingClaim {
    Term term;
    int on_their_way = 0;
  };
  absl::btree_map<std::string, PendingClaim> pending_claims_ ABSL_GUARDED_BY(common::kShardThread);
  index::Drains drains_ ABSL_GUARDED_BY(common::kShardThread);  // the leader's, with those on their way
  // The version for which a shard has said so, by topic id and shard. Shards repeat it, so a new leader needs no copy.
  absl::btree_map<uint32_t, absl::btree_map<std::string, uint64_t>> known_to_readers_ ABSL_GUARDED_BY(common::kShardThread);
  absl::btree_map<std::string, ShardHolder> holders_ ABSL_GUARDED_BY(common::kShardThread);  // by shard; as heard since this replica leads
  uint64_t leadership_ ABSL_GUARDED_BY(common::kShardThread) = 0;                             // drawn for each
  absl::Duration leads_since_ ABSL_GUARDED_BY(common::kShardThread);
  LogPosition changed_ ABSL_GUARDED_BY(common::kShardThread);  // as in a Sighting

  std::deque<DefinitionRequest> definition_requests_ ABSL_GUARDED_BY(common::kShardThread);
  std::vector<DefinitionRequest> waiting_for_shards_ ABSL_GUARDED_BY(common::kShardThread);
  size_t definitions_running_ ABSL_GUARDED_BY(common::kShardThread) = 0;
  struct MadeInRound {  // and perhaps not applied yet
    absl::btree_set<uint32_t> topic_ids;
    size_t groups = 0;
    absl::btree_set<uint64_t> taken_back;  // ids of topics and groups
  };
  MadeInRound made_in_round_ ABSL_GUARDED_BY(common::kShardThread);
  // Groups that this process has made because a client named them, with their first version.
  absl::btree_map<std::string, uint64_t> made_automatically_ ABSL_GUARDED_BY(common::kShardThread);
  absl::btree_set<std::string> groups_being_deleted_ ABSL_GUARDED_BY(common::kShardThread);
  absl::btree_set<uint32_t> topics_being_deleted_ ABSL_GUARDED_BY(common::kShardThread);

  OffsetStatus counts_ ABSL_GUARDED_BY(common::kShardThread);  // only the counts
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_CORE_H_
