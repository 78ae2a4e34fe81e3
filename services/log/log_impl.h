#ifndef FULMAR_LOG_LOG_IMPL_H_
#define FULMAR_LOG_LOG_IMPL_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/log/api/replicated_log.h"
#include "services/log/format/log_start.h"
#include "services/log/format/raft_state.h"
#include "services/log/raft/lease.h"
#include "services/log/raft/raft_core.h"
#include "services/log/raft/stalled_peers.h"
#include "services/log/replicas/catch_up_pace.h"
#include "services/log/replicas/commit_note.h"
#include "services/log/replicas/fitness.h"
#include "services/log/replicas/log_replacer.h"
#include "services/log/replicas/own_vitals.h"
#include "services/log/replicas/past_begins.h"
#include "services/log/replicas/repairer.h"
#include "services/log/replicas/replica_disks.h"
#include "services/log/replicas/roster_keeper.h"
#include "services/log/replicas/segment_intake.h"
#include "services/log/replicas/store_giver.h"
#include "services/log/replicas/store_intake.h"
#include "services/log/storage/append_queue.h"
#include "services/log/storage/cold_reader.h"
#include "services/log/storage/entry_cache.h"
#include "services/log/storage/owned_tasks.h"
#include "services/log/storage/recovery.h"
#include "services/log/storage/segment_table.h"
#include "services/log/storage/segment_writer.h"
#include "services/log/storage/space_keeper.h"

namespace fulmar::log {

// The log behind ReplicatedLog::Open(). Everything here runs on the shard executor; what blocks is sent to the writer or
// the reader as a task that owns what it needs and posts its result back.
//
//   Append ──► queue_ ──propose──► core_ ──ready──► jobs_ ──► writer: write [answer kAsync] sync      (small jobs: AsyncWrites, no thread)
//                                                               │
//   done(kSync) ◄── Apply ◄── committed ◄── core_ ◄──persisted──┘
//
// One job is with the writer at a time; what is appended meanwhile becomes the next entry. With other replicas, an entry is on its way to them
// while the writer has it.
class LogImpl final : public ReplicatedLog, private OwnedTasks {
 public:
  struct Parts {
    std::unique_ptr<common::File> lock;
    RaftState state;
    RecoveredLog recovered;
    std::unique_ptr<RaftCore> core;
    std::shared_ptr<SegmentWriter> writer;
  };
  LogImpl(LogOptions options, Env env, StateMachine& machine, AppliedPoint applied, Parts parts);
  ~LogImpl() override = default;

  void Start() override;
  void Append(RecordType type, std::string body, Durability durability, AppendClass append_class,
              AppendDone done) override;
  void AppendRun(const RecordRun& run, Durability durability, AppendClass append_class, AppendDone done) override;
  absl::Status CanAppend(uint64_t bytes, AppendClass append_class) const override;
  std::optional<common::SharedBytes> TryRead(LogPosition position) override;
  std::optional<common::SharedBytes> TryRead(LogPosition position, uint32_t length) override;
  void Read(LogPosition position, uint32_t length, ReadDone done) override;
  std::vector<SegmentInfo> Segments() const override { return segments_.Infos(); }
  void RemoveSegmentsBelow(LogPosition position) override;
  LogStats Stats() const override;
  bool HoldsLease() const override;
  void Step(ReplicaMessage message) override;
  ReplicaGroup Replicas() const override;
  const History& history() const override { return state_.roster.history; }
  void JoinCluster(uint64_t cluster) override;
  void ChangeMembers(std::vector<MemberChange> changes, absl::AnyInvocable<void(absl::Status) &&> done) override;
  absl::Status TransferLeader(uint64_t id) override;
  void SetSymptom(Symptom symptom, bool is_present) override { own_vitals_.Set(symptom, is_present); }
  void Stop(absl::AnyInvocable<void() &&> done) override;

 private:
  // A job for the writer and what follows when it is done.
  struct Job {
    WriteJob write;
    uint64_t ready_number = 0;  // of the Raft engine; 0: none to report
    LogPosition end;            // of the log, when this is written
    LogIndex last_index;
    bool early = false;         // holds records that are answered after the write
    uint64_t truncations = 0;   // of the log before this was laid out
  };
  // A payload from the leader, until its entry is laid out.
  struct Incoming {
    common::SharedBytes bytes;
    LogPosition position;
    CheckedPayload checked;
  };

  // --- The pump: moves everything that can move. Posted, never called from a callback.
  void SchedulePump();
  void Pump();
  void ProposeNext();
  // Whether an entry of so many bytes, with its header, fits into what is prepared and leaves room for Raft's own entries.
  bool FitsReserve(uint64_t frame_bytes) const;
  void TakeReadies();
  void HandleReady(const RaftReady& ready);
  void StartNextJob();
  void AdvanceDue();
  void ApplyCommitted();

  // --- Raft's output.
  void OnRole(RaftRole role);
  void LayOut(const RaftReady& ready, Job& job);
  Entry ToEntry(const RaftEntry& raft_entry);
  void TruncateTo(LogIndex first_void, Job& job);
  RaftState CurrentState() const;
  void WriteState();  // into raft.state, after the jobs that wait

  // --- The other replicas (log_impl_replicas.cc).
  void OnPeers();
  void Send(const RaftMessage& message);
  int64_t MostUnwritten() const;
  uint64_t FrameBytesWith(const ReplicaMessage& message) const;
  void RenewLease();
  void OnLeaseRound(std::string_view context);
  void ServeLaggards();
  void OnReadForLaggards(LogIndex first, absl::StatusOr<ColdReader::Run> run);
  void OfferStart();
  void FollowBegin();
  absl::Status LeavesMajority(const std::vector<MemberChange>& changes) const;
  bool AdmitSender(const ReplicaMessage& message);
  bool AwaitsMigration() const { return machine_.FormatVersion() < kOldestRunningFormat; }
  void LogRoster();
  void SettleChange(LogIndex applied);
  void FailChange(const absl::Status& why);
  bool HandOver();
  bool TakesPart(const RaftPeer& peer) const;
  void HandOverIfAiling();
  void ReplaceLog();
  void OnReplaced(const BeginOffer& offer, absl::Status status);
  bool DeniesAcknowledged(const ReplicaMessage& message) const;
  bool AdmitOffer(ReplicaMessage& message);
  bool SharesFarSegments() const { return env_.far != nullptr && env_.far->segments != nullptr; }
  void ApplyFromBegin();
  void OnStoreChunk(StoreChunk chunk);
  void WeighDisks();
  void NoteCommit();
  void OnCommitNoted();
  const Entry* FindToSend(LogIndex index) const;
  PastBegins::Begin BeginFor(uint64_t follower) const;
  void LinkToPrevious(ReplicaMessage& message) const;

  // --- The writer.
  void GiveToWriter(Job job);
  void WriteAsync(std::unique_ptr<Job> job);
  void OnWritten(LogIndex last);
  void OnJobDone(Job job, absl::Status status);
  void OnDurable(const Job& job);
  void OnUnsynced(const Job& job);
  void AnswerEarly(LogIndex last);

  // --- Applying.
  void ApplyEntry(const Entry& entry);
  void ReadForApply();
  void OnReadForApply(absl::StatusOr<ColdReader::Run> run);
  void ApplyMembers(LogIndex index, Term term, std::string_view change);
  void FinishBatch(Batch batch);
  void ForgetOldEntries();
  void StartReads();

  // --- Failing and stopping.
  // A broken disk, or damage. But a full one that is met while stopping is no fault: it ends the log as a kill would.
  void Fault(const absl::Status& why);
  void GiveUp(const absl::Status& why);
  void FailQueue(const absl::Status& why);
  void FailProposed(const absl::Status& why);
  void FailLater(AppendDone done, absl::Status why);
  void MaybeFinishStop();
  void Tick();
  void LogWarnings();
  void RequestSync();

  bool Announced() const { return announced_term_.has_value(); }
  LogIndex LastSettled() const { return replacement_.has_value() ? LogIndex() : std::min(committed_, durable_index_); }
  LogIndex LastApplied() const { return {next_apply_.next_index.value - 1}; }

  const LogOptions options_;
  const Env env_;
  StateMachine& machine_;
  const std::unique_ptr<common::File> lock_;
  const std::unique_ptr<RaftCore> core_;
  const std::shared_ptr<SegmentWriter> writer_;      // belongs to the job under way
  const std::shared_ptr<ColdReader> cold_;           // used on the reader executor

  // What was laid out, written or not.
  SegmentTable segments_;
  SpaceKeeper space_;
  EntryCache cache_;
  LogPosition end_;
  LogIndex last_index_;
  Term last_term_;
  int64_t last_time_ms_;
  std::optional<Term> timed_term_;  // in which this replica last gave a record its time
  LogPosition durable_end_;
  LogIndex durable_index_;
  std::deque<EntryMeta> tail_;  // the last committed entry, and those behind it, which may turn out void; without payloads
  uint64_t truncations_ = 0;

  // Raft.
  RaftRole role_ = RaftRole::kFollower;
  RaftState state_;                       // what raft.state holds, or will after the jobs under way
  std::optional<Term> announced_term_;    // OnLeader was called for it
  LogIndex committed_;
  absl::btree_map<std::pair<int64_t, int64_t>, Incoming> incoming_;  // by index, term

  // The other replicas.
  uint64_t leader_ = 0;
  absl::Duration heard_ = -absl::InfiniteDuration();  // steady time of the last message of another replica
  bool has_peers_ = false;
  mutable Lease lease_;                          // ends by being looked at
  std::optional<LogStart> start_;                // what a replica that lags too far begins with; none: no entry is applied yet
  std::optional<LogStart> offered_start_;
  LogIndex at_hand_from_;                        // what the Raft core believes
  absl::btree_set<LogIndex> laggards_;           // followers need entries from here on that only the files have
  bool reading_for_laggards_ = false;
  CatchUpPace catch_up_pace_{options_.catch_up_bytes_per_second};
  LogIndex unreadable_;                          // where the last read for them began, if it failed
  absl::btree_map<LogIndex, LogCursor> laggard_cursors_;  // where the last reads ended
  std::vector<Entry> read_for_laggards_;         // until the next messages are out
  int64_t before_laggards_ms_ = 0;               // the time of the entry before those
  LogPosition leader_begin_;                     // nobody needs what lies before, once this is applied:
  LogIndex leader_begin_since_;
  PastBegins begins_;                            // of this leader
  LogIndex leader_applied_;        // as a leader said last
  LogPosition followed_begin_;                   // and up to here it is gone here, too, but for the segment that reaches behind it
  struct Change {
    RaftCore::Place place;
    absl::AnyInvocable<void(absl::Status) &&> done;
    bool is_of_roster = false;  // it changes nothing else, so a caller's change waits for it instead of being refused
  };
  std::optional<Change> change_;                 // of members, under way
  RosterKeeper roster_{state_};
  std::optional<RaftReady> replacement_;         // says that the log begins anew; the rest of it waits
  LogCursor replaced_at_;                        // the first entry that followed; far segments may lie before it
  uint64_t replaced_ready_ = 0;                  // until it is durable, Raft must not hear that its begin is applied
  LogReplacer replacer_;
  SegmentIntake segment_intake_{options_, env_};
  StoreGiver store_giver_;
  StoreIntake store_intake_;
  ReplicaDisks disks_;
  CommitNote commit_note_{options_.dir, env_, {.on_written = [this] { OnCommitNoted(); }, .on_ready = [this] { NoteCommit(); }}};
  Repairer repairer_{options_, env_, {segments_, state_, writer_, cold_}, {.settled = [this] { return LastSettled(); }, .on_change = [this] { SchedulePump(); }}};
  StalledPeers stalled_;
  OwnVitals own_vitals_{options_, env_.clock};
  absl::btree_map<uint64_t, Vitals> others_vitals_;  // by replica, as they said last
  HandoverPace handover_pace_;
  uint32_t silent_ticks_ = 0;                    // for so long it sends nothing, so that the others elect one of themselves
  std::optional<absl::Duration> insist_at_;      // when this leader stops waiting for StateMachine::PrepareHandover()
  absl::Status others_full_;                     // why this leader takes no user records although its own disk has space
  std::optional<absl::Duration> hand_over_until_;  // when stopping

  // Appends.
  AppendQueue queue_;
  std::deque<Batch> proposed_;  // by index
  uint64_t pending_bytes_ = 0;  // of records not answered for good
  uint64_t queued_of_users_ = 0;  // bytes, since the queue was last empty

  // The writer.
  std::deque<Job> jobs_;
  bool job_under_way_ = false;
  bool unsynced_ = false;           // something was written and not synced
  Job unsynced_job_;                // the last of those
  bool sync_due_ = false;
  common::Executor::TimerId sync_timer_ = 0;
  LogIndex early_upto_;             // kAsync records up to here are to be answered
  LogIndex early_answered_;         // and up to here they are

  // Applying.
  EntryMeta due_;                   // committed entries up to this one are applied and noted now; later ones gather
  bool all_due_ = true;             // at the next turn of the pump
  LogCursor next_apply_;
  std::deque<Entry> read_ahead_;    // entries for Apply that are no longer in the cache
  bool reading_for_apply_ = false;
  std::vector<RecordView> views_;           // scratch
  std::vector<AppliedRecord> records_;      // scratch

  // Life.
  LogIndex core_applied_;  // what the Raft core believes; more than is applied during a replay
  LogIndex forgotten_;     // by the Raft core, up to here
  bool started_ = false, pump_scheduled_ = false, pumping_ = false;
  bool stopping_ = false, closing_written_ = false, stopped_ = false;
  common::Executor::TimerId tick_timer_ = 0;
  std::vector<absl::AnyInvocable<void() &&>> stop_done_;
  int64_t reads_under_way_ = 0;
  // What one task of the shard wants from files goes to the readers together: waking a thread costs more than reading a record.
  struct GatheredReads {
    ColdReader::Neighbours what;
    std::vector<ReadDone> done;  // for each place
  };
  std::vector<GatheredReads> gathered_;
  // `counted_bytes` are part of read_bytes_ until the callers have their records.
  void StartRead(GatheredReads reads, uint64_t counted_bytes);
  void StartWaitingReads();
  // Reads of this disk wait here while those before them take much memory: readers are faster than the callers can pass records on.
  std::deque<GatheredReads> waiting_reads_;
  uint64_t read_bytes_ = 0;
  std::vector<LogPosition> damaged_at_start_;
  absl::Status fault_;
  uint64_t appended_records_ = 0, appended_bytes_ = 0, syncs_ = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_LOG_IMPL_H_
