#include "services/broker/state/shard_state.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/state/lookup_keys.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/records.h"
#include "services/broker/state/slice_bounds.h"
#include "services/common/base/prefetch.h"
#include "services/common/base/status.h"
#include "services/common/threads/steps.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

std::string KeyOf(const ShardState::ProgressId& id) { return index::ProgressKey(id.group, id.queue, id.instance, id.changes); }

ShardState::ProgressId IdOf(const index::QueueProgress& progress) {
  return {progress.group, {progress.topic_id, progress.queue}, progress.instance, progress.changes_since == 0 ? 0 : progress.sequence};
}

// Another thread has written the entry, and bodies lie between the parts of it that are read here: header, id and properties.
// The hash of a message group comes after the body.
[[gnu::always_inline]] inline void PrefetchEnds(std::string_view record) {
  constexpr size_t kHeadBytes = 320;
  common::Prefetch(record.substr(0, kHeadBytes));
  if (record.size() > kHeadBytes) common::Prefetch(record.substr(record.size() - sizeof(uint64_t)));
}
constexpr size_t kPrefetchedRecords = 4;

}  // namespace

absl::Status ShardState::Load(ShardState* loaded) {
  FULMAR_RETURN_IF_ERROR(index::CheckIndexFormat(kv_));
  index::StampIndexFormat(kv_, index::kNewestIndexFormat);  // Rows of older formats stay readable.
  applied_ = index::ReadApplied(kv_);
  end_of_changes_ = applied_.position;
  FULMAR_RETURN_IF_ERROR(format_.Load(kv_));
  if (const std::optional<std::string> row = kv_.Get(index::SightingKey(""))) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*row));
    FULMAR_ASSIGN_OR_RETURN(sighting_, index::DecodeSighting(stored.body));
    sighting_at_ = stored.position;
  }
  FULMAR_RETURN_IF_ERROR(LoadDrains());
  dedup_.Load(applied_.position, loaded != nullptr ? &loaded->dedup_ : nullptr);
  FULMAR_RETURN_IF_ERROR(kv_.damage());
  FULMAR_RETURN_IF_ERROR(held_.Load());
  FULMAR_RETURN_IF_ERROR(keys_of_messages_.Load());
  FULMAR_RETURN_IF_ERROR(deleted_topic_rows_.Load());
  FULMAR_RETURN_IF_ERROR(channels_.Load());
  if (loaded != nullptr) {
    topics_.swap(loaded->topics_);
    topics_by_id_.swap(loaded->topics_by_id_);
    groups_.swap(loaded->groups_);
    groups_by_id_.swap(loaded->groups_by_id_);
    deleted_topics_.swap(loaded->deleted_topics_);
    deleted_groups_.swap(loaded->deleted_groups_);
    queues_.swap(loaded->queues_);
    keys_.swap(loaded->keys_);
    logged_progress_.swap(loaded->logged_progress_);
    logged_groups_.swap(loaded->logged_groups_);
    std::swap(subscriptions_, loaded->subscriptions_);
    definitions_version_ = loaded->definitions_version_;
    return absl::OkStatus();
  }
  FULMAR_RETURN_IF_ERROR(subscriptions_.Load(kv_));
  std::vector<index::SubscriptionId> of_deleted_topics;
  for (const auto& [id, row] : subscriptions_.rows()) {
    if (deleted_topic_rows_.IsVoid(id.topic_id, row.position)) of_deleted_topics.push_back(id);
  }
  for (const index::SubscriptionId& id : of_deleted_topics) subscriptions_.Forget(id);
  FULMAR_ASSIGN_OR_RETURN(const auto counters, index::QueueIndex(kv_).ReadAllCounters());
  for (const auto& [id, stored] : counters) {
    Queue& queue = EnsureQueue(id);
    queue.counters = stored.counters;
    queue.next_in_index = stored.counters.next;
    queue.newest_record = stored.newest_record;
    queue.stored = true;
  }
  FULMAR_RETURN_IF_ERROR(LoadGroups());
  FULMAR_RETURN_IF_ERROR(LoadCarried());
  const auto topics = kv_.Scan("t", "u");
  for (const auto& it = topics; it->Valid(); it->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(it->value()));
    auto topic = std::make_unique<Topic>();
    FULMAR_ASSIGN_OR_RETURN(topic->definition, index::DecodeTopic(stored.body));
    topic->copy = stored.position;
    definitions_version_ = std::max(definitions_version_, topic->definition.version);
    if (HasOtherName(topic->definition)) continue;
    AttachQueues(*topic);
    topics_by_id_[topic->definition.topic_id] = topic.get();
    topic->left = topic->definition.deleted.has_value();
    if (topic->left) deleted_topics_[topic->definition.topic_id] = topic.get();
    topics_[topic->definition.name] = std::move(topic);
  }
  const auto groups = kv_.Scan("g", "h");
  for (const auto& it = groups; it->Valid(); it->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(it->value()));
    auto group = std::make_unique<Group>(Group{.number = ++groups_added_});
    FULMAR_ASSIGN_OR_RETURN(group->definition, index::DecodeGroup(stored.body));
    group->copy = stored.position;
    definitions_version_ = std::max(definitions_version_, group->definition.version);
    groups_by_id_[index::IdOf(group->definition)] = group.get();
    std::unique_ptr<Group>& place = TableOfGroup(group->definition.name)[group->definition.name];
    place = std::move(group);
  }
  const auto keys = kv_.Scan("h", "i");
  for (const auto& it = keys; it->Valid(); it->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(it->value()));
    FULMAR_ASSIGN_OR_RETURN(const HandleKey key, DecodeHandleKey(stored.body));
    keys_[key.id] = {key, stored.position};
  }
  const auto logged = kv_.Scan("p", "q");
  for (const auto& it = logged; it->Valid(); it->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(it->value()));
    FULMAR_ASSIGN_OR_RETURN(const index::QueueProgress progress, index::DecodeProgress(stored.body));
    if (!deleted_topic_rows_.IsVoid(progress.topic_id, stored.position)) SetLogged(IdOf(progress), {progress.sequence, stored.position});
  }
  // A walk that met damage ended early: what it did not see must not count as missing.
  for (const auto* walk : {&topics, &groups, &keys, &logged}) FULMAR_RETURN_IF_ERROR((*walk)->status());
  return absl::OkStatus();
}

void ShardState::DiscardTables(common::Executor& background) {
  common::Discard(topics_, background);
  common::Discard(topics_by_id_, background);
  common::Discard(groups_, background);
  common::Discard(groups_by_id_, background);
  common::Discard(queues_, background);
  common::Discard(logged_progress_, background);
  common::Discard(logged_groups_, background);
  background.Post([discarded = std::exchange(subscriptions_, {})] {});
}

void ShardState::SetLogged(const ProgressId& id, LoggedProgress logged) {
  if (logged_progress_.insert_or_assign(id, logged).second) logged_groups_.insert({id.queue.topic_id, id.group});
}

ShardState::LoggedRow ShardState::EraseLogged(LoggedRow row) {
  const std::pair<uint32_t, std::string> of(row->first.queue.topic_id, row->first.group);
  batch_.Delete(KeyOf(row->first));
  row = logged_progress_.erase(row);
  const auto other = logged_progress_.lower_bound({of.second, {of.first, 0}, "", 0});
  if (other == logged_progress_.end() || other->first.queue.topic_id != of.first || other->first.group != of.second) logged_groups_.erase(of);
  return row;
}

void ShardState::EraseLoggedOf(const std::string& group, uint32_t topic_id) {
  constexpr size_t kMostSingleRows = 256;  // a deleted range makes every read slower until RocksDB has compacted it
  const ProgressId from{group, {topic_id, 0}, "", 0};
  const auto first = logged_progress_.lower_bound(from);
  auto last = first;
  size_t rows = 0;
  for (; last != logged_progress_.end() && last->first.queue.topic_id == topic_id && last->first.group == group; ++last) ++rows;
  if (rows > kMostSingleRows) {
    std::string prefix = KeyOf(from);
    prefix.resize(prefix.size() - sizeof from.queue.queue);
    batch_.DeleteRange(prefix, index::PrefixEnd(prefix));
  } else {
    for (auto row = first; row != last; ++row) batch_.Delete(KeyOf(row->first));
  }
  logged_progress_.erase(first, last);
  logged_groups_.erase({topic_id, from.group});
}

std::vector<ShardState::ProgressId> ShardState::LoggedNotes() const {
  constexpr uint32_t topic_id = 0;
  std::vector<ProgressId> ids;
  for (auto group = logged_groups_.lower_bound({topic_id, ""}); group != logged_groups_.end() && group->first == topic_id; ++group) {
    for (auto row = logged_progress_.lower_bound({group->second, {topic_id, 0}, "", 0});
         row != logged_progress_.end() && row->first.group == group->second && row->first.queue.topic_id == topic_id; ++row)
      ids.push_back(row->first);
  }
  common::CountVisits(ids.size());
  return ids;
}

void ShardState::Apply(const log::AppliedEntry& entry, Changes& changes) {
  if (!damage().ok()) return;
  common::NameStep(common::Work::kApply);
  if (!entry.records.empty()) added_.log_bytes += entry.end.value - entry.records.front().position.value;
  batch_.Clear();
  touched_.clear();
  last_queue_ = nullptr;
  for (size_t i = 0; i < entry.records.size(); ++i) {
    if (i + kPrefetchedRecords < entry.records.size()) PrefetchEnds(entry.records[i + kPrefetchedRecords].body.view());
    const log::AppliedRecord& record = entry.records[i];
    if (const absl::Status applied = ApplyRecord(record, changes); !applied.ok()) {
      // Its checksum fits, so it is what was written: by a newer version, or by a mistake. To go on would only make the index wrong.
      unreadable_ = {record.position, record.type};
      ReportDamage(applied);
      break;
    }
  }
  for (Queue* queue : touched_) ReportDamage(WriteGroups(*queue));
  ReportDamage(entries_.Finish());
  held_.Finish(batch_);
  channels_.EndEntry(entry.end, format_version(), batch_);
  if (!damage().ok()) return changes.Clear();
  dedup_.EndEntry(format_version(), batch_);
  keys_of_messages_.EndEntry(absl::ToUnixMillis(entry.time), batch_);
  for (Queue* queue : touched_) {
    index::QueueIndex::PutCounters(batch_, queue->id, queue->counters, queue->newest_record);
    queue->stored = true;
    queue->touched = false;
  }
  applied_ = {entry.index, entry.term, entry.end};
  if (log::SaysMoreThanSightings(entry)) end_of_changes_ = entry.end;
  index::PutApplied(batch_, applied_);
  kv_.Write(batch_);
}

absl::Status ShardState::ApplyRecord(const log::AppliedRecord& record, Changes& changes) {
  switch (record.type) {
    case log::RecordType::kMessage: return ApplyMessage(record, changes);
    case log::RecordType::kGroupRenamed: return ApplyGroupRenamed(record, changes);
    case log::RecordType::kTopicRenamed:
    case log::RecordType::kTopicCopy: return ApplyTopic(record, changes);
    case log::RecordType::kTopicDeleted: return ApplyTopicDeleted(record, changes);
    case log::RecordType::kGroupCopy: return ApplyGroup(record, changes);
    case log::RecordType::kGroupDeleted: return ApplyGroupDeleted(record, changes);
    case log::RecordType::kHandleKey: return ApplyHandleKey(record, changes);
    case log::RecordType::kQueueCounters: return ApplyCounters(record, changes);
    case log::RecordType::kProgressBatch: return ApplyProgress(record);
    case log::RecordType::kHeldMessage: return ApplyHeldMessage(record, changes);
    case log::RecordType::kHeldReleased: return ApplyHeldReleased(record, changes);
    case log::RecordType::kHeldDropped: return ApplyHeldDropped(record);
    case log::RecordType::kHeldUpdated: return ApplyHeldUpdated(record, changes);
    case log::RecordType::kDedupEntries: return ApplyDedupEntries(record);
    case log::RecordType::kCarriedMessage: return ApplyCarried(record, changes);
    case log::RecordType::kMessagesRemoved: return ApplyRemoved(record);
    case log::RecordType::kShardFormat: return format_.Apply(record.body.view(), record.position, index::kNewestIndexFormat, batch_);
    case log::RecordType::kSubscriptionCopy: return ApplySubscription(record, changes);
    case log::RecordType::kSighting: return ApplySighting(record);
    case log::RecordType::kDrains: return ApplyDrains(record);
    case log::RecordType::kChannelRows: return channels_.Apply(record.body.view(), record.position);
    default: return absl::DataLossError("this version does not know its type");
  }
}

[[gnu::noinline]] Queue& ShardState::EnsureQueue(index::QueueId id) {
  std::unique_ptr<Queue>& queue = queues_[id];
  if (!queue) {
    queue = std::make_unique<Queue>();
    queue->id = id;
  }
  return *queue;
}

void ShardState::AttachQueues(Topic& topic) {
  for (int32_t id = static_cast<int32_t>(topic.queues.size()); id < topic.definition.queues; ++id) {
    topic.queues.push_back(&EnsureQueue({topic.definition.topic_id, id}));
    topic.has_groups |= topic.queues.back()->has_groups();
  }
}

[[gnu::flatten]] absl::Status ShardState::ApplyMessage(const log::AppliedRecord& record, Changes& changes) {
  const absl::StatusOr<MessageView> parsed = ParseMessageRecord(record.body.view());
  if (!parsed.ok()) return parsed.status();
  const MessageView& message = *parsed;  // too large to copy for each message
  AddLookups(keys_of_messages_, message, record.position, static_cast<uint32_t>(record.body.size()), /*held=*/false);
  if (message.type == kLiteMessage) ReportDamage(NoteInChannel(message, record));
  AddEntry({message.topic_id, message.queue},
           {.offset = message.offset,
            .position = record.position,
            .length = static_cast<uint32_t>(record.body.size()),
            .tag_hash = message.tag_hash,
            .store_time_ms = message.store_time_ms,
            .group = message.group_hash,
            .key = message.key_hash},
           changes);
  newest_store_ms_ = std::max(newest_store_ms_, message.store_time_ms);
  if (!message.dedup_key.empty()) ApplyDedupKey(message, {message.queue, message.offset}, record.position);
  return absl::OkStatus();
}

void ShardState::AddEntry(index::QueueId id, const index::QueueEntry& entry, Changes& changes) {
  if (last_queue_ == nullptr || last_queue_->id != id) last_queue_ = &EnsureQueue(id);
  Queue& queue = *last_queue_;
  // A queue of which nothing older is left begins with this message. What counters said of it may be older than messages that are gone, too.
  if (queue.counters.min == queue.counters.next && entry.offset > queue.counters.next) queue.counters = {entry.offset, entry.offset};
  if (queue.has_copies() && entry.offset > queue.counters.next) queue.counters.next = entry.offset;  // those between follow as copies, or are gone
  if (entry.offset != queue.counters.next) {
    return ReportDamage(absl::DataLossError(absl::StrCat("message at position ", entry.position.value, " has offset ", entry.offset, " in queue ",
                                                         id.queue, " of topic ", id.topic_id, ", expected ", queue.counters.next)));
  }
  entries_.Append(id, entry);
  queue.recent.Add(entry);
  if (entry.fair_key() != 0) NoteInGroup(queue, entry, changes);
  if (queue.recent.WantsToBeLong()) LengthenRing(queue, entry.store_time_ms);
  added_.entry_rows += queue.has_copies() ? 2 : queue.MayHaveSingleRow(entry.offset) ? 1 : 0;
  ++queue.counters.next;
  queue.newest_record = entry.position;
  queue.stored = true;
  Touch(queue, changes);
}

// Lets the ring of a busy queue grow, in place of one that is not busy any more if there are too many.
[[gnu::noinline]] void ShardState::LengthenRing(Queue& queue, int64_t now_ms) {
  constexpr size_t kMostLongRings = 16;  // of 1 MiB each
  std::erase_if(with_long_rings_, [&](index::QueueId id) {
    Queue* const other = FindQueue(id);
    if (other != nullptr && other->recent.is_long() && !other->recent.IsIdle(now_ms)) return false;
    if (other != nullptr && other->recent.is_long()) other->recent.Clear();
    return true;
  });
  // Message groups and keys gain much more, so half of the rings are kept for them.
  if (with_long_rings_.size() >= (queue.has_groups_or_keys() ? kMostLongRings : kMostLongRings / 2)) return;
  with_long_rings_.push_back(queue.id);
  queue.recent.Lengthen();
}

void ShardState::Touch(Queue& queue, Changes& changes) {
  if (std::exchange(queue.touched, true)) return;
  touched_.push_back(&queue);
  if (queue.next_in_index == 0) changes.first_used.push_back(queue.id);
  changes.grown.push_back(&queue);  // perhaps: messages may follow in this entry
}

absl::Status ShardState::ApplyHeldMessage(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const HeldMessageRecord held, DecodeHeldMessage(record.body.view()));
  FULMAR_ASSIGN_OR_RETURN(const MessageView message, ParseMessageRecord(held.message));
  AddLookups(keys_of_messages_, message, record.position, static_cast<uint32_t>(record.body.size()), /*held=*/true);
  held_.ApplyMessage(record.position, static_cast<uint32_t>(record.body.size()), held, message, batch_);
  if (held.released || held.id != 0) return absl::OkStatus();  // a copy of what is known
  const int64_t id = IdOfHeld(held, record.position);
  ++added_.held_messages;
  newest_store_ms_ = std::max(newest_store_ms_, message.store_time_ms);
  if (!message.dedup_key.empty()) ApplyDedupKey(message, {-1, id}, record.position);
  const HeldLine line = held.kind == HeldKind::kTimed ? HeldLine::kTimers : HeldLine::kHalves;
  changes.held.emplace_back(line, HeldDue{held.due_ms, id});
  return absl::OkStatus();
}

absl::Status ShardState::ApplyHeldReleased(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const HeldReleased released, DecodeHeldReleased(record.body.view()));
  held_.ApplyReleased(record.position, released);
  if (released.packed) entries_.PackHeld();
  AddEntry({released.topic_id, released.queue},
           {.offset = released.offset,
            .position = record.position,
            .length = released.message_bytes,
            .tag_hash = released.tag_hash,
            .store_time_ms = released.store_time_ms,
            .held = released.id,
            .key = released.key_hash},
           changes);
  return absl::OkStatus();
}

absl::Status ShardState::ApplyHeldDropped(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(const HeldDropped dropped, DecodeHeldDropped(record.body.view()));
  held_.ApplyDropped(record.position, dropped, batch_);
  return absl::OkStatus();
}

absl::Status ShardState::ApplyHeldUpdated(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const HeldUpdated updated, DecodeHeldUpdated(record.body.view()));
  held_.ApplyUpdated(updated, batch_);
  changes.held.emplace_back(updated.parked ? HeldLine::kParked : HeldLine::kHalves, HeldDue{updated.due_ms, updated.id});
  return absl::OkStatus();
}

[[gnu::noinline]] void ShardState::ApplyDedupKey(const MessageView& message, std::pair<int32_t, int64_t> place, LogPosition position) {
  DedupEntry entry{.topic_id = message.topic_id, .queue = place.first, .offset = place.second,
                   .store_time_ms = message.store_time_ms, .position = position};
  std::copy_n(message.dedup_key.begin(), entry.key.size(), entry.key.begin());
  dedup_.Add(entry);
  ++added_.dedup_keys;
}

absl::Status ShardState::ApplyDedupEntries(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DedupEntry> entries, DecodeDedupEntries(record.body.view(), record.position));
  added_.dedup_copies += std::ssize(entries);
  for (const DedupEntry& entry : entries) dedup_.PutCarried(entry, batch_);
  return absl::OkStatus();
}

bool ShardState::InDedupWindow(const DedupEntry& entry, int64_t now_ms) const {
  const auto topic = topics_by_id_.find(entry.topic_id);
  return topic != topics_by_id_.end() &&
         now_ms - entry.store_time_ms < absl::ToInt64Milliseconds(topic->second->definition.dedup_window);
}

std::vector<DedupEntry> ShardState::NextInDedupWindow(DedupIndex::Walk& walk) const {
  return dedup_.Next(walk, kLookUpsPerSlice, [this](const DedupEntry& entry) { return InDedupWindow(entry, newest_store_ms_); });
}

size_t ShardState::ExpireDedup(DedupRows kind, size_t slice, int64_t now_ms) {
  batch_.Clear();
  const auto is_over = [&](const DedupEntry& entry) { return !InDedupWindow(entry, now_ms); };
  const size_t rows = kind == DedupRows::kRuns ? dedup_.ExpireRuns(slice, is_over, batch_) : dedup_.ExpireSingles(slice, applied_.position, is_over, batch_);
  if (!batch_.empty()) kv_.Write(batch_);
  return rows;
}

absl::Status ShardState::ApplyTopic(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(index::TopicDefinition definition, DecodeTopicCopy(record.body.view()));
  if (HasOtherName(definition) && record.type == log::RecordType::kTopicRenamed) RenameTopic(definition, record.position, changes);
  if (HasOtherName(definition)) return absl::OkStatus();
  auto it = topics_.find(definition.name);
  // Made again under its name while this shard missed the deletion: the old one goes first.
  if (it != topics_.end() && it->second->definition.topic_id != definition.topic_id) {
    RemoveTopic(it, record.position, changes);
    it = topics_.end();
  }
  if (it == topics_.end()) {
    ForgetVoidLogged(definition.topic_id, SIZE_MAX);
    it = topics_.emplace(definition.name, std::make_unique<Topic>()).first;
    topics_by_id_[definition.topic_id] = it->second.get();
  }
  Topic& topic = *it->second;
  batch_.Put(index::TopicKey(definition.name), index::EncodeStored(record.position, index::Encode(definition)));
  definitions_version_ = std::max(definitions_version_, definition.version);
  // Retention repeats definitions, and a change makes work for each group of the topic.
  if (!definition.deleted && (definition != topic.definition || topic.left || topic.deleting)) changes.topics.push_back(definition.name);
  if (definition.retention != topic.definition.retention) changes.retention.push_back(definition.topic_id);
  if (definition.type != topic.definition.type) changes.retyped.push_back(definition.topic_id);
  topic.definition = std::move(definition);
  topic.copy = record.position;
  topic.left = topic.definition.deleted.has_value();
  if (topic.left) deleted_topics_[topic.definition.topic_id] = &topic;
  AttachQueues(topic);
  return absl::OkStatus();
}

// Earlier versions took such a topic, when an offset service with older data gave an id again: both then had the same queues, which went with the first of them.
bool ShardState::HasOtherName(const index::TopicDefinition& topic) const {
  const auto known = topics_by_id_.find(topic.topic_id);
  return known != topics_by_id_.end() && known->second->definition.name != topic.name;
}

// Everything that is kept under a topic's id.
void ShardState::RemoveQueues(uint32_t topic_id, LogPosition record, Changes& changes) {
  for (auto it = queues_.lower_bound({topic_id, 0}); it != queues_.end() && it->first.topic_id == topic_id; it = queues_.erase(it)) {
    entries_.Remove(it->first);
    std::erase(touched_, it->second.get());
    std::erase(changes.grown, it->second.get());
    std::erase_if(changes.moved, [&it](const auto& moved) { return moved.first == it->second.get(); });
  }
  last_queue_ = nullptr;
  index::QueueIndex::RemoveKeys(batch_, topic_id);
  channels_.RemoveTopic(topic_id, batch_);
  RemoveRowsOfGroups(topic_id, record);
}

void ShardState::RemoveRowsOfGroups(uint32_t topic_id, LogPosition record) {
  constexpr size_t kMostGroupsAtOnce = index::SubscriptionTable::kMostRemovedAtOnce;
  std::vector<std::string> groups;
  for (auto it = logged_groups_.lower_bound({topic_id, ""}); it != logged_groups_.end() && it->first == topic_id && groups.size() <= kMostGroupsAtOnce; ++it) groups.push_back(it->second);
  if (groups.size() <= kMostGroupsAtOnce && !subscriptions_.IsCrowded(topic_id)) {
    subscriptions_.RemoveTopic(topic_id, batch_);
    for (const std::string& group : groups) EraseLoggedOf(group, topic_id);
    return;
  }
  deleted_topic_rows_.Mark(topic_id, record, batch_);
  subscriptions_.VoidTopic(topic_id, record);
  void_logged_.insert(topic_id);
}

void ShardState::ForgetVoidLogged(uint32_t topic_id, size_t most_rows) {
  if (!void_logged_.contains(topic_id)) return;
  auto group = logged_groups_.lower_bound({topic_id, ""});
  for (size_t rows = 0; group != logged_groups_.end() && group->first == topic_id; group = logged_groups_.erase(group)) {
    if (rows >= most_rows) return;
    auto row = logged_progress_.lower_bound({group->second, {topic_id, 0}, "", 0});
    for (; row != logged_progress_.end() && row->first.queue.topic_id == topic_id && row->first.group == group->second; ++rows) row = logged_progress_.erase(row);
  }
  void_logged_.erase(topic_id);
}

absl::Status ShardState::RemoveSomeRowsOfDeletedTopics() {
  constexpr size_t kRowsAtOnce = 256;
  if (subscriptions_.has_void_rows()) {
    subscriptions_.ForgetSomeVoid();
  } else if (!void_logged_.empty()) {
    ForgetVoidLogged(*void_logged_.begin(), kRowsAtOnce);
  } else {
    return deleted_topic_rows_.RemoveSome();
  }
  return absl::OkStatus();
}

void ShardState::RemoveTopic(absl::btree_map<std::string, std::unique_ptr<Topic>>::iterator topic, LogPosition record, Changes& changes) {
  const uint32_t id = topic->second->definition.topic_id;
  RemoveQueues(id, record, changes);
  batch_.Delete(index::TopicKey(topic->first));
  changes.deleted_topics.emplace_back(topic->first, id);
  topics_by_id_.erase(id);
  deleted_topics_.erase(id);
  std::erase(changes.renamed_topics, id);
  topics_.erase(topic);
}

absl::Status ShardState::ApplyTopicDeleted(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const TopicDeleted deleted, DecodeTopicDeleted(record.body.view()));
  definitions_version_ = std::max(definitions_version_, deleted.version);
  auto it = topics_.find(deleted.name);
  if (it != topics_.end() && it->second->definition.topic_id == deleted.topic_id) {
    RemoveTopic(it, record.position, changes);
    return absl::OkStatus();
  }
  // In a rebuild the copy may have been in a segment that is gone, while messages of the topic are still there.
  if (!topics_by_id_.contains(deleted.topic_id)) RemoveQueues(deleted.topic_id, record.position, changes);
  return absl::OkStatus();
}

absl::Status ShardState::ApplySubscription(const log::AppliedRecord& record, Changes& changes) {
  using Put = index::SubscriptionTable::Put;
  FULMAR_ASSIGN_OR_RETURN(const index::SubscriptionDefinition subscription, index::DecodeSubscription(record.body.view()));
  const Put put = subscriptions_.Apply(subscription, record.position, batch_);
  if (put == Put::kNew) (subscription.removed ? changes.removed_subscriptions : changes.subscriptions).push_back(subscription.id());
  if (put == Put::kOlder || !subscription.removed) return absl::OkStatus();
  EraseLoggedOf(subscription.group, subscription.topic_id);
  return absl::OkStatus();
}

absl::Status ShardState::ApplySighting(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(sighting_, index::DecodeSighting(record.body.view()));
  sighting_at_ = record.position;
  batch_.Put(index::SightingKey(""), index::EncodeStored(record.position, record.body.view()));
  return absl::OkStatus();
}

absl::Status ShardState::LoadDrains() {
  if (const std::optional<std::string> row = kv_.Get(index::kDrainsKey)) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*row));
    FULMAR_ASSIGN_OR_RETURN(drains_, index::DecodeDrains(stored.body));
    drains_at_ = stored.position;
  } else if (const auto note = ReadLoggedProgress({index::kDrainsGroup, {0, 0}, "", 0}); note.ok()) {
    drains_ = index::DrainsInNote(*note);
  }
  return absl::OkStatus();
}

absl::Status ShardState::ApplyDrains(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(drains_, index::DecodeDrains(record.body.view()));
  drains_at_ = record.position;
  batch_.Put(index::kDrainsKey, index::EncodeStored(record.position, record.body.view()));
  return absl::OkStatus();
}

absl::Status ShardState::ApplyHandleKey(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const HandleKey key, DecodeHandleKey(record.body.view()));
  keys_[key.id] = {key, record.position};
  batch_.Put(index::HandleKeyKey(key.id), index::EncodeStored(record.position, record.body.view()));
  changes.handle_key = true;
  return absl::OkStatus();
}

absl::Status ShardState::ApplyCounters(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const CountersRecord snapshot, DecodeCountersRecord(record.body.view()));
  // The topic's copy may stand behind it, appended again later. Never behind the topic's deletion: see SnapshotsBelow().
  Queue& queue = EnsureQueue(snapshot.queue);
  index::QueueCounters& counters = queue.counters;
  const index::QueueCounters before = counters;
  // Rebuilt from a log in which nothing else of this queue is left.
  if (counters.min == counters.next && snapshot.counters.next > counters.next) counters = {snapshot.counters.next, snapshot.counters.next};
  if (queue.has_copies()) counters.next = std::max(counters.next, snapshot.counters.next);
  // Messages that were on their way in front of it are not in it: then it does not say all, and the last of them is what must be kept.
  if (snapshot.counters.next == counters.next) queue.newest_record = record.position;
  queue.stored = true;
  if (const int64_t min = std::min(snapshot.counters.min, counters.next); min > counters.min) {
    changes.moved.emplace_back(&queue, std::exchange(counters.min, min));
  }
  if (counters.min != before.min || counters.next != before.next) Touch(queue, changes);
  else index::QueueIndex::PutCounters(batch_, queue.id, counters, queue.newest_record);  // nobody needs to be woken
  return absl::OkStatus();
}

absl::Status ShardState::ApplyProgress(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string_view> entries, DecodeProgressBatch(record.body.view()));
  for (const std::string_view bytes : entries) {
    FULMAR_ASSIGN_OR_RETURN(const index::QueueProgress progress, index::DecodeProgress(bytes));
    const ProgressId id = IdOf(progress);
    ForgetVoidLogged(progress.topic_id, SIZE_MAX);
    if (progress.replaces_changes) {
      const auto first = logged_progress_.lower_bound({id.group, id.queue, id.instance, 1});
      const auto last = logged_progress_.lower_bound({id.group, id.queue, id.instance, progress.sequence});
      for (auto it = first; it != last; ++it) batch_.Delete(KeyOf(it->first));
      logged_progress_.erase(first, last);
    }
    // Retention says it again as it was applied; newer progress may have been on its way in front of that.
    const auto known = logged_progress_.find(id);
    if (known != logged_progress_.end() && known->second.sequence > progress.sequence) continue;
    SetLogged(id, {progress.sequence, record.position});
    if (progress.group == index::kDrainsGroup && !drains_at_) drains_ = index::DrainsInNote(progress);
    batch_.Put(KeyOf(id), index::EncodeStored(record.position, bytes));
  }
  return absl::OkStatus();
}

// Retention scans the positions of the log twice, to carry and to trim. It looks a held message up once to carry it, and twice to trim it.
int64_t ShardState::look_ups_owed() const {
  constexpr int64_t kLogBytesPerLookUp = kLogBytesPerSlice / static_cast<int64_t>(kLookUpsPerSlice);
  return 2 * added_.log_bytes / kLogBytesPerLookUp + added_.entry_rows / static_cast<int64_t>(kGroupRowsPerLookUp) + 3 * added_.held_messages +
         added_.dedup_keys + 2 * channels_.rows_written();
}

absl::StatusOr<bool> ShardState::Trim(LogPosition begin, TrimPlace& at, size_t max, absl::FunctionRef<void(Queue&)> on_moved, MayTrim may_trim) {
  if (!std::exchange(at.has_begun, true)) WritePendingChannels();
  if (!damage().ok()) return damage();
  batch_.Clear();
  size_t left = max;
  if (!at.queues_done) ReportDamage(TrimQueues(begin, at, left, on_moved, may_trim));
  if (at.queues_done && !at.progress_done) TrimProgress(begin, at, left);
  if (at.progress_done && !at.channels_done) {
    const absl::StatusOr<bool> trimmed = channels_.Trim(begin, at.channels, batch_);
    ReportDamage(trimmed.status());
    at.channels_done = trimmed.value_or(false);
  }
  const bool done = at.channels_done && left > 0 && held_.Trim(begin, left, batch_);
  if (done) keys_of_messages_.Trim(begin, batch_);
  if (!damage().ok()) return damage();
  if (!batch_.empty()) kv_.Write(batch_);
  return done;
}

absl::Status ShardState::TrimQueues(LogPosition begin, TrimPlace& at, size_t& left, absl::FunctionRef<void(Queue&)> on_moved, MayTrim may_trim) {
  const common::SliceBudget budget;  // `on_moved` visits all groups of a queue
  for (auto it = queues_.lower_bound(at.queue); it != queues_.end();) {
    Queue& queue = *it->second;
    if (at.queue != queue.id) at = {.has_begun = true, .queue = queue.id};
    if (left == 0 || budget.spent() || !may_trim(queue)) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(const bool done, queue.has_copies() ? TrimCarried(queue, begin, at, left, on_moved) : TrimEntries(queue, begin, left, on_moved));
    if (!done) return absl::OkStatus();
    TrimNewestInGroup(queue, begin);
    ++it;
  }
  at.queues_done = true;
  return absl::OkStatus();
}

void ShardState::TrimProgress(LogPosition begin, TrimPlace& at, size_t& left) {
  auto it = logged_progress_.lower_bound(at.progress);
  for (; it != logged_progress_.end() && left > 0; --left) {
    if (it->second.position >= begin) {
      ++it;
      continue;
    }
    it = EraseLogged(it);
  }
  at.progress_done = it == logged_progress_.end();
  if (!at.progress_done) at.progress = it->first;
}

absl::StatusOr<int64_t> ShardState::IndexedFrom(Queue& queue) const {
  if (queue.indexed_from >= 0) return queue.indexed_from;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> first, index_.Read(queue.id, 0, queue.counters.min, 1));
  queue.indexed_from = first.empty() ? queue.counters.min : first.front().offset;
  return queue.indexed_from;
}

absl::StatusOr<bool> ShardState::TrimEntries(Queue& queue, LogPosition begin, size_t& left, absl::FunctionRef<void(Queue&)> on_moved) {
  --left;
  FULMAR_ASSIGN_OR_RETURN(const int64_t from, IndexedFrom(queue));
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, index_.FindByPosition(queue.id, {queue.counters.next, from}, begin));
  if (end == from) return true;
  int64_t to = end;
  if (queue.has_groups_or_keys()) {
    FULMAR_ASSIGN_OR_RETURN(to, TrimGroups(queue, from, end, left));
  }
  if (to > queue.counters.min) {
    queue.counters.min = to;
    on_moved(queue);  // still sees the entries
  }
  queue.indexed_from = to;
  index::QueueIndex::Trim(batch_, queue.id, from, to);
  index::QueueIndex::PutCounters(batch_, queue.id, queue.counters, queue.newest_record);
  return to == end;
}

Topic* ShardState::FindTopic(std::string_view name) {
  auto it = topics_.find(name);
  return it == topics_.end() || it->second->definition.deleted ? nullptr : it->second.get();
}

Topic* ShardState::FindTopic(uint32_t topic_id) {
  Topic* const topic = FindStoredTopic(topic_id);
  return topic == nullptr || topic->definition.deleted ? nullptr : topic;
}

Topic* ShardState::FindStoredTopic(uint32_t topic_id) const {
  auto it = topics_by_id_.find(topic_id);
  return it == topics_by_id_.end() ? nullptr : it->second;
}

Queue* ShardState::FindQueue(index::QueueId id) {
  const Topic* const topic = FindStoredTopic(id.topic_id);
  const auto number = static_cast<size_t>(id.queue);
  return topic == nullptr || topic->deleting || number >= topic->queues.size() ? nullptr : topic->queues[number];
}

Group* ShardState::FindGroup(std::string_view name) {
  auto it = groups_.find(name);
  return it == groups_.end() ? nullptr : it->second.get();
}

const HandleKey* ShardState::FindKey(uint8_t id) const {
  auto it = keys_.find(id);
  return it == keys_.end() ? nullptr : &it->second.key;
}

uint64_t ShardState::log_identity() const { return keys_.empty() ? 0 : IdentityOf(keys_.begin()->second.key); }

absl::StatusOr<index::QueueProgress> ShardState::ReadLoggedProgress(const ProgressId& id) const {
  common::CountVisits(common::kVisitsPerLookUp);
  const std::optional<std::string> value = kv_.Get(KeyOf(id));
  if (!value || void_logged_.contains(id.queue.topic_id)) return absl::NotFoundError(absl::StrCat("no logged progress of group '", id.group, "'"));
  FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*value));
  return index::DecodeProgress(stored.body);
}

std::vector<std::pair<log::RecordType, std::string>> ShardState::SnapshotsBelow(LogPosition position, SnapshotPlace& at, LeaderKnows leader) const {
  std::vector<std::pair<log::RecordType, std::string>> records;
  const auto add = [&records](log::RecordType type, std::string body) {
    common::CountVisits(2);
    records.emplace_back(type, std::move(body));
  };
  const auto add_group = [&](const std::string& name, const std::unique_ptr<Group>& group) {
    if (const auto* const newest = group->copy < position ? leader.newest_group(name) : nullptr) add(log::RecordType::kGroupCopy, EncodeGroupCopy(*newest));
  };
  const auto add_topic = [&](const std::string& name, const std::unique_ptr<Topic>& topic) {
    if (const auto* const newest = topic->copy < position ? leader.newest_topic(name) : nullptr) add(log::RecordType::kTopicCopy, EncodeTopicCopy(*newest));
  };
  const auto add_subscription = [&](const index::SubscriptionId& id, const index::SubscriptionTable::Row& row) {
    if (row.position < position && !IsEnding(id) && !subscriptions_.IsVoid(row)) add(log::RecordType::kSubscriptionCopy, index::Encode(row.definition));
  };
  const auto add_queue = [&](index::QueueId id, const std::unique_ptr<Queue>& queue) {
    if (!queue->stored || queue->newest_record >= position) return;
    // Behind the deletion that is on its way these would bring the queue back.
    const auto topic = topics_by_id_.find(id.topic_id);
    if (topic == topics_by_id_.end() || !topic->second->deleting) add(log::RecordType::kQueueCounters, EncodeCountersRecord({id, queue->counters}));
  };
  const auto add_progress = [&](const ProgressId& id, const LoggedProgress& logged) {
    if (logged.position >= position || void_logged_.contains(id.queue.topic_id) || leader.is_stored(id, logged.sequence)) return;
    common::CountVisits(common::kVisitsPerLookUp);
    const std::optional<std::string> value = kv_.Get(KeyOf(id));
    if (!value) return;
    const absl::StatusOr<index::Stored> stored = index::DecodeStored(*value);
    if (stored.ok()) add(log::RecordType::kProgressBatch, EncodeProgressBatch({std::string(stored->body)}));
  };
  if (at.tables_done == 0) {
    if (format_.LiesBelow(position)) add(log::RecordType::kShardFormat, index::EncodeFormatRecord(format_version()));
    if (sighting_.leadership != 0 && sighting_at_ < position) add(log::RecordType::kSighting, index::Encode(sighting_));
    if (drains_at_ && *drains_at_ < position) add(log::RecordType::kDrains, index::Encode(drains_));
    for (const auto& [id, key] : keys_) {
      if (key.copy < position) add(log::RecordType::kHandleKey, EncodeHandleKey(key.key));
    }
    ++at.tables_done;
  }
  const common::SliceBudget budget;
  if (at.tables_done == 1 && at.names.Next(groups_, add_group, budget)) ++at.tables_done;
  if (at.tables_done == 2 && at.names.Next(topics_, add_topic, budget)) ++at.tables_done;
  if (at.tables_done == 3 && at.queues.Next(queues_, add_queue, budget)) ++at.tables_done;
  if (at.tables_done == 4 && at.progress.Next(logged_progress_, add_progress, budget)) ++at.tables_done;
  if (at.tables_done == 5 && at.subscriptions.Next(subscriptions_.rows(), add_subscription, budget)) ++at.tables_done;
  if (at.tables_done == 6 && at.names.Next(deleted_groups_, add_group, budget)) ++at.tables_done;
  return records;
}

void ShardState::MarkDeleting(Group& group) {
  group.deleting = true;
  deleting_groups_.insert(group.definition.name);
}

void ShardState::UnmarkDeleting(Group& group) {
  group.deleting = false;
  deleting_groups_.erase(group.definition.name);
}

bool ShardState::IsEnding(const index::SubscriptionId& id) const {
  const auto topic = topics_by_id_.find(id.topic_id);
  return deleting_groups_.contains(id.group) || (topic != topics_by_id_.end() && topic->second->deleting);
}

void ShardState::ResetProjections() {
  for (auto& [id, queue] : queues_) {
    queue->projected = queue->counters.next;
    if (queue->has_groups()) queue->groups->given.reset();
  }
  for (auto& [name, topic] : topics_) {
    topic->deleting = topic->closing = false;
    topic->left = topic->definition.deleted.has_value();
    topic->ends.clear();
  }
  for (const std::string& name : std::exchange(deleting_groups_, {})) FindStoredGroup(name)->deleting = false;
}

void ShardState::TakeBack(index::QueueId id, int64_t offset) {
  const auto queue = queues_.find(id);  // gone with its topic, perhaps
  if (queue == queues_.end()) return;
  queue->second->projected = std::min(queue->second->projected, offset);
  if (queue->second->has_groups() && queue->second->groups->given != nullptr) queue->second->groups->given->TakeBack(offset);
}

}  // namespace fulmar::broker
