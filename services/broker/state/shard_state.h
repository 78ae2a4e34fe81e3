#ifndef FULMAR_BROKER_STATE_SHARD_STATE_H_
#define FULMAR_BROKER_STATE_SHARD_STATE_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/state/channels/channel_rows.h"
#include "services/broker/state/dedup/dedup_index.h"
#include "services/broker/state/deleted_topic_rows.h"
#include "services/broker/state/channels/given_numbers.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/held_messages.h"
#include "services/broker/state/oldest_records.h"
#include "services/broker/state/open_block.h"
#include "services/broker/state/queue_entries.h"
#include "services/broker/state/receipt_handle.h"
#include "services/broker/state/recent_entries.h"
#include "services/common/base/ids.h"
#include "services/common/threads/long_work.h"
#include "services/index/format_record.h"
#include "services/index/drains.h"
#include "services/index/sighting.h"
#include "services/index/subscription_table.h"
#include "services/index/definitions.h"
#include "services/index/deleted.h"
#include "services/index/rows/group_index.h"
#include "services/index/rows/key_index.h"
#include "services/index/rows/keys.h"
#include "services/index/store/kv_store.h"
#include "services/index/progress.h"
#include "services/index/rows/queue_index.h"
#include "services/index/rows/queue_writer.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::broker {

// What the index has of the message groups of one queue, or of its fair keys (index/rows/group_index.h).
struct GroupsOfQueue {
  int64_t singles_below = 0;  // no message from this offset on has a single row
  LogPosition newest;         // the value of its NewestInGroupKey(); 0: it has none
  OpenBlock open_block;
  std::unique_ptr<GivenNumbers> given;  // leader only, and null unless messages of channels are on their way
};

struct Queue {
  index::QueueId id;
  index::QueueCounters counters;  // applied: everything below `next` is durable, committed and may be delivered
  int64_t projected = 0;          // leader only: next offset to be given to a new message
  LogPosition newest_record;      // of its last message or counters record
  bool stored = false;            // it has a row in the index
  bool has_fair_readers = false;  // Since this process began, a fair group has had progress in it. The log does not say this.
  std::unique_ptr<GroupsOfQueue> groups;  // null: none of its entries has a message group
  std::unique_ptr<GroupsOfQueue> keys;    // The same for QueueEntry::key.
  int64_t next_in_index = 0;      // counters.next before the entry that is being applied
  bool touched = false;           // by the entry that is being applied
  RecentEntries recent;
  int64_t recent_seen = 0;        // counters.next when the ring was last looked at for idleness
  // The first offset that has an entry in the index; -1: nobody has looked yet. It lies below counters.min when a record of the log has moved that up,
  // until the segments of those messages go.
  int64_t indexed_from = -1;
  LogPosition newest_copy;  // of the messages that were carried to the head of the log; 0: the log has none
  OldestRecords oldest_records;
  uint64_t compactions = 0;  // grows when messages in its middle go
  uint64_t edits = 0;       // grows when entries change or go: whoever keeps some in memory reads them again
  uint64_t rewinds = 0;     // grows when a reader is put back, or is new and has messages: who has looked at the readers has missed that
  int64_t doomed_below = 0;  // the leader has decided to remove the messages below it, and a reset stops there
  int64_t unawaited_below = 0;  // leader only: nobody waits for the messages below it (retention/awaited_messages.h)
  int64_t overdue_below = 0;    // leader only: the messages below it stay beyond the server's limits (retention/overdue_backlogs.h)

  void NoteRewind(int64_t offset) {
    ++rewinds;
    unawaited_below = std::min(unawaited_below, offset);
  }
  bool has_copies() const { return newest_copy.value != 0; }
  bool has_groups() const { return groups != nullptr; }
  bool has_keys() const { return keys != nullptr; }
  bool has_groups_or_keys() const { return has_groups() || has_keys(); }
  std::unique_ptr<GroupsOfQueue>& GroupsBy(index::Grouping by) { return by == index::Grouping::kKey ? keys : groups; }
  GroupsOfQueue& EnsureGroups(index::Grouping by = index::Grouping::kMessageGroup) {
    std::unique_ptr<GroupsOfQueue>& known = GroupsBy(by);
    return known != nullptr ? *known : *(known = std::make_unique<GroupsOfQueue>());
  }
  bool MayHaveSingleRow(int64_t offset) const { return (has_groups() && offset < groups->singles_below) || (has_keys() && offset < keys->singles_below); }
  // Frees what it keeps of its entries if nobody has written to the queue since the last call.
  void DropIdleRing() {
    if (std::exchange(recent_seen, counters.next) == counters.next) ForgetEntries();
  }
  void ForgetEntries() {
    recent.Clear();
    if (groups != nullptr) groups->open_block = {};
    if (keys != nullptr) keys->open_block = {};
  }
  void Edited() {
    ++edits;
    indexed_from = -1;
    ForgetEntries();
  }
};

struct Topic {
  index::TopicDefinition definition;
  LogPosition copy;               // of the newest record that says it
  bool deleting = false;          // leader only: its deletion is on the way through the log
  // Leader only, of a topic that moves to other shards (topic_moves.h):
  bool closing = false;           // takes no messages any more
  std::vector<int64_t> ends;      // where its queues ended: that is in the log, or on its way there
  bool left = false;              // the authority does not count this shard any more, or the topic is deleted
  std::vector<Queue*> queues;     // ids 0, 1, ...
  bool has_groups = false;        // in one of these queues
  uint32_t next_queue = 0;        // round robin of sends
  uint64_t messages_in = 0, bytes_in = 0;

  // The first so many queues take the messages that may go anywhere.
  size_t open_queues() const { return definition.earlier ? static_cast<size_t>(definition.earlier->queues) : queues.size(); }
  // The topic is deleted although nobody has asked for that, so no retention removes its messages.
  bool is_set_aside() const { return definition.deleted && index::WaitsForOperator(*definition.deleted); }
  // In its queues.
  int64_t messages() const {
    int64_t sum = 0;
    for (const Queue* const queue : queues) sum += queue->counters.next - queue->counters.min;
    return sum;
  }
};

struct Group {
  index::GroupDefinition definition;
  LogPosition copy;
  bool deleting = false;  // ShardState::MarkDeleting()
  uint64_t number = 0;    // ShardState::groups_added() when it came
};

// Whether the group gets the topic's message groups in order. Classic producers can send such messages to a topic of any type. Order has its price, so a
// topic whose type has no message groups pays it only once it has one on this shard. Dead letters keep their message group, but not its order.
inline bool GetsInOrder(const Group& group, const Topic& topic) {
  const index::TopicDefinition& definition = topic.definition;
  const bool has_keys = topic.has_groups && definition.type != index::TopicType::kPriority && !definition.name.starts_with('%');
  return (has_keys && group.definition.order == index::DeliveryOrder::kByTopic) || index::InOrder(group.definition, definition);
}

// What one Apply() changed, for those who wait.
struct Changes {
  std::vector<Queue*> grown;                                       // more can be delivered
  std::vector<index::QueueId> first_used;                          // they have got their first message
  std::vector<std::pair<Queue*, int64_t>> moved;                   // their first messages are gone, beginning with this offset
  std::vector<std::string> topics, groups;                         // copies made or changed
  std::vector<uint32_t> retention;                                 // ids of the topics whose rules of retention have changed
  std::vector<uint32_t> retyped;                                   // ids of the topics that have a new type, or their first message group
  std::vector<std::pair<std::string, uint32_t>> deleted_topics;    // name, id
  std::vector<std::string> deleted_groups;
  // These keep their data under another name. The name that they had is among the deleted ones above.
  std::vector<uint32_t> renamed_topics;
  std::vector<std::pair<std::string, std::string>> renamed_groups;  // from, to
  std::vector<index::SubscriptionId> subscriptions, removed_subscriptions;
  bool handle_key = false;
  std::vector<std::pair<HeldLine, HeldDue>> held;                  // came to wait, or wait for another time
  void Clear() { *this = Changes(); }
};

// What the log of a shard says, as every replica holds it: definitions, queue counters, keys, and the index. Changed only by Apply()
// (from the log) and Trim() (retention), so that equal logs give equal indexes. If they have always had the same format, they are equal byte by byte,
// except for what the first block of a queue still says of removed messages (index/rows/group_index.h).
// Owns: nothing on disk. Borrows: the store. Threads: the shard.
class ShardState {
 public:
  explicit ShardState(index::KvStore& kv, int64_t block_offsets = index::GroupIndex::kBlockOffsets, size_t dedup_table_bytes = SIZE_MAX)
      : kv_(kv), index_(kv, *this), group_index_(kv, block_offsets), dedup_(kv, dedup_table_bytes), held_(kv), keys_of_messages_(kv) {}

  // Whose progress in which queue.
  struct ProgressId {
    std::string group;
    index::QueueId queue;
    std::string instance;  // of a broadcast group, else empty
    uint64_t changes = 0;  // the sequence of a copy that says only what changed
    friend auto operator<=>(const ProgressId&, const ProgressId&) = default;
  };

  // What the store holds. Errors: DataLoss (a damaged value), FailedPrecondition (another format): the caller says how to rebuild.
  // `loaded`: another state of the same store, whose Load() has succeeded since the last write. Its tables are taken over, which is quick however large they are.
  absl::Status Load(ShardState* loaded = nullptr);
  // Moves the tables that can be large to `background`, which frees them. The state is of no use afterwards.
  void DiscardTables(common::Executor& background);
  // Applies one entry and writes it to the index, with the applied point, in one batch. Nothing, once there is damage().
  void Apply(const log::AppliedEntry& entry, Changes& changes);
  // The segments below `begin` are gone, or about to: forgets the index entries of their messages, moves the minimum offsets up and
  // drops logged progress that was not written again. `on_moved` is called for each queue whose minimum moved.
  // In slices of at most `max` look-ups (slice_bounds.h), so that the shard is not held for long; `at` begins new, and says where the next
  // one goes on. True: all is done. DataLoss: the index is damaged, see damage().
  // Crash: each slice is one batch, after which the index is right without the later ones. Queues come first, because their entries name held messages.
  struct TrimPlace {
    bool has_begun = false, queues_done = false, progress_done = false, channels_done = false;
    index::QueueId queue;
    int64_t offset = 0;      // in that queue, if it has copies
    bool some_stay = false;  // of its entries below that
    ProgressId progress;
    std::string channels = {};
  };
  // A slice ends early at a queue for which `may_trim` returns false.
  using MayTrim = absl::FunctionRef<bool(const Queue&)>;
  absl::StatusOr<bool> Trim(LogPosition begin, TrimPlace& at, size_t max, absl::FunctionRef<void(Queue&)> on_moved,
                            MayTrim may_trim = [](const Queue&) { return true; });
  // Grows with everything that this process applies, by the look-ups that retention will need to remove it again.
  int64_t look_ups_owed() const;
  // Not OK: the index cannot be read, or holds what the log cannot have told it. From then on nothing is applied and nothing written, for it would only make
  // the index worse; a new one, made from the log, is right again. The first reason stays.
  const absl::Status& damage() const { return !kv_.damage().ok() ? kv_.damage() : damage_.ok() ? held_.damage() : damage_; }
  void ReportDamage(const absl::Status& why) { damage_.Update(why); }
  // Set when it is a record of the log that cannot be decoded: then no new index helps.
  struct UnreadableRecord {
    LogPosition position;
    log::RecordType type{};
  };
  const std::optional<UnreadableRecord>& unreadable() const { return unreadable_; }

  Topic* FindTopic(std::string_view name);
  Topic* FindTopic(uint32_t topic_id);
  // Only these, FindQueue() and topics() also know the deleted ones that can still come back (index/deleted.h).
  Topic* FindStoredTopic(uint32_t topic_id) const;
  Group* FindStoredGroup(uint64_t id);
  Group* FindStoredGroup(std::string_view name);
  const absl::btree_map<uint32_t, Topic*>& deleted_topics() const { return deleted_topics_; }
  const common::GrowingMap<std::string, std::unique_ptr<Group>>& deleted_groups() const { return deleted_groups_; }
  // Null also when its topic is being deleted: then nothing about it may be appended any more.
  Queue* FindQueue(index::QueueId id);
  Group* FindGroup(std::string_view name);
  // The newest first; null until the first leader made one.
  const HandleKey* newest_key() const { return keys_.empty() ? nullptr : &keys_.rbegin()->second.key; }
  const HandleKey* FindKey(uint8_t id) const;
  // What tells this log from every other one, also of the same name: made of its first key, which is made by chance and once. 0: it has none yet.
  uint64_t log_identity() const;

  const common::GrowingMap<std::string, std::unique_ptr<Topic>>& topics() const { return topics_; }
  const common::GrowingMap<std::string, std::unique_ptr<Group>>& groups() const { return groups_; }
  // Counts the groups that came since this process has loaded the index.
  uint64_t groups_added() const { return groups_added_; }
  // Leader only: the group's deletion is on its way through the log.
  void MarkDeleting(Group& group);
  void UnmarkDeleting(Group& group);
  const index::SubscriptionTable& subscriptions() const { return subscriptions_; }
  // The deletion of its group or topic is on its way through the log: a copy behind that would stay for ever.
  bool IsEnding(const index::SubscriptionId& id) const;
  uint32_t format_version() const { return format_.version(); }
  const common::GrowingMap<index::QueueId, std::unique_ptr<Queue>>& all_queues() const { return queues_; }
  int64_t queues() const { return static_cast<int64_t>(queues_.size()); }
  uint64_t definitions_version() const { return definitions_version_; }
  const QueueEntries& index() const { return index_; }
  // The messages of one message group in [from, to), ascending, until `visit` returns false. Damage may cut it short.
  void ForEachOfGroup(Queue& queue, uint64_t group, int64_t from, int64_t to, index::GroupIndex::Visit visit);
  // The same for the messages with one QueueEntry::fair_key(). Key 0 has no rows, so its search reads every entry on its way.
  void ForEachOfKey(Queue& queue, uint64_t key, int64_t from, int64_t to, index::GroupIndex::Visit visit);
  // Errors: NotFound (retention or compaction has removed the message), others (the index cannot be read).
  absl::StatusOr<index::QueueEntry> EntryAt(const Queue& queue, int64_t offset) const;
  const HeldMessages& held() const { return held_; }
  const ChannelRows& channels() const { return channels_; }
  // Before a walk over several channels. Not said by the log, so equal logs may cut the runs of channels differently.
  void WritePendingChannels();
  // Leader only: the number in its channel of the message that gets this offset.
  int64_t GiveNumber(Queue& queue, const MessageView& message, int64_t offset);
  const DedupIndex& dedup() const { return dedup_; }
  // Removes a slice of the entries whose window is over. Not said by the log: until all are gone, equal logs may differ in them.
  enum class DedupRows : uint8_t { kRuns, kSingles };
  size_t ExpireDedup(DedupRows kind, size_t slice, int64_t now_ms);  // returns how many rows it has looked at
  // New keys and carried ones: each leaves a row that ExpireDedup() must remove.
  int64_t dedup_rows_applied() const { return added_.dedup_keys + added_.dedup_copies; }
  // One slice of DedupIndex::Next(), with the entries whose window is not over.
  std::vector<DedupEntry> NextInDedupWindow(DedupIndex::Walk& walk) const;
  const log::AppliedPoint& applied() const { return applied_; }
  // What the log has stored of the offset service, and the position that the service is to store of the log.
  const index::Sighting& sighting() const { return sighting_; }
  LogPosition end_of_changes() const { return end_of_changes_; }
  const index::Drains& drains() const { return drains_; }
  // False if they are still in a note from before format version 4, or nowhere.
  bool has_drains_record() const { return drains_at_.has_value(); }

  // Progress that a leader wrote into the log because the offset service was away.
  struct LoggedProgress {
    uint64_t sequence = 0;
    LogPosition position;
  };
  const common::GrowingMap<ProgressId, LoggedProgress>& logged_progress() const { return logged_progress_; }
  // Those rows that belong to no topic.
  std::vector<ProgressId> LoggedNotes() const;
  absl::StatusOr<index::QueueProgress> ReadLoggedProgress(const ProgressId& id) const;

  // Records that say again everything whose newest record lies below `position`; in the order in which they must be appended.
  // One slice, which may find none; `at` begins new, and says where the next one goes on. Held messages and dedup entries are not among them.
  struct SnapshotPlace {
    int tables_done = 0;
    common::MapWalk<std::string> names;
    common::MapWalk<index::QueueId> queues;
    common::MapWalk<ProgressId> progress;
    common::MapWalk<index::SubscriptionId> subscriptions;
    bool done() const { return tables_done == 7; }  // keys, groups, topics, queues, progress, subscriptions, deleted groups
  };
  struct LeaderKnows {
    // The last copy of a definition counts, so a snapshot must repeat one that is still on its way. Null: it needs none.
    absl::FunctionRef<const index::TopicDefinition*(const std::string& name)> newest_topic;
    absl::FunctionRef<const index::GroupDefinition*(const std::string& name)> newest_group;
    // The offset service has this progress (or newer), so it need not be kept.
    absl::FunctionRef<bool(const ProgressId&, uint64_t sequence)> is_stored;
  };
  std::vector<std::pair<log::RecordType, std::string>> SnapshotsBelow(LogPosition position, SnapshotPlace& at, LeaderKnows leader) const;

  // What the groups of a crowded topic have here is void when that is deleted, and is removed in slices: from memory, and then from the index.
  bool HasRowsOfDeletedTopics() const { return !deleted_topic_rows_.empty(); }
  // Errors: DataLoss.
  absl::Status RemoveSomeRowsOfDeletedTopics();

  // The leader starts to give offsets.
  void ResetProjections();
  // Those from `offset` on were given and not used.
  void TakeBack(index::QueueId queue, int64_t offset);

 private:
  struct KeyCopy {
    HandleKey key;
    LogPosition copy;
  };
  Queue& EnsureQueue(index::QueueId id);
  using LoggedRow = absl::btree_map<ProgressId, LoggedProgress>::iterator;
  void SetLogged(const ProgressId& id, LoggedProgress logged);
  // Also from the index. Returns the next row.
  LoggedRow EraseLogged(LoggedRow row);
  void EraseLoggedOf(const std::string& group, uint32_t topic_id);
  // Its subscriptions and its logged progress.
  void RemoveRowsOfGroups(uint32_t topic_id, LogPosition record);
  void AttachQueues(Topic& topic);
  // Errors: the record cannot be decoded.
  absl::Status ApplyRecord(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyMessage(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyHeldMessage(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyHeldReleased(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyHeldDropped(const log::AppliedRecord& record);
  absl::Status ApplyHeldUpdated(const log::AppliedRecord& record, Changes& changes);
  // The next message of a queue has its place.
  void AddEntry(index::QueueId id, const index::QueueEntry& entry, Changes& changes);
  // These eight are in shard_state_groups.cc.
  absl::Status LoadGroups();
  void ForEachInRows(Queue& queue, index::Grouping by, uint64_t hash, int64_t from, int64_t to, index::GroupIndex::Visit visit);
  void ForEachWithoutKey(const Queue& queue, int64_t from, int64_t to, index::GroupIndex::Visit visit);
  void NoteInGroup(Queue& queue, const index::QueueEntry& entry, Changes& changes);
  absl::Status NoteInChannel(const MessageView& message, const log::AppliedRecord& record);
  // For a queue that the entry which is being applied has changed.
  absl::Status WriteGroups(Queue& queue);
  // Removes what names the messages from `from` on, at most up to `end`. Returns how far it has come.
  absl::StatusOr<int64_t> TrimGroups(Queue& queue, int64_t from, int64_t end, size_t& left);
  void TrimNewestInGroup(Queue& queue, LogPosition begin);
  absl::StatusOr<int64_t> IndexedFrom(Queue& queue) const;
  // The parts of Trim(). They take the look-ups that they make from `left`.
  absl::Status TrimQueues(LogPosition begin, TrimPlace& at, size_t& left, absl::FunctionRef<void(Queue&)> on_moved, MayTrim may_trim);
  void TrimProgress(LogPosition begin, TrimPlace& at, size_t& left);
  // Of a queue without copies. True: the queue is done.
  absl::StatusOr<bool> TrimEntries(Queue& queue, LogPosition begin, size_t& left, absl::FunctionRef<void(Queue&)> on_moved);
  absl::Status ApplyTopic(const log::AppliedRecord& record, Changes& changes);
  // These are in shard_state_names.cc.
  void RenameTopic(const index::TopicDefinition& to, LogPosition record, Changes& changes);
  absl::Status ApplyGroupRenamed(const log::AppliedRecord& record, Changes& changes);
  void StoreGroup(index::GroupDefinition definition, LogPosition record, Changes& changes);
  // Takes it out of the tables and the index, with its logged progress. Null: there is none.
  std::unique_ptr<Group> TakeGroup(const std::string& name, Changes& changes);
  auto& TableOfGroup(std::string_view name) { return index::IsHiddenName(name) ? deleted_groups_ : groups_; }
  bool HasOtherName(const index::TopicDefinition& topic) const;
  void RemoveQueues(uint32_t topic_id, LogPosition record, Changes& changes);
  void RemoveTopic(absl::btree_map<std::string, std::unique_ptr<Topic>>::iterator topic, LogPosition record, Changes& changes);
  // All must be forgotten before anything new comes under that id.
  void ForgetVoidLogged(uint32_t topic_id, size_t most_rows);
  absl::Status ApplyTopicDeleted(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyGroup(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyGroupDeleted(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplySubscription(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplySighting(const log::AppliedRecord& record);
  absl::Status LoadDrains();
  absl::Status ApplyDrains(const log::AppliedRecord& record);
  absl::Status ApplyHandleKey(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyCounters(const log::AppliedRecord& record, Changes& changes);
  void LengthenRing(Queue& queue, int64_t now_ms);
  // Its counters are written at the end of the entry.
  void Touch(Queue& queue, Changes& changes);
  absl::Status LoadCarried();
  absl::Status ApplyCarried(const log::AppliedRecord& record, Changes& changes);
  absl::Status ApplyRemoved(const log::AppliedRecord& record);
  // Trim() of some entries of a queue with copies, in which those that go may lie between those that stay. True: the queue is done.
  absl::StatusOr<bool> TrimCarried(Queue& queue, LogPosition begin, TrimPlace& at, size_t& left, absl::FunctionRef<void(Queue&)> on_moved);
  absl::Status ApplyProgress(const log::AppliedRecord& record);
  // `place`: queue and offset; of a held message -1 and its number.
  void ApplyDedupKey(const MessageView& message, std::pair<int32_t, int64_t> place, LogPosition position);
  absl::Status ApplyDedupEntries(const log::AppliedRecord& record);
  bool InDedupWindow(const DedupEntry& entry, int64_t now_ms) const;

  index::KvStore& kv_;
  DeletedTopicRows deleted_topic_rows_{kv_};
  ChannelRows channels_{kv_};
  QueueEntries index_;
  index::GroupIndex group_index_;
  std::vector<index::QueueId> with_long_rings_;  // RecentEntries::Lengthen()
  DedupIndex dedup_;
  int64_t newest_store_ms_ = 0;  // of the messages applied by this process
  HeldMessages held_;
  index::KeyIndex keys_of_messages_;  // lookup_keys.h
  log::AppliedPoint applied_;
  common::GrowingMap<std::string, std::unique_ptr<Topic>> topics_;
  absl::btree_map<uint32_t, Topic*> topics_by_id_, deleted_topics_;
  common::GrowingMap<std::string, std::unique_ptr<Group>> groups_, deleted_groups_;
  absl::btree_map<uint64_t, Group*> groups_by_id_;
  common::GrowingMap<index::QueueId, std::unique_ptr<Queue>> queues_;
  index::SubscriptionTable subscriptions_;
  index::StoredFormat format_;
  index::Sighting sighting_;
  LogPosition sighting_at_;
  LogPosition end_of_changes_;  // of the last entry that has more than sightings
  index::Drains drains_;                  // of the record or, while there is none, of the note
  std::optional<LogPosition> drains_at_;  // of the record
  absl::btree_map<uint8_t, KeyCopy> keys_;
  common::GrowingMap<ProgressId, LoggedProgress> logged_progress_;
  absl::btree_set<std::pair<uint32_t, std::string>> logged_groups_;  // topic id and group of those rows
  absl::btree_set<uint32_t> void_logged_;                            // deleted topics that still have some of them
  uint64_t definitions_version_ = 0;
  uint64_t groups_added_ = 0;
  absl::btree_set<std::string> deleting_groups_;
  struct {
    int64_t log_bytes = 0, entry_rows = 0, held_messages = 0, dedup_keys = 0, dedup_copies = 0;
  } added_;                       // by this process; entry_rows: those that Trim() must delete one by one
  Queue* last_queue_ = nullptr;   // of ApplyMessage: runs of one queue are common
  std::vector<Queue*> touched_;   // by the entry that is being applied; each once
  index::KvBatch batch_;
  index::QueueWriter entries_{kv_, group_index_, batch_};
  absl::Status damage_;
  std::optional<UnreadableRecord> unreadable_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_SHARD_STATE_H_
