#ifndef FULMAR_LOG_REPLICATED_LOG_H_
#define FULMAR_LOG_REPLICATED_LOG_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "services/common/base/bytes.h"
#include "services/common/base/format_version.h"
#include "services/common/base/history.h"
#include "services/common/base/ids.h"
#include "services/common/files/async_writes.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"
#include "services/common/system/random.h"
#include "services/common/threads/executor.h"
#include "services/log/api/log_transport.h"
#include "services/log/api/store_copy.h"
#include "services/log/format/record.h"

namespace fulmar::log {

// Where a record lies. `length` counts the record's body bytes.
struct RecordPlace {
  LogIndex index;         // of its entry
  Term term;
  LogPosition position;   // of the record itself: what Read() takes
  uint32_t length = 0;
};

// Records that their owner writes straight into an entry. Both functions run inside the append, and must not call the log.
struct RecordRun {
  RecordType type;
  size_t count = 0;         // at least 1
  uint64_t body_bytes = 0;  // of all
  absl::FunctionRef<size_t(size_t index)> size_of;
  absl::FunctionRef<void(size_t index, char* body)> write;  // once for each, in order
};

struct AppliedRecord {
  RecordType type;
  LogPosition position;
  common::SharedBytes body;  // in Apply(), valid only during the call: it holds no reference, which would cost two atomic operations
};

// One committed and durable Raft entry: the records that were appended together.
struct AppliedEntry {
  LogIndex index;
  Term term;
  LogPosition end;  // first byte behind the entry
  absl::Time time;  // the leader's wall clock when it laid the entry out; never goes back, but see LogOptions::wrong_time
  absl::Span<const AppliedRecord> records;
};

inline bool SaysMoreThanSightings(const AppliedEntry& entry) {
  return std::ranges::any_of(entry.records, [](const AppliedRecord& record) { return record.type != RecordType::kSighting; });
}

// Up to where a state machine has applied the log; stored by it with its state.
struct AppliedPoint {
  LogIndex index;        // 0: nothing
  Term term;
  LogPosition position;  // end of that entry
};

struct SegmentInfo {
  LogPosition base;
  LogPosition end;
  LogIndex first_index;
  uint64_t file_bytes = 0;
  absl::Time last_entry_time;  // InfinitePast when it holds no entry yet
  bool sealed = false;         // the open segment is never removed
};

// What a log drives. Every call runs on the shard executor.
class StateMachine {
 public:
  virtual ~StateMachine() = default;
  // Each entry after the applied point given to Open, in order, once.
  virtual void Apply(const AppliedEntry& entry) = 0;
  // This replica leads `term` and has applied every entry of earlier terms: it may append and serve.
  virtual void OnLeader(Term term) = 0;
  virtual void OnFollower(Term term) = 0;
  // A write or sync failed, or replay met damage: nothing is accepted any more. At most once.
  virtual void OnFault(const absl::Status& why) = 0;
  // Space ran out (true) or came back (false) for user records.
  virtual void OnSpace(bool exhausted) = 0;
  // This replica leads and, after a time in which that was not sure, nobody else can again: what waited for HoldsLease() may go on.
  virtual void OnLease() {}
  // This leader has an ailment. True: the state machine saves what the voter `to` needs, and then calls TransferLeader(). False: the log does so at once.
  virtual bool PrepareHandover(uint64_t /*to*/) { return false; }
  // The leader's log begins at `begin`, and all that it said again for what lies before is applied here: once the store is durable up to
  // there, RemoveSegmentsBelow() may follow. Repeated until it did. Followers only.
  virtual void OnLeaderBegin(LogPosition /*begin*/) {}
  // This replica is too far behind, and its log is about to begin anew behind entries that nobody has any more: forgets all that was applied,
  // durably, and calls `done` on the shard executor. Apply() goes on from the new begin. Followers only.
  virtual void Forget(absl::AnyInvocable<void() &&> done) = 0;
  // What was applied, for such a replica: so it need not do that again. Null: it has to. Leaders only.
  virtual std::unique_ptr<StoreReader> ReadStore() { return nullptr; }
  // The format version of what was applied. Below kOldestRunningFormat, a leader changes neither members nor roster. Cheap.
  virtual uint32_t FormatVersion() const { return kNewestFormatVersion; }
  // The other end, on that replica, after Forget(). Null: Apply() gets every entry.
  virtual std::unique_ptr<StoreWriter> WriteStore() { return nullptr; }
  // The writer has finished: the store knows the log up to `applied`, and Apply() goes on behind that.
  virtual void OnStoreWritten(LogIndex /*applied*/) {}
  // Not OK: it cannot take what users send now, whose appends are refused with this. Internal records go on. Cheap: asked for each append.
  virtual absl::Status TakesUserRecords() const { return absl::OkStatus(); }
  // False: it has no memory for any more. A leader refuses internal records too, and a follower drops entries, which the leader sends again. Cheap.
  virtual bool TakesEntries() const { return true; }
};

// Of free bytes on the disk; 0: none.
struct Watermarks {
  uint64_t warn = 0;
  uint64_t refuse = 0;   // below it, user records are refused
  uint64_t protect = 0;  // no new segment is made that would leave less: the disk counts as full
};

struct LogOptions {
  std::string dir;                       // holds segments/, raft.state, LOCK
  std::string shard_name;                // stored in every segment, checked at Open
  uint64_t node_id = 1;                  // Raft id of this replica
  std::vector<uint64_t> voters = {1};    // of a new shard; an existing one knows its own; none: a leader will tell this new replica
  int64_t segment_bytes = 256 << 20;
  int64_t cache_bytes = 64 << 20;        // recent entries kept in memory for reads
  int64_t max_batch_bytes = 4 << 20;     // of one entry (a single larger record makes an entry of its own)
  int64_t max_pending_bytes = 64 << 20;  // user records waiting for append; above: ResourceExhausted
  int32_t spare_segments = 1;            // zero-filled ahead; also the reserve of internal records when the disk is full
  Watermarks watermarks;
  uint64_t room_to_lead = 0;             // a leader with fewer free bytes hands over to replicas that have room; 0: it never does
  bool keeps_room_to_clean = false;      // user records stop while the state machine can still copy a whole segment forward
  bool may_migrate = false;              // its leader may raise an old format version (migration.h)
  // Times never go back, unless the last entry has this one, in seconds since 1970. Then a new leader goes on with its clock.
  int64_t wrong_time = 0;
  absl::Duration async_flush_interval = absl::Milliseconds(20);
  absl::Duration space_retry_interval = absl::Milliseconds(500);
  // From the end of one check of the whole log to the next; 0: none is made. The first begins after a minute, or after this if it is shorter.
  absl::Duration scrub_interval = absl::ZeroDuration();
  std::function<bool(const std::string& path)> has_moved = nullptr;  // whether a segment is in object storage, and so left out of checks; it may block
  absl::Duration tick_interval = absl::Milliseconds(100);  // Raft tick
  // With other replicas:
  uint32_t election_ticks = 10;          // a follower campaigns after [n, 2n) ticks without a leader; a lease is two ticks shorter than n
  uint32_t max_inflight_messages = 64;   // on their way to one follower
  int64_t max_message_bytes = 1 << 20;   // of payload; one entry may be larger
  int64_t catch_up_bytes_per_second = 100 << 20;  // read from the files for followers that lag, beyond what is appended meanwhile
};

// One replica of the shard, as the leader knows it.
struct ReplicaState {
  uint64_t id = 0;
  bool voter = false;
  bool active = false;  // was heard of lately
  LogIndex matched;     // durable there
  DiskReport disk;      // as it said last
  Vitals vitals = {};   // likewise
  Ailment ailment = Ailment::kNone;
};
struct ReplicaGroup {
  uint64_t own = 0;
  uint64_t leader = 0;     // 0: none is known here
  Term term;
  History history = {};
  bool has_log = false;    // at least one entry; without any it is new, or has lost its disk
  bool offered_log = false;  // a leader offers it a new log, which it is preparing to take
  bool following = false;  // another one leads, and this one lacks little of what that has applied: it could take over
  std::vector<ReplicaState> replicas;  // by id; what is said of others is true on the leader only
  bool changing = false;               // a change of members is under way
  uint64_t successor = 0;  // on the leader: the fittest of the other voters that take part; 0: none does
};

struct MemberChange {
  enum class Kind : uint8_t { kAddLearner, kAddVoter, kRemove };  // a voter that is added as a learner becomes one
  Kind kind = Kind::kAddLearner;
  uint64_t id = 0;
  bool retires = false;  // with kRemove: no member gets this id again
};

struct LogStats {
  LogIndex first_index, last_index, committed, applied;
  Term term;
  bool leader = false;
  LogPosition begin, end, applied_end;
  uint64_t pending_bytes = 0, cached_bytes = 0, segment_files = 0, disk_bytes = 0;
  uint64_t appended_records = 0, appended_bytes = 0, syncs = 0;
  absl::Time last_time;     // of the last entry
  uint64_t room_bytes = 0;  // what internal records can still take; it is known only with LogOptions::keeps_room_to_clean
  LogPosition local_begin;               // the segments below have moved to object storage
  uint64_t free_for_users = INT64_MAX;   // what user records can still take, as of the last second
  bool space_exhausted = false;
  absl::Status shortage;  // not OK: a write waits for file descriptors or memory, and user records are refused
  absl::Status no_new_segment;  // not OK: something other than a full disk or a shortage keeps the log in its open segment
  bool space_low = false;  // below Watermarks::warn
  absl::Status space;  // why user records are refused, when disks are full: this replica's, or those of too many others
  absl::Status fault;  // OK unless poisoned
  absl::Status damage;         // the first place in its files that is damaged and not repaired, with file and byte
  bool beyond_repair = false;  // other replicas' bytes do not help there, so only a new log does
  uint64_t repairs = 0;        // places that were repaired since the start
};

// Observes what the log does, for metrics; called on the writer executor, must be cheap.
class LogObserver {
 public:
  virtual ~LogObserver() = default;
  virtual void OnSync(absl::Duration took, uint64_t bytes, uint64_t records) = 0;
};

class FarSegments;

// Old segments may lie where reads take long, or hang. They get threads of their own, so that they hold up neither other reads nor the next spare.
struct FarReader {
  common::Executor& executor;
  std::atomic<int64_t> below{0};  // the segments that begin below this position
  FarSegments* segments = nullptr;  // null: a replica that begins anew gets their entries
  // A follower takes no more entries once its log has reached this position, because older ones must leave its disk first.
  std::atomic<int64_t> room{INT64_MAX};
};

// Others read the files of a log too, such as an upload or a backup. If they meet damage, the log checks that segment at
// its next tick, and repairs it. A report may displace an earlier one, whose reader meets its damage again. Any thread.
class DamageReports {
 public:
  void Report(LogPosition position) { position_ = position.value; }
  std::optional<LogPosition> Take() {
    const int64_t position = position_.exchange(kNone);
    return position == kNone ? std::nullopt : std::optional(LogPosition{position});
  }

 private:
  static constexpr int64_t kNone = -1;
  std::atomic<int64_t> position_ = kNone;
};

// What a log and its state machine borrow of the process; all of it outlives them.
struct LogEnv {
  common::Files& files;
  common::Clock& clock;
  common::Random& random;
  common::Executor& shard;
  common::Executor& writer;
  common::Executor& reader;
  LogObserver* observer = nullptr;
  LogTransport* transport = nullptr;  // to the other voters; none is needed by a single one
  // For small writes, which then need no turn of `writer`. Its writes are done before the log has stopped.
  common::AsyncWrites* async = nullptr;
  FarReader* far = nullptr;
  DamageReports* damage_reports = nullptr;

  common::Executor& ReaderOf(LogPosition segment) const { return far != nullptr && segment.value < far->below ? far->executor : reader; }
};

// The replicated, append-only record log of one shard: raft-rs decides, our segments store.
// Owns:    the files under options.dir, the Raft core, the entry cache.
// Borrows: everything in Env, the state machine; all outlive it.
// Threads: unless said otherwise, calls are made on the shard executor and never wait for the disk.
//          Blocking file work runs on `writer` (one serial executor), cold reads on `reader`.
// Crash:   Open() cuts a torn tail, and refuses to start on damage before it, naming file and byte, unless other replicas can repair that.
// Stop:    destroy only after Stop()'s callback ran, or (crash in a simulation) after the executors are dead.
class ReplicatedLog {
 public:
  using Env = LogEnv;

  // Recovers what is on disk; blocking, on any thread, before anything else runs. No entry is applied yet.
  // `applied`: what the state machine's store already holds; {} replays from the oldest segment.
  // Errors: DataLoss (damage in the middle; an applied point that the log does not hold), Unavailable (locked), as Files.
  static absl::StatusOr<std::unique_ptr<ReplicatedLog>> Open(LogOptions options, Env env, StateMachine& machine,
                                                             AppliedPoint applied);
  virtual ~ReplicatedLog() = default;

  // Replays entries behind the applied point, starts ticking, campaigns at once when this is the only voter.
  virtual void Start() = 0;

  // `done` runs exactly once on the shard executor, with no Apply under way, at the moment that `durability` names.
  // Errors: ResourceExhausted (pending bytes or disk space; retry later), Unavailable (not leader, stopping),
  //         DataLoss (poisoned), Aborted (lost leadership before commit: the record may or may not survive).
  using AppendDone = absl::AnyInvocable<void(absl::StatusOr<RecordPlace>) &&>;
  virtual void Append(RecordType type, std::string body, Durability durability, AppendClass append_class,
                      AppendDone done) = 0;
  // The same for all records of `run` or none; it needs CanAppend(run.body_bytes). They follow each other in one entry, each after its
  // kRecordHeaderBytes, and `done` gets the place of the first. A run above max_batch_bytes makes an entry of its own.
  virtual void AppendRun(const RecordRun& run, Durability durability, AppendClass append_class, AppendDone done) = 0;

  // OK when Append would accept a user record of `bytes` now; else the error it would give. Any cost-free moment.
  virtual absl::Status CanAppend(uint64_t bytes, AppendClass append_class) const = 0;

  // The body of the record at `position` if its entry is still in memory.
  virtual std::optional<common::SharedBytes> TryRead(LogPosition position) = 0;
  // The same without computing the checksum again, for callers that know the length of the body and check what it says.
  virtual std::optional<common::SharedBytes> TryRead(LogPosition position, uint32_t length) = 0;
  // From memory or file, checksum verified; `done` runs on the shard executor.
  // A read that meets damage waits a few seconds for its repair (replicas/repairer.h).
  // Errors: NotFound (removed by retention), DataLoss (checksum, with file and byte).
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<common::SharedBytes>) &&>;
  virtual void Read(LogPosition position, uint32_t length, ReadDone done) = 0;

  virtual std::vector<SegmentInfo> Segments() const = 0;
  // Removes (recycles) every sealed segment that ends at or below `position`; the caller has re-appended what lived
  // only there, and its store is durable beyond it. No-op for segments above.
  virtual void RemoveSegmentsBelow(LogPosition position) = 0;

  virtual LogStats Stats() const = 0;

  // Whether nobody else can lead now, so that messages may be handed out and reads be answered. Asked right before each answer, since the
  // process may have been frozen since the last time.
  virtual bool HoldsLease() const = 0;

  // A message of another replica, as its transport was given it.
  virtual void Step(ReplicaMessage message) = 0;
  virtual ReplicaGroup Replicas() const = 0;
  virtual const History& history() const = 0;
  // A leader soon stores this cluster in its history. Callers repeat it until history() has it.
  virtual void JoinCluster(uint64_t cluster) = 0;
  // Several changes take effect together. `done` on the shard executor when they have, or never will.
  // Errors: Unavailable (not the leader, not migrated, or a change is under way), InvalidArgument (no such change can be made),
  //         FailedPrecondition (a learner that lags too far to vote), AlreadyExists (a retired id), Aborted (lost leadership: it may or may not happen).
  virtual void ChangeMembers(std::vector<MemberChange> changes, absl::AnyInvocable<void(absl::Status) &&> done) = 0;
  // Asks the voter `id` to lead as soon as it has everything. What comes of it is seen by OnFollower(); without it, this replica goes on.
  // Errors: Unavailable (not the leader), NotFound (no such voter).
  virtual absl::Status TransferLeader(uint64_t id) = 0;
  // The other replicas hear of the symptom. A leader that does clearly worse than they do hands over (replicas/fitness.h).
  virtual void SetSymptom(Symptom symptom, bool is_present) = 0;

  // Refuses new appends, finishes what was accepted, hands leadership over, syncs; `done` on the shard executor. Twice is fine.
  virtual void Stop(absl::AnyInvocable<void() &&> done) = 0;
};

// Reads a log's records without opening it for writing, for tests that compare it with something else: calls `visit` for each entry in order
// until it returns false. Blocking. Errors as Open.
absl::Status ScanLog(common::Files& files, const std::string& dir,
                     absl::AnyInvocable<bool(const AppliedEntry&)> visit);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICATED_LOG_H_
