#include "services/offset/state/offset_state.h"

#include <algorithm>
#include <deque>
#include <tuple>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/index/store/codec.h"
#include "services/index/rows/keys.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::offset {

using index::DefinitionEvent;
using index::EncodeStored;
using index::GroupDefinition;
using index::QueueProgress;
using index::TopicDefinition;
using log::RecordType;

namespace {

constexpr std::string_view kLogMark = "@";
constexpr size_t kMostRowsOfGroup = 1024;  // the service reads them in one step, and the shard adopts them in one
constexpr size_t kMostBytesOfGroup = 256 << 10;

std::unique_ptr<index::KvStore::Iterator> RowsOfKind(const index::KvStore& kv, char kind) {
  const std::string prefix(1, kind);
  return kv.Scan(prefix, index::PrefixEnd(prefix));
}

// Such a deletion has deleted nothing: its topic has come back under another name.
bool HasOnlyLastName(const Deletion& deletion) { return deletion.name.empty(); }

// The copies of one queue must follow each other.
void SortLikeRows(std::vector<QueueProgress>& all) {
  std::ranges::sort(all, {}, [](const QueueProgress& entry) { return std::tie(entry.group, entry.topic_id, entry.queue, entry.instance, entry.sequence, entry.changes_since); });
}

// Of index::ShardProgressKey(): it follows the names of shard and group.
uint32_t TopicOfProgressKey(std::string_view key) {
  const size_t at = key.find('\0', key.find('\0') + 1) + 1;
  return at == 0 || key.size() - at < sizeof(uint32_t) ? 0 : index::ReadBigEndian32(key.substr(at));
}

}  // namespace

std::string NameOfLog(std::string_view shard, uint64_t log) { return absl::StrCat(shard, kLogMark, absl::Hex(log, absl::kZeroPad16)); }

DefinitionEvent EventOf(const TopicDefinition& topic) { return {.kind = DefinitionEvent::kTopic, .topic = topic}; }
DefinitionEvent EventOf(const GroupDefinition& group) { return {.kind = DefinitionEvent::kGroup, .group = group}; }

DefinitionEvent EventOf(const Deletion& deletion) {
  DefinitionEvent event;
  if (deletion.kind == Deletion::Kind::kTopic) {
    event.kind = DefinitionEvent::kTopicDeleted;
    event.topic.name = deletion.name;
    event.topic.topic_id = deletion.topic_id;
    event.topic.version = deletion.version;
  } else {
    event.kind = DefinitionEvent::kGroupDeleted;
    event.group.name = deletion.name;
    event.group.version = deletion.version;
  }
  return event;
}

uint64_t VersionOf(const DefinitionEvent& event) {
  const bool topic = event.kind == DefinitionEvent::kTopic || event.kind == DefinitionEvent::kTopicDeleted;
  return topic ? event.topic.version : event.group.version;
}

// --- Reading the index.

absl::Status OffsetState::Load() {
  // One range per kind: progress, which may be large, is not touched.
  for (const char kind : kAllKinds) FULMAR_RETURN_IF_ERROR(LoadRows(*RowsOfKind(kv_, kind)));
  // The process may have ended before their progress and subscriptions were gone.
  for (const auto& [version, deletion] : deletions_) {
    if (deletion.value.kind != Deletion::Kind::kTopic || HasOnlyLastName(deletion.value)) continue;
    SweepLater(deletion.value.topic_id);
    if (!HasTopicId(deletion.value.topic_id)) subscriptions_.VoidTopic(deletion.value.topic_id, deletion.position);
  }
  FULMAR_ASSIGN_OR_RETURN(move_, ReadMove());
  return ledger_.Load();
}

OffsetState::Copy OffsetState::CopyOf(std::string_view kinds) const {
  std::vector<std::unique_ptr<index::KvStore::Iterator>> views;
  for (const char kind : kinds) views.push_back(RowsOfKind(kv_, kind));
  auto empty = std::make_unique<OffsetState>(kv_, max_deletions_);
  empty->subscriptions_.VoidLike(subscriptions_);
  return [copy = std::move(empty), views = std::move(views)]() mutable -> absl::StatusOr<std::unique_ptr<const OffsetState>> {
    for (const auto& rows : std::exchange(views, {})) FULMAR_RETURN_IF_ERROR(copy->LoadRows(*rows));
    return std::move(copy);
  };
}

absl::Status OffsetState::LoadRows(index::KvStore::Iterator& rows) {
  for (; rows.Valid(); rows.Next()) FULMAR_RETURN_IF_ERROR(LoadOne(rows.key(), rows.value()));
  return rows.status();
}

absl::Status OffsetState::LoadOne(std::string_view key, std::string_view value) {
  FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(value));
  const std::string name(index::NameOfKey(key));
  switch (key[0]) {
    case 't': {
      FULMAR_ASSIGN_OR_RETURN(TopicDefinition topic, index::DecodeTopic(stored.body));
      topic_names_[topic.topic_id] = name;
      Count(topic, 1);
      topics_[name] = {std::move(topic), stored.position};
      break;
    }
    case 'g': {
      FULMAR_ASSIGN_OR_RETURN(GroupDefinition group, index::DecodeGroup(stored.body));
      Count(group, 1);
      groups_[name] = {std::move(group), stored.position};
      break;
    }
    case 'x': {
      FULMAR_ASSIGN_OR_RETURN(Deletion deletion, DecodeDeletion(stored.body));
      RememberDeletion(std::move(deletion), stored.position);
      break;
    }
    case 'k': {
      FULMAR_ASSIGN_OR_RETURN(const ClaimRecord claim, DecodeClaimRecord(stored.body));
      claims_[name] = {{claim.term, claim.draining}, stored.position};
      break;
    }
    case index::kSubscriptionKind: return subscriptions_.LoadRow(stored);
    case 'v': return format_.LoadRow(stored);
    case index::kDrainsKey[0]: {
      FULMAR_ASSIGN_OR_RETURN(drains_, index::DecodeDrains(stored.body));
      break;
    }
    case kRecoveryKey[0]: {
      FULMAR_ASSIGN_OR_RETURN(recovery_, DecodeRecoveryRecord(stored.body));
      break;
    }
    case index::kSightingKind: {
      FULMAR_ASSIGN_OR_RETURN(sightings_[name], index::DecodeSighting(stored.body));
      break;
    }
    case 'n': {
      FULMAR_ASSIGN_OR_RETURN(const DefinitionCounters counters, DecodeCountersRecord(stored.body));
      counters_ = {counters, stored.position};
      break;
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<QueueProgress>> OffsetState::ReadProgress(std::string_view shard) const { return ReadProgressBelow(index::ShardProgressPrefix(shard)); }

absl::StatusOr<std::vector<QueueProgress>> OffsetState::ReadProgress(std::string_view shard, std::string_view group, uint32_t topic_id) const {
  FULMAR_ASSIGN_OR_RETURN(std::vector<QueueProgress> all, ReadProgressBelow(index::ShardTopicProgressPrefix(shard, group, topic_id)));
  if (move_ && group == move_->to) {
    FULMAR_ASSIGN_OR_RETURN(std::vector<QueueProgress> left, ReadProgressBelow(index::ShardTopicProgressPrefix(shard, move_->from, topic_id)));
    std::ranges::move(left, std::back_inserter(all));
    SortLikeRows(all);
  }
  std::erase_if(all, [group](const QueueProgress& entry) { return entry.group != group; });
  return all;
}

absl::StatusOr<std::vector<QueueProgress>> OffsetState::ReadClaimed(std::string_view shard) const {
  FULMAR_ASSIGN_OR_RETURN(std::vector<QueueProgress> claimed, ReadProgress(shard));
  std::erase_if(claimed, [this](const QueueProgress& entry) { return IsOfDeletedTopic(entry); });
  absl::btree_set<uint32_t> wanted;
  for (const auto& [name, topic] : topics_) {
    if (topic.value.retention.unconsumed > absl::ZeroDuration() || index::HoldersOf(topic.value).size() > 1) wanted.insert(topic.value.topic_id);
  }
  if (wanted.empty()) return claimed;
  absl::btree_set<std::tuple<uint32_t, std::string, std::string>> readers;
  const auto add_reader = [&](const QueueProgress& entry) {
    return wanted.contains(entry.topic_id) && readers.emplace(entry.topic_id, entry.group, entry.instance).second;
  };
  for (const QueueProgress& own : claimed) add_reader(own);
  for (const std::string& other : ShardsWithProgress()) {
    if (other == shard) continue;
    FULMAR_ASSIGN_OR_RETURN(const std::vector<QueueProgress> there, ReadProgress(other));
    for (const QueueProgress& entry : there) {
      if (add_reader(entry)) claimed.push_back(index::ReaderElsewhere(entry));
    }
  }
  return claimed;
}

absl::StatusOr<std::vector<QueueProgress>> OffsetState::ReadClaimedGroup(std::string_view shard, std::string_view group) const {
  if (IsMoving(group)) return absl::OutOfRangeError("the progress is being moved to another name");
  FULMAR_ASSIGN_OR_RETURN(std::vector<QueueProgress> claimed, ReadProgressBelow(index::ShardGroupProgressPrefix(shard, group), kMostRowsOfGroup, kMostBytesOfGroup));
  std::erase_if(claimed, [this](const QueueProgress& entry) { return IsOfDeletedTopic(entry); });
  FULMAR_ASSIGN_OR_RETURN(const std::vector<QueueProgress> lineage, ReadProgress(shard, index::kLineageGroup, 0));
  claimed.insert(claimed.end(), lineage.begin(), lineage.end());
  return claimed;
}

absl::StatusOr<std::vector<QueueProgress>> OffsetState::ReadProgressBelow(const std::string& prefix, size_t most, size_t most_bytes) const {
  // A row is a tenth of what it is decoded to, so it is cheaper to collect these first than to let `all` grow.
  std::deque<std::string> rows;
  // On a reader thread, a move can begin or end at any time. One that the rows show is there before or after.
  FULMAR_ASSIGN_OR_RETURN(std::optional<ProgressMove> move, ReadMove());
  const auto it = kv_.Scan(prefix, index::PrefixEnd(prefix));
  if (!move) {
    FULMAR_ASSIGN_OR_RETURN(move, ReadMove());
  }
  for (size_t bytes = 0; it->Valid(); it->Next()) {
    bytes += it->value().size();
    if (rows.size() == most || bytes > most_bytes) return absl::OutOfRangeError(absl::StrCat("there are more than ", most, " entries or ", most_bytes, " bytes of progress"));
    rows.emplace_back(it->value());
  }
  FULMAR_RETURN_IF_ERROR(it->status());
  std::vector<QueueProgress> all;
  all.reserve(rows.size());
  for (; !rows.empty(); rows.pop_front()) {
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(rows.front()));
    FULMAR_ASSIGN_OR_RETURN(all.emplace_back(), index::DecodeProgress(stored.body));
    if (move && all.back().group == move->from && stored.position < move->position) all.back().group = move->to;
  }
  if (move) SortLikeRows(all);
  return all;
}

// --- Questions.

const TopicDefinition* OffsetState::FindTopic(std::string_view name) const {
  const auto it = topics_.find(name);
  return it == topics_.end() ? nullptr : &it->second.value;
}

const TopicDefinition* OffsetState::FindTopic(uint32_t topic_id) const {
  const auto it = topic_names_.find(topic_id);
  return it == topic_names_.end() ? nullptr : FindTopic(it->second);
}

const GroupDefinition* OffsetState::FindGroup(std::string_view name) const {
  const auto it = groups_.find(name);
  return it == groups_.end() ? nullptr : &it->second.value;
}

const GroupDefinition* OffsetState::FindGroup(uint64_t id) const {
  const auto it = group_names_.find(id);
  return it == group_names_.end() ? nullptr : FindGroup(it->second);
}

std::vector<std::string> OffsetState::TopicNames(std::string_view prefix) const {
  std::vector<std::string> names;
  for (auto it = topics_.lower_bound(prefix); it != topics_.end() && it->first.starts_with(prefix); ++it) names.push_back(it->first);
  return names;
}

std::vector<TopicDefinition> OffsetState::Topics() const {
  std::vector<TopicDefinition> topics;
  topics.reserve(topics_.size());
  for (const auto& [name, topic] : topics_) {
    if (!topic.value.deleted) topics.push_back(topic.value);
  }
  return topics;
}

std::vector<GroupDefinition> OffsetState::Groups() const {
  std::vector<GroupDefinition> groups;
  groups.reserve(groups_.size());
  for (const auto& [name, group] : groups_) {
    if (!group.value.deleted) groups.push_back(group.value);
  }
  return groups;
}

std::vector<DefinitionEvent> OffsetState::Events(uint64_t since_version) const {
  std::vector<DefinitionEvent> events;
  for (const auto& [name, topic] : topics_) events.push_back(EventOf(topic.value));
  for (const auto& [name, group] : groups_) events.push_back(EventOf(group.value));
  for (auto it = deletions_.upper_bound(since_version); it != deletions_.end(); ++it) {
    if (!HasOnlyLastName(it->second.value)) events.push_back(EventOf(it->second.value));
  }
  std::sort(events.begin(), events.end(),
            [](const DefinitionEvent& a, const DefinitionEvent& b) { return VersionOf(a) < VersionOf(b); });
  events.insert(events.begin(), {.kind = DefinitionEvent::kFormat, .format_version = format_version()});
  events.push_back({.kind = DefinitionEvent::kAllNamed});
  for (const auto& [id, row] : subscriptions_.rows()) {
    if (!subscriptions_.IsVoid(row)) events.push_back({.kind = DefinitionEvent::kSubscription, .subscription = row.definition});
  }
  return events;
}

bool OffsetState::WasTopicDeleted(const TopicDefinition& topic) const {
  return HasForgottenDeletionsSince(topic.version) || std::any_of(deletions_.upper_bound(topic.version), deletions_.end(), [&](const auto& deletion) {
           const Deletion& deleted = deletion.second.value;  // by its name, too, as shards take it
           return deleted.kind == Deletion::Kind::kTopic && (deleted.topic_id == topic.topic_id || deleted.name == topic.name);
         });
}

bool OffsetState::WasGroupDeleted(const GroupDefinition& group) const {
  const std::string hidden = index::HiddenName(index::IdOf(group));
  return HasForgottenDeletionsSince(group.version) || std::any_of(deletions_.upper_bound(group.version), deletions_.end(), [&](const auto& deletion) {
           return deletion.second.value.kind == Deletion::Kind::kGroup && (deletion.second.value.name == group.name || deletion.second.value.name == hidden);
         });
}

bool OffsetState::RemembersPurgeOfTopic(const std::string& name) const {
  const auto first = purged_topics_.lower_bound({name, 0});
  return first != purged_topics_.end() && first->first == name;
}

uint64_t OffsetState::DeletionBefore(const GroupDefinition& group) const {
  uint64_t found = 0;
  const auto add = [&](uint64_t version) {
    if (index::TimeOfVersion(version) <= group.created) found = std::max(found, version);
  };
  if (const auto last = last_group_deletions_.find(group.name); last != last_group_deletions_.end()) add(last->second);
  for (const index::DeletedRef& kept : deleted_.WithName(index::DeletedRef::kGroup, group.name)) add(deleted_.rows().at(kept).version);
  return found;
}

std::optional<Term> OffsetState::ClaimOf(std::string_view shard) const {
  const auto it = claims_.find(shard);
  if (it == claims_.end()) return std::nullopt;
  return it->second.value.term;
}

bool OffsetState::IsDraining(std::string_view shard) const {
  if (const auto mark = drains_.find(std::string(shard)); mark != drains_.end()) return mark->second.drained;
  const auto it = claims_.find(shard);
  return it != claims_.end() && it->second.value.draining;
}

std::vector<std::string> OffsetState::Shards() const {
  std::vector<std::string> shards;
  for (const auto& [shard, claim] : claims_) {
    if (!absl::StrContains(shard, kLogMark)) shards.push_back(shard);
  }
  return shards;
}

std::optional<uint64_t> OffsetState::FirstLogOf(std::string_view shard) const {
  const std::string prefix = absl::StrCat(shard, kLogMark);
  for (auto it = claims_.lower_bound(prefix); it != claims_.end() && it->first.starts_with(prefix); ++it) {
    uint64_t log = 0;
    if (it->second.value.term == Term() && absl::SimpleHexAtoi(std::string_view(it->first).substr(prefix.size()), &log)) return log;
  }
  return std::nullopt;
}

bool OffsetState::KnowsLog(const index::ShardLog& shard) const {
  return shard.log == 0 || !FirstLogOf(shard.name) || claims_.contains(NameOfLog(shard.name, shard.log));
}

// --- Applying.

absl::Status OffsetState::Apply(const log::AppliedEntry& entry, const Publish& publish) {
  for (const log::AppliedRecord& record : entry.records) {
    FULMAR_RETURN_IF_ERROR(Annotate(ApplyRecord(record), absl::StrCat("the record at position ", record.position.value,
                                                                         " of the offset service's log cannot be read by this version (start the newer one that wrote it)")));
  }
  index::PutApplied(batch_, {.index = entry.index, .term = entry.term, .position = entry.end});
  WriteBatch();
  if (sweeps() && !moves_progress() && sweep_from_.empty()) SweepSome();
  for (const DefinitionEvent& event : std::exchange(events_, {})) publish(event);
  return absl::OkStatus();
}

absl::Status OffsetState::ApplyRecord(const log::AppliedRecord& record) {
  const std::string_view body = record.body.view();
  switch (record.type) {
    case RecordType::kTopicDefinition: {
      FULMAR_ASSIGN_OR_RETURN(TopicRecord topic, DecodeTopicRecord(body));
      ApplyTopic(std::move(topic), record.position);
      return absl::OkStatus();
    }
    case RecordType::kGroupDefinition: {
      FULMAR_ASSIGN_OR_RETURN(GroupRecord group, DecodeGroupRecord(body));
      ApplyGroup(std::move(group), record.position);
      return absl::OkStatus();
    }
    case RecordType::kGroupDefinitionRenamed: {
      FULMAR_ASSIGN_OR_RETURN(RenamedGroupRecord renamed, DecodeRenamedGroupRecord(body));
      FULMAR_RETURN_IF_ERROR(RenameGroup(renamed.from, renamed.to.group.name, record.position));
      ApplyGroup(std::move(renamed.to), record.position);
      return absl::OkStatus();
    }
    case RecordType::kTopicDefinitionDeleted:
    case RecordType::kGroupDefinitionDeleted: {
      FULMAR_ASSIGN_OR_RETURN(DeletionRecord deletion, DecodeDeletionRecord(body));
      ApplyDeletion(std::move(deletion), record.position);
      return absl::OkStatus();
    }
    case RecordType::kClaim: {
      FULMAR_ASSIGN_OR_RETURN(const ClaimRecord claim, DecodeClaimRecord(body));
      ApplyClaim(claim, record.position);
      return absl::OkStatus();
    }
    case RecordType::kProgress: {
      FULMAR_ASSIGN_OR_RETURN(const ProgressRecord progress, DecodeProgressRecord(body));
      ApplyProgress(progress, record.position);
      return absl::OkStatus();
    }
    case RecordType::kDefinitionCounters: {
      FULMAR_ASSIGN_OR_RETURN(const DefinitionCounters counters, DecodeCountersRecord(body));
      RaiseCounters(counters, record.position, /*snapshot=*/true);
      return absl::OkStatus();
    }
    case RecordType::kSubscription: {
      FULMAR_ASSIGN_OR_RETURN(const SubscriptionRecord subscription, DecodeSubscriptionRecord(body));
      ApplySubscription(subscription, record.position);
      return absl::OkStatus();
    }
    case RecordType::kClusterFormat: return ApplyFormat(body, record.position);
    case RecordType::kDrains: {
      FULMAR_ASSIGN_OR_RETURN(drains_, index::DecodeDrains(body));
      batch_.Put(index::kDrainsKey, EncodeStored(record.position, body));
      return absl::OkStatus();
    }
    case RecordType::kRecovery: {
      FULMAR_ASSIGN_OR_RETURN(recovery_, DecodeRecoveryRecord(body));
      batch_.Put(kRecoveryKey, EncodeStored(record.position, body));
      return absl::OkStatus();
    }
    case RecordType::kSighting: {
      FULMAR_ASSIGN_OR_RETURN(const index::Sighting sighting, index::DecodeSighting(body));
      sightings_[sighting.shard] = sighting;
      batch_.Put(index::SightingKey(sighting.shard), EncodeStored(record.position, body));
      return absl::OkStatus();
    }
    case RecordType::kLedgerEntry: {
      FULMAR_ASSIGN_OR_RETURN(LedgerEntry entry, DecodeLedgerEntry(body));
      // Tokens and versions come from one counter, which outlives the entry.
      if (entry.token > static_cast<uint64_t>(record.position.value))
        RaiseCounters({.next_topic_id = 0, .version = entry.token}, record.position, /*snapshot=*/false);
      return ledger_.Entry(std::move(entry), record.position, batch_);
    }
    case RecordType::kLedgerRemoved: return ledger_.Removal(body, batch_);
    default: break;
  }
  return absl::DataLossError(absl::StrCat("no record of this log has type ", static_cast<int>(record.type)));
}

void OffsetState::ApplyTopic(TopicRecord record, LogPosition position) {
  RaiseCounters(record.counters, position, /*snapshot=*/false);
  TopicDefinition& topic = record.topic;
  // Shards hear of no deletion, so they keep the messages of the topic that is replaced.
  if (const TopicDefinition* const earlier = FindTopic(topic.name); earlier != nullptr && earlier->topic_id != topic.topic_id)
    DeleteTopic({.kind = Deletion::Kind::kTopic, .name = topic.name, .topic_id = earlier->topic_id}, /*recorded=*/std::nullopt);
  if (const TopicDefinition* const renamed = FindTopic(topic.topic_id); renamed != nullptr && renamed->name != topic.name) EraseTopic(renamed->name);
  batch_.Put(index::TopicKey(topic.name), EncodeStored(position, index::Encode(topic)));
  Held<TopicDefinition>& held = topics_[topic.name];
  if (held.value != topic) events_.push_back(EventOf(topic));
  topic_names_[topic.topic_id] = topic.name;
  Count(held.value, -1);
  Count(topic, 1);
  held = {std::move(topic), position};
}

void OffsetState::EraseTopic(std::string name) {
  batch_.Delete(index::TopicKey(name));
  Count(*FindTopic(name), -1);
  topics_.erase(name);
}

void OffsetState::EraseGroup(const std::string& name) {
  if (FindGroup(name) == nullptr) return;
  batch_.Delete(index::GroupKey(name));
  Count(*FindGroup(name), -1);
  groups_.erase(name);
}

void OffsetState::Count(const GroupDefinition& group, int more) {
  more > 0 ? deleted_.Add(group) : deleted_.Remove(group);
  if (more > 0) group_names_[index::IdOf(group)] = group.name;
  else group_names_.erase(index::IdOf(group));
}

void OffsetState::Count(const TopicDefinition& topic, int more) {
  if (topic.deleted) return more > 0 ? deleted_.Add(topic) : deleted_.Remove(topic);
  for (const std::string& shard : index::HoldersOf(topic)) {
    if ((topics_of_shard_[shard] += more) == 0) topics_of_shard_.erase(shard);
  }
}

std::vector<std::string> OffsetState::UnknownHolders() const {
  std::vector<std::string> unknown;
  for (const auto& [shard, topics] : topics_of_shard_) {
    if (!claims_.contains(shard)) unknown.push_back(shard);
  }
  return unknown;
}

void OffsetState::ApplyGroup(GroupRecord record, LogPosition position) {
  RaiseCounters(record.counters, position, /*snapshot=*/false);
  GroupDefinition& group = record.group;
  batch_.Put(index::GroupKey(group.name), EncodeStored(position, index::Encode(group)));
  Held<GroupDefinition>& held = groups_[group.name];
  if (held.value != group) events_.push_back(EventOf(group));
  Count(held.value, -1);
  Count(group, 1);
  held = {std::move(group), position};
}

void OffsetState::ApplySubscription(const SubscriptionRecord& record, LogPosition position) {
  RaiseCounters(record.counters, position, /*snapshot=*/false);
  const index::SubscriptionDefinition& subscription = record.subscription;
  if (subscriptions_.Apply(subscription, position, batch_) == index::SubscriptionTable::Put::kNew)
    events_.push_back({.kind = DefinitionEvent::kSubscription, .subscription = subscription});
  if (!subscription.removed) return;
  WriteBatch();  // as for a group
  FinishMoveOf(subscription.group);
  for (const std::string& shard : ShardsWithProgress()) {
    const std::string prefix = index::ShardTopicProgressPrefix(shard, subscription.group, subscription.topic_id);
    batch_.DeleteRange(prefix, index::PrefixEnd(prefix));
  }
  WriteBatch();
}

absl::Status OffsetState::ApplyFormat(std::string_view body, LogPosition position) {
  const uint32_t before = format_version();
  FULMAR_RETURN_IF_ERROR(format_.Apply(body, position, index::kFirstIndexFormat, batch_));
  if (format_version() == before) return absl::OkStatus();
  events_.push_back({.kind = DefinitionEvent::kFormat, .format_version = format_version()});
  events_.push_back({.kind = DefinitionEvent::kAllNamed});
  // Progress of the first format does not say that it is newer than these, and its subscriptions are stored next.
  if (before == kFirstFormatVersion) last_group_deletions_.clear();
  return absl::OkStatus();
}

void OffsetState::ApplyDeletion(DeletionRecord record, LogPosition position) {
  RaiseCounters(record.counters, position, /*snapshot=*/false);
  Deletion& deletion = record.deletion;
  if (!record.again) {
    events_.push_back(EventOf(deletion));
    if (deletion.kind == Deletion::Kind::kTopic) {
      DeleteTopic(deletion, position);
    } else {
      DeleteGroup(deletion);
    }
  }
  batch_.Put(index::DeletionKey(deletion.version), EncodeStored(position, Encode(deletion)));
  RememberDeletion(std::move(deletion), position);
  ForgetOldDeletions();
}

void OffsetState::DeleteTopic(const Deletion& deletion, std::optional<LogPosition> recorded) {
  const auto it = topics_.find(deletion.name);
  if (it != topics_.end() && it->second.value.topic_id == deletion.topic_id) EraseTopic(deletion.name);
  topic_names_.erase(deletion.topic_id);
  if (recorded && subscriptions_.IsCrowded(deletion.topic_id)) {
    subscriptions_.VoidTopic(deletion.topic_id, *recorded);
  } else {
    subscriptions_.RemoveTopic(deletion.topic_id, batch_);
  }
  SweepLater(deletion.topic_id);
}

void OffsetState::DeleteGroup(const Deletion& deletion) {
  const auto it = groups_.find(deletion.name);
  if (it != groups_.end() && it->second.value.version > deletion.version) return;
  EraseGroup(deletion.name);
  subscriptions_.RemoveGroup(deletion.name, batch_);
  RemoveProgressOfGroup(deletion.name);
}

void OffsetState::ApplyClaim(const ClaimRecord& record, LogPosition position) {
  Held<ShardClaim>& claim = claims_[record.shard];
  if (record.term < claim.value.term) return;
  claim = {{record.term, record.draining}, position};
  batch_.Put(index::ClaimKey(record.shard), EncodeStored(position, Encode(record)));
}

void OffsetState::ApplyProgress(const ProgressRecord& record, LogPosition position) {
  if (const std::optional<Term> claim = ClaimOf(record.shard); claim && record.term < *claim) return;
  for (const QueueProgress& entry : record.entries) {
    const auto key_of = [&](uint64_t changes) {
      return index::ShardProgressKey(record.shard, entry.group, {entry.topic_id, entry.queue}, entry.instance, changes);
    };
    if (IsMoving(entry.group)) MoveQueueOf(record.shard, entry);
    // A write that the network held back, while its sender had given it up and written again.
    const std::string whole = key_of(0);
    if (KeptSequence(whole) > entry.sequence) continue;
    // Often there are none, and range deletions make every read slower.
    if (entry.replaces_changes && (changes_in_batch_ || kv_.Scan(key_of(1), key_of(entry.sequence))->Valid())) batch_.DeleteRange(key_of(1), key_of(entry.sequence));
    changes_in_batch_ |= entry.changes_since != 0;
    const std::string key = entry.changes_since == 0 ? whole : key_of(entry.sequence);
    if (entry.changes_since == 0) sequences_in_batch_[whole] = entry.deleted ? 0 : entry.sequence;
    if (entry.deleted) {
      batch_.Delete(key);
    } else {
      batch_.Put(key, EncodeStored(position, index::Encode(entry)));
    }
  }
}

uint64_t OffsetState::KeptSequence(const std::string& key) const {
  if (const auto known = sequences_in_batch_.find(key); known != sequences_in_batch_.end()) return known->second;
  const std::optional<std::string> row = kv_.Get(key);
  if (!row.has_value()) return 0;
  const absl::StatusOr<index::Stored> stored = index::DecodeStored(*row);
  return stored.ok() ? index::SequenceOf(stored->body) : 0;
}

// A change sets the position only when it raises something: then a log that begins later gives the same position.
void OffsetState::RaiseCounters(const DefinitionCounters& counters, LogPosition position, bool snapshot) {
  const DefinitionCounters raised = {std::max(counters_.value.next_topic_id, counters.next_topic_id),
                                     std::max(counters_.value.version, counters.version)};
  if (raised == counters_.value && !snapshot) return;
  counters_ = {raised, position};
  batch_.Put(index::kDefinitionCountersKey, EncodeStored(position, Encode(raised)));
}

void OffsetState::RememberDeletion(Deletion deletion, LogPosition position) {
  const uint64_t version = deletion.version;
  if (deletion.kind == Deletion::Kind::kGroup) {
    uint64_t& last = last_group_deletions_[deletion.name];
    last = std::max(last, version);
  }
  if (!deletion.last_name.empty()) purged_topics_.emplace(deletion.last_name, version);
  deletions_[version] = {std::move(deletion), position};
}

void OffsetState::ForgetOldDeletions() {
  while (deletions_.size() > max_deletions_) {
    const auto last = last_group_deletions_.find(deletions_.begin()->second.value.name);
    if (last != last_group_deletions_.end() && last->second == deletions_.begin()->first) last_group_deletions_.erase(last);
    purged_topics_.erase({deletions_.begin()->second.value.last_name, deletions_.begin()->first});
    batch_.Delete(index::DeletionKey(deletions_.begin()->first));
    deletions_.erase(deletions_.begin());
  }
}

std::vector<std::string> OffsetState::ShardsWithProgress() const {
  std::vector<std::string> shards;
  const auto it = kv_.Scan("P", "Q");
  while (it->Valid()) {
    const std::string_view key = it->key();
    shards.emplace_back(key.substr(1, key.find('\0', 1) - 1));
    it->Seek(index::PrefixEnd(index::ShardProgressPrefix(shards.back())));
  }
  return shards;
}

// What the same entry has written before must be seen, so the batch goes first. If the process dies between the two parts,
// the entry is applied again as a whole, with the same end.
void OffsetState::RemoveProgressOfGroup(std::string_view group) {
  WriteBatch();
  FinishMoveOf(group);
  for (const std::string& shard : ShardsWithProgress()) {
    const std::string prefix = index::ShardGroupProgressPrefix(shard, group);
    batch_.DeleteRange(prefix, index::PrefixEnd(prefix));
  }
  WriteBatch();  // what the entry says next of a group of that name must not be compared with these
}

void OffsetState::SweepSome() {
  constexpr int kRowsAtOnce = 512;
  if (move_) return GoOnMoving(kRowsAtOnce / 2);  // Each is also written.
  if (subscriptions_.has_void_rows()) {
    for (const index::SubscriptionId& id : subscriptions_.ForgetSomeVoid()) batch_.Delete(index::SubscriptionKey(id.group, id.topic_id));
    return WriteBatch();
  }
  const auto it = kv_.Scan(sweep_from_.empty() ? "P" : sweep_from_, "Q");
  for (int rows = 0; it->Valid() && rows < kRowsAtOnce; it->Next(), ++rows) {
    const uint32_t topic_id = TopicOfProgressKey(it->key());
    if (swept_topics_.contains(topic_id) && !HasTopicId(topic_id)) batch_.Delete(it->key());
  }
  sweep_from_ = it->Valid() ? it->key() : "";
  if (!it->Valid()) swept_topics_ = std::exchange(next_swept_topics_, {});
  WriteBatch();
}

void OffsetState::WriteBatch() {
  if (!batch_.empty()) kv_.Write(batch_);
  batch_.Clear();
  sequences_in_batch_.clear();
  changes_in_batch_ = false;
  ledger_.Written();
}

}  // namespace fulmar::offset
