#ifndef FULMAR_OFFSET_OFFSET_CORE_H_
#define FULMAR_OFFSET_OFFSET_CORE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/index/ports.h"
#include "services/index/store/kv_store.h"
#include "services/log/api/replica_control.h"
#include "services/log/api/replicated_log.h"
#include "services/offset/core/options.h"
#include "services/offset/ledger.h"
#include "services/offset/state/offset_state.h"
#include "services/offset/state/recovery_record.h"

namespace fulmar::offset {

struct OffsetStatus {
  bool serving = false;  // leads, and its log is healthy
  absl::Status health;   // why not
  log::ReplicaGroup replicas;
  log::LogStats log;
  index::KvStore::Stats index;
  OffsetState::Sizes sizes;
  Ledger::Counts ledger;
  std::vector<std::string> shards_in_use;   // that have ever claimed, and are not drained; only the leader says them
  std::vector<std::string> awaited_shards;  // as Recovery::Awaited(); likewise
  std::map<std::string, Loss> losses;       // likewise
  std::vector<index::DeletedRow> stuck_deletions;  // as Names::Stuck(); likewise
  uint64_t claims = 0, writes = 0, written_entries = 0, fenced = 0, dropped_entries = 0, definition_changes = 0,
           compactions = 0;
};

class OffsetParts;

// The offset service: progress of every group, and the one authority for definitions, on a replicated log of its own.
// This class only brings each call to the part that has its rules. README.md lists them.
// Owns:    the log and the parts (offset_parts.h). Borrows: Env, which outlives it.
// Threads: any may call. Everything happens on the shard executor; callbacks run there, never inside the call, and must
//          not block. Long lists, large claims and the first events of a watch come on a reader thread instead. Watches
//          end from any thread.
// Answers: a change is answered when it is durable and committed, in the order of arrival per object. Requests that
//          come before this replica knows who leads wait for it up to start_grace. Then they get Unavailable, as they
//          do on a follower.
// Fencing: a claim with a term below the newest one, and a write with another term than the claimed one, get
//          FailedPrecondition.
// Crash:   what was answered is there. The index may be deleted: the log fills it again, with the same bytes.
// Stop:    destroy only after Stop()'s callback ran, or after the executors are dead.
class OffsetCore final : public index::ProgressStore,
                         public index::DefinitionStore,
                         public LedgerStore,
                         public log::ReplicaControl {
 public:
  using Env = OffsetEnv;

  // Blocking recovery, before the executors run anything of ours. Errors: as ReplicatedLog::Open; FailedPrecondition or
  // DataLoss of the index: remove its folder, the log fills a new one.
  static absl::StatusOr<std::unique_ptr<OffsetCore>> Open(OffsetCoreOptions options, Env env);
  ~OffsetCore() override;

  void Start();
  // Refuses what is new, finishes what was accepted; `done` on the shard executor. Twice is fine. Flush the store
  // afterwards to make the next start quick.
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
  // The cluster's, as far as this replica has applied its log. 0: the service is new, and no shard has come yet. Any
  // thread.
  uint32_t format_version() const;
  // For watchers that can go to another replica. Only the leader is sure to have every change: a follower may be empty
  // or cut off, and a copy of the leader's index replaces its state without an event. So `end_watches` runs, on the
  // shard executor, when this replica stops leading, and instead of the first events of a watch that begins while it
  // does not lead.
  void WatchOnlyAtLeader(std::function<void()> end_watches);

  // Comes before each call of a shard in another process, unless that call names the shard itself. See
  // ProgressStore::Introduce(). Errors: Unavailable.
  void CheckCaller(index::ShardLog shard, Term term, index::DoneStatus done);

  // ProgressStore.
  void Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadGroup(index::ShardLog shard, Term term, std::string group,
                 index::Done<std::vector<index::QueueProgress>> done) override;
  void Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries,
             index::DoneStatus done) override;
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override;
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance,
                   index::Done<bool> done) override;

  // DefinitionStore.
  void EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void AutoCreateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) override;
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override;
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
  void Remind(index::Definitions known, index::DoneStatus done) override;
  void AcceptLoss(std::string log, index::DoneStatus done) override;
  void PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) override;
  void ListSubscriptions(index::SubscriptionPage page,
                         index::Done<std::vector<index::SubscriptionDefinition>> done) override;
  void RaiseFormat(uint32_t version, index::DoneStatus done) override;
  // `on_event` must not block; the handle is not destroyed from inside it.
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version,
                                          absl::AnyInvocable<void(index::DefinitionEvent)> on_event) override;

  // LedgerStore.
  void LedgerBegin(offset::LedgerBegin begin, index::Done<LedgerBegun> done) override;
  void LedgerComplete(offset::LedgerComplete complete, index::Done<LedgerEntry> done) override;
  void LedgerAbandon(std::string group, std::string key, uint64_t token, index::DoneStatus done) override;
  void LedgerGet(std::string group, std::string key, index::Done<LedgerEntry> done) override;

 private:
  explicit OffsetCore(std::unique_ptr<OffsetParts> parts);

  const std::unique_ptr<OffsetParts> parts_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_CORE_H_
