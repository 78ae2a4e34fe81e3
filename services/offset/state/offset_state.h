#ifndef FULMAR_OFFSET_OFFSET_STATE_H_
#define FULMAR_OFFSET_OFFSET_STATE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/base/ids.h"
#include "services/common/threads/long_work.h"
#include "services/index/format_record.h"
#include "services/index/store/kv_store.h"
#include "services/index/ports.h"
#include "services/index/subscription_table.h"
#include "services/log/api/replicated_log.h"
#include "services/offset/state/deleted_table.h"
#include "services/offset/state/ledger_records.h"
#include "services/offset/state/records.h"
#include "services/offset/state/recovery_record.h"

namespace fulmar::offset {

struct ShardClaim {
  Term term;
  bool draining = false;  // no new topic begins on the shard
};

// What the offset service's log says: definitions and claims in memory and in the index, progress and the ledger in the index alone.
// A pure function of the log: the same records give the same memory and the same bytes in the index, also when the log has
// lost a prefix whose live state was appended again behind it.
// Borrows: the store. Threads: the shard executor.
class OffsetState {
 public:
  template <class T>
  struct Held {
    T value;
    LogPosition position;  // of the newest record that says it
  };

  // `max_deletions` newest deletions are remembered for watchers.
  OffsetState(index::KvStore& kv, size_t max_deletions) : kv_(kv), max_deletions_(max_deletions), ledger_(kv) {}

  // Reads what the index holds. DataLoss: it is damaged; rebuild it.
  absl::Status Load();
  // For work that is too long for the shard: a copy of the definitions as they are now, to be made on any thread. `kinds` are first bytes of the index's keys.
  // The copy reads progress from the index as it is later.
  using Copy = absl::AnyInvocable<absl::StatusOr<std::unique_ptr<const OffsetState>>() &&>;
  static constexpr std::string_view kAllKinds = "DRWgknstvx";
  Copy CopyOf(std::string_view kinds) const;

  // Applies one entry; calls `publish` for each change of a definition, in order, after the index has the entry.
  // A record that cannot be read is our bug or damage that every checksum missed: DataLoss, and nothing more may be applied.
  absl::Status Apply(const log::AppliedEntry& entry, const std::function<void(const index::DefinitionEvent&)>& publish);

  // The progress of deleted topics goes in slices, because it lies between that of all others, and so do the subscriptions of a crowded one. Apply() does the first one. Nothing reads or carries what is left.
  bool sweeps() const { return moves_progress() || !swept_topics_.empty() || subscriptions_.has_void_rows(); }
  // The same slices move the progress of a group that has got another name (progress_moves.cc). Readers see it under the new name at once.
  bool moves_progress() const { return move_.has_value(); }
  void SweepSome();
  bool IsOfDeletedTopic(const index::QueueProgress& progress) const { return progress.topic_id != 0 && !HasTopicId(progress.topic_id); }

  // These also find deleted ones, which have hidden names. Topics(), Groups() and GetSizes() leave those out.
  const index::TopicDefinition* FindTopic(std::string_view name) const;
  const index::TopicDefinition* FindTopic(uint32_t topic_id) const;
  const index::GroupDefinition* FindGroup(std::string_view name) const;
  const index::GroupDefinition* FindGroup(uint64_t id) const;
  const DeletedTable& deleted() const { return deleted_; }
  bool HasTopicId(uint32_t topic_id) const { return topic_names_.contains(topic_id); }
  std::vector<index::TopicDefinition> Topics() const;
  std::vector<std::string> TopicNames(std::string_view prefix) const;
  std::vector<index::GroupDefinition> Groups() const;
  const index::SubscriptionTable& subscriptions() const { return subscriptions_; }
  uint32_t format_version() const { return format_.version(); }
  // No shard has ever claimed. The cluster is new, or the service has lost its data.
  bool is_new() const { return claims_.empty(); }
  // The format version; every topic and group and the deletions above `since_version`, by version; every subscription.
  std::vector<index::DefinitionEvent> Events(uint64_t since_version) const;
  const DefinitionCounters& counters() const { return counters_.value; }
  // Since this definition was made; also when so many were deleted since that nobody can tell.
  bool WasTopicDeleted(const index::TopicDefinition& topic) const;
  bool WasGroupDeleted(const index::GroupDefinition& group) const;
  // The version with which the last group of that name before this one was deleted, if that is remembered, or else 0.
  uint64_t DeletionBefore(const index::GroupDefinition& group) const;
  // Whether users knew a purged topic by this name.
  bool RemembersPurgeOfTopic(const std::string& name) const;

  std::optional<Term> ClaimOf(std::string_view shard) const;
  std::vector<std::string> Shards() const;  // that were ever claimed
  // Those that topics name, and that have never claimed. There are none unless this service has lost data.
  std::vector<std::string> UnknownHolders() const;
  bool HasTopicsOn(std::string_view shard) const { return topics_of_shard_.contains(shard); }
  const RecoveryRecord& recovery() const { return recovery_; }
  const std::map<std::string, index::Sighting>& sightings() const { return sightings_; }  // by shard
  // The first log that had the name of a shard, if any has said which it is; whether this one ever had it (shards/claimants.h).
  std::optional<uint64_t> FirstLogOf(std::string_view shard) const;
  bool KnowsLog(const index::ShardLog& shard) const;
  const index::Drains& drains() const { return drains_; }
  // The shard's mark decides. Logs from before format version 4 have none, and say it in the shard's claim.
  bool IsDraining(std::string_view shard) const;
  // Of one group in one topic, as that shard wrote it.
  absl::StatusOr<std::vector<index::QueueProgress>> ReadProgress(std::string_view shard, std::string_view group, uint32_t topic_id) const;
  absl::StatusOr<std::vector<index::QueueProgress>> ReadProgress(std::string_view shard) const;
  // The same as ReadProgress(), and who else reads the topics that are on several shards or keep unconsumed messages (index::ReaderElsewhere).
  absl::StatusOr<std::vector<index::QueueProgress>> ReadClaimed(std::string_view shard) const;
  // The progress of one group, and the lineage. OutOfRange: that is too much for one step.
  absl::StatusOr<std::vector<index::QueueProgress>> ReadClaimedGroup(std::string_view shard, std::string_view group) const;

  struct Sizes {
    size_t topics = 0, groups = 0, shards = 0, deletions = 0;
    uint64_t ledger_entries = 0;
  };
  Sizes GetSizes() const { return {topics_.size() - deleted_.topics(), groups_.size() - deleted_.groups(), claims_.size(), deletions_.size(), ledger_.entries()}; }

 private:
  using Publish = std::function<void(const index::DefinitionEvent&)>;

  absl::Status ApplyRecord(const log::AppliedRecord& record);
  void ApplyTopic(TopicRecord record, LogPosition position);
  // Enters the definition into the tables that follow from it, or with -1 removes it from them.
  void Count(const index::TopicDefinition& topic, int more);
  void Count(const index::GroupDefinition& group, int more);
  // Both remove only the definition.
  void EraseTopic(std::string name);
  void EraseGroup(const std::string& name);
  // progress_moves.cc
  struct ProgressMove {
    std::string from, to;
    LogPosition position;  // of the renaming; later rows under the old name belong to another group
    std::string next_key;  // no row below it is left to move
    std::vector<std::string> shards = {};  // that had progress; empty until the first slice
  };
  absl::Status RenameGroup(const std::string& from, const std::string& to, LogPosition position);
  absl::StatusOr<std::optional<ProgressMove>> ReadMove() const;
  bool IsMoving(std::string_view group) const { return move_ && (group == move_->from || group == move_->to); }
  // Moves rows of the shard in [begin, end) while `budget` lasts. Returns the key at which it has stopped, or nothing.
  absl::StatusOr<std::optional<std::string>> MoveRows(const ProgressMove& move, std::string_view shard, const std::string& begin, const std::string& end, int64_t& budget);
  // Returns whether all rows are moved.
  absl::StatusOr<bool> MoveRows(ProgressMove& move, int64_t budget);
  void GoOnMoving(int64_t budget);
  // These two come before anything else changes the progress of that group, or of that queue.
  void FinishMoveOf(std::string_view group);
  void MoveQueueOf(const std::string& shard, const index::QueueProgress& entry);
  void ApplyGroup(GroupRecord record, LogPosition position);
  void ApplySubscription(const SubscriptionRecord& record, LogPosition position);
  absl::Status ApplyFormat(std::string_view body, LogPosition position);
  void ApplyDeletion(DeletionRecord record, LogPosition position);
  // `recorded`: where the log has the deletion, by which Load() finds what is left to sweep.
  void DeleteTopic(const Deletion& deletion, std::optional<LogPosition> recorded);
  void DeleteGroup(const Deletion& deletion);
  void ApplyClaim(const ClaimRecord& record, LogPosition position);
  void ApplyProgress(const ProgressRecord& record, LogPosition position);
  // The sequence of the whole copy of a queue's progress that is kept under `key`, 0 without one.
  uint64_t KeptSequence(const std::string& key) const;
  void RaiseCounters(const DefinitionCounters& counters, LogPosition position, bool snapshot);
  void RememberDeletion(Deletion deletion, LogPosition position);
  void ForgetOldDeletions();
  bool HasForgottenDeletionsSince(uint64_t version) const { return deletions_.size() >= max_deletions_ && max_deletions_ > 0 && deletions_.begin()->first > version; }
  // The shards of which there is progress, whether or not their claim is known yet (a claim may have been appended again
  // behind the progress).
  std::vector<std::string> ShardsWithProgress() const;
  void RemoveProgressOfGroup(std::string_view group);
  void SweepLater(uint32_t topic_id) { (sweep_from_.empty() ? swept_topics_ : next_swept_topics_).insert(topic_id); }
  absl::Status LoadRows(index::KvStore::Iterator& rows);
  void WriteBatch();
  absl::Status LoadOne(std::string_view key, std::string_view value);
  absl::StatusOr<std::vector<index::QueueProgress>> ReadProgressBelow(const std::string& prefix, size_t most = SIZE_MAX, size_t most_bytes = SIZE_MAX) const;

  index::KvStore& kv_;
  const size_t max_deletions_;
  LedgerApply ledger_;
  index::KvBatch batch_;                           // of the entry that is being applied
  absl::flat_hash_map<std::string, uint64_t> sequences_in_batch_;  // of whole copies of progress, by their keys
  bool changes_in_batch_ = false;                  // copies of progress that say only what changed
  absl::btree_set<uint32_t> swept_topics_, next_swept_topics_;  // in this pass over all progress, and in the next one
  std::optional<ProgressMove> move_;
  std::string sweep_from_;                         // empty before a pass
  std::vector<index::DefinitionEvent> events_;     // of that entry
  Held<DefinitionCounters> counters_;
  common::GrowingMap<std::string, Held<index::TopicDefinition>> topics_;
  absl::btree_map<uint32_t, std::string> topic_names_;
  absl::btree_map<std::string, int64_t> topics_of_shard_;
  common::GrowingMap<std::string, Held<index::GroupDefinition>> groups_;
  absl::btree_map<uint64_t, std::string> group_names_;  // by id
  DeletedTable deleted_;
  absl::btree_map<uint64_t, Held<Deletion>> deletions_;  // by version
  absl::btree_map<std::string, uint64_t> last_group_deletions_;  // by name
  absl::btree_set<std::pair<std::string, uint64_t>> purged_topics_;  // last name and version of each in deletions_
  absl::btree_map<std::string, Held<ShardClaim>> claims_;
  index::SubscriptionTable subscriptions_;
  index::StoredFormat format_;
  index::Drains drains_;
  RecoveryRecord recovery_;
  std::map<std::string, index::Sighting> sightings_;
};

// What stands for one log among the shards that bear `shard`'s name; no shard can have such a name.
std::string NameOfLog(std::string_view shard, uint64_t log);

index::DefinitionEvent EventOf(const index::TopicDefinition& topic);
index::DefinitionEvent EventOf(const index::GroupDefinition& group);
index::DefinitionEvent EventOf(const Deletion& deletion);
uint64_t VersionOf(const index::DefinitionEvent& event);

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_STATE_H_
