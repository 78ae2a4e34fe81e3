// The part of ShardState for queues whose messages have message groups or fair keys.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/shard_state.h"
#include "services/broker/state/slice_bounds.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

absl::Status ShardState::LoadGroups() {
  const auto owner_of = [this](index::QueueId rows) {  // This undoes index::RowsOf().
    Queue& queue = EnsureQueue({rows.topic_id, rows.queue % index::kQueuesOfKeys});
    return std::pair(&queue, rows == queue.id ? index::Grouping::kMessageGroup : index::Grouping::kKey);
  };
  for (const index::QueueId& rows : index::QueueIndex(kv_).QueuesWithGroups()) {
    const auto [queue, by] = owner_of(rows);
    queue->EnsureGroups(by).singles_below = queue->counters.next;
  }
  const std::string kind = {index::kNewestInGroupKind};
  const auto row = kv_.Scan(kind, index::PrefixEnd(kind));
  for (; row->Valid(); row->Next()) {
    if (row->key().size() != index::kQueueEntryPrefixBytes)
      return absl::DataLossError("queue with message groups: impossible key");
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(row->value()));
    const auto [queue, by] = owner_of(index::QueueOfKey(row->key()));
    queue->EnsureGroups(by).newest = stored.position;
  }
  return row->status();
}

void ShardState::NoteInGroup(Queue& queue, const index::QueueEntry& entry, Changes& changes) {
  if (Topic* const topic = entry.group == 0 || queue.has_groups() ? nullptr : FindTopic(queue.id.topic_id)) {
    const bool is_first = !std::exchange(topic->has_groups, true);
    if (is_first && !index::HasMessageGroups(topic->definition.type)) changes.retyped.push_back(queue.id.topic_id);
  }
  for (const index::Grouping by : index::kGroupings) {
    if (entry.hash(by) == 0) continue;
    GroupsOfQueue& groups = queue.EnsureGroups(by);
    if (entry.copy.value != 0) {
      groups.singles_below = std::max(groups.singles_below, entry.offset + 1);
    } else {
      groups.newest = entry.position;
    }
  }
}

absl::Status ShardState::NoteInChannel(const MessageView& message, const log::AppliedRecord& record) {
  const index::QueueId id{message.topic_id, message.queue};
  const ChannelRows::Message row{
      {id, message.group_hash}, message.offset, message.number, ChannelOf(message), record.position};
  if (row.name.empty()) return absl::OkStatus();
  // An index that is being rebuilt may meet numbers before the record of the format version.
  const bool has_runs = format_version() >= kFormatWithChannelRuns || message.number != kNoNumber;
  if (has_runs && record.type == log::RecordType::kMessage) {
    channels_.Add(row);
    return absl::OkStatus();
  }
  int64_t& singles_below = EnsureQueue(id).EnsureGroups().singles_below;
  singles_below = std::max(singles_below, message.offset + 1);
  return channels_.AddSingle(row);
}

void ShardState::WritePendingChannels() {
  if (!damage().ok()) return;
  index::KvBatch batch;
  channels_.WritePending(batch);
  if (!batch.empty()) kv_.Write(batch);
}

int64_t ShardState::GiveNumber(Queue& queue, const MessageView& message, int64_t offset) {
  std::unique_ptr<GivenNumbers>& given = queue.EnsureGroups().given;
  if (given == nullptr) given = std::make_unique<GivenNumbers>();
  return given->Give(message.group_hash, offset, [&] {
    const absl::StatusOr<int64_t> next = channels_.NextNumber({queue.id, message.group_hash}, ChannelOf(message));
    ReportDamage(next.status());
    return next.value_or(0);
  });
}

absl::Status ShardState::WriteGroups(Queue& queue) {
  const int64_t old_end = std::exchange(queue.next_in_index, queue.counters.next);
  if (!queue.has_groups_or_keys()) return absl::OkStatus();
  for (const index::Grouping by : index::kGroupings) {
    GroupsOfQueue* const groups = queue.GroupsBy(by).get();
    if (groups == nullptr) continue;
    if (std::unique_ptr<GivenNumbers>& given = groups->given) {
      given->ForgetBelow(queue.counters.next);
      if (given->empty()) given.reset();
    }
    if (groups->newest.value != 0 && groups->newest >= applied_.position)
      batch_.Put(index::NewestInGroupKey(index::RowsOf(queue.id, by)), index::EncodeStored(groups->newest, {}));
  }
  return entries_.CloseBlocks(queue.id, old_end, queue.counters.next);
}

absl::StatusOr<int64_t> ShardState::TrimGroups(Queue& queue, int64_t from, int64_t end, size_t& left) {
  int64_t to = end;
  if (queue.MayHaveSingleRow(from)) {  // no range covers these rows
    const size_t most = (left + 1) * kGroupRowsPerLookUp;
    FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries, index_.Read(queue.id, from, end, most));
    for (const index::QueueEntry& entry : entries) index::QueueIndex::ForgetGroup(batch_, queue.id, entry);
    if (entries.size() == most) to = entries.back().offset + 1;
    left -= std::min(left, entries.size() / kGroupRowsPerLookUp);
  }
  for (const index::Grouping by : index::kGroupings) {
    if (queue.GroupsBy(by) == nullptr) continue;
    left -= std::min(left, group_index_.TrimBlocks(batch_, index::RowsOf(queue.id, by), from, to) / kEntriesPerLookUp);
  }
  return to;
}

void ShardState::TrimNewestInGroup(Queue& queue, LogPosition begin) {
  for (const index::Grouping by : index::kGroupings) {
    GroupsOfQueue* const groups = queue.GroupsBy(by).get();
    if (groups == nullptr || groups->newest.value == 0 || groups->newest >= begin) continue;
    groups->newest = {};
    batch_.Delete(index::NewestInGroupKey(index::RowsOf(queue.id, by)));
  }
}

absl::StatusOr<index::QueueEntry> ShardState::EntryAt(const Queue& queue, int64_t offset) const {
  if (const index::QueueEntry* const recent = queue.recent.Find(offset)) return *recent;
  FULMAR_ASSIGN_OR_RETURN(const auto read, index_.Read(queue.id, offset, offset + 1, 1));
  if (read.empty()) return absl::NotFoundError("removed by retention");
  return read.front();
}

void ShardState::ForEachOfGroup(Queue& queue, uint64_t group, int64_t from, int64_t to,
                                index::GroupIndex::Visit visit) {
  ForEachInRows(queue, index::Grouping::kMessageGroup, group, from, to, visit);
}

void ShardState::ForEachOfKey(Queue& queue, uint64_t key, int64_t from, int64_t to, index::GroupIndex::Visit visit) {
  if (key == 0) return ForEachWithoutKey(queue, from, to, visit);
  if (!queue.has_keys()) return ForEachOfGroup(queue, key, from, to, visit);
  bool is_of_property = false;
  ForEachInRows(queue, index::Grouping::kKey, key, from, to, [&](int64_t offset) {
    is_of_property = true;
    return visit(offset);
  });
  if (is_of_property) return;
  // A message group is the key of only those of its messages that came while the topic named no property.
  ForEachOfGroup(queue, key, from, to, [&](int64_t offset) {
    const absl::StatusOr<index::QueueEntry> entry = EntryAt(queue, offset);
    if (absl::IsNotFound(entry.status())) return true;
    ReportDamage(entry.status());
    return entry.ok() && (entry->key != 0 || visit(offset));
  });
}

void ShardState::ForEachWithoutKey(const Queue& queue, int64_t from, int64_t to, index::GroupIndex::Visit visit) {
  constexpr size_t kEntriesAtOnce = 256;
  const auto goes_on = [visit](const index::QueueEntry& entry) { return entry.fair_key() != 0 || visit(entry.offset); };
  to = std::min(to, queue.counters.next);
  while (from < to) {
    if (const index::QueueEntry* const recent = queue.recent.Find(from)) {
      if (!goes_on(*recent)) return;
      ++from;
      continue;
    }
    const auto entries = index_.Read(queue.id, from, to, kEntriesAtOnce);
    if (!entries.ok()) return ReportDamage(entries.status());
    if (entries->empty() || !std::ranges::all_of(*entries, goes_on)) return;
    from = entries->back().offset + 1;
  }
}

void ShardState::ForEachInRows(Queue& queue, index::Grouping by, uint64_t hash, int64_t from, int64_t to,
                               index::GroupIndex::Visit visit) {
  GroupsOfQueue* const groups = queue.GroupsBy(by).get();
  if (groups == nullptr || from >= to) return;
  const int64_t open = group_index_.BeginOfBlock(queue.counters.next);
  const absl::StatusOr<bool> goes_on =
      group_index_.ForEach(index::RowsOf(queue.id, by), hash, from, std::min(to, open), groups->singles_below, visit);
  ReportDamage(goes_on.status());
  if (!goes_on.value_or(false) || to <= open) return;

  OpenBlock& block = groups->open_block;
  const int64_t end = std::min(to, queue.counters.next);
  int64_t known = block.Resume(open);
  if (known < end && queue.recent.Find(known) == nullptr) {
    const auto entries = index_.Read(queue.id, known, queue.counters.next, SIZE_MAX);
    if (!entries.ok()) return ReportDamage(entries.status());
    for (const index::QueueEntry& entry : *entries) block.Add(entry.offset, entry.hash(by));
    known = queue.counters.next;
    block.KnowUpTo(known);
  }
  for (; known < end; ++known) {
    const index::QueueEntry* const entry = queue.recent.Find(known);
    block.Add(known, entry == nullptr ? 0 : entry->hash(by));
  }
  block.ForEach(hash, from, end, visit);
}

}  // namespace fulmar::broker
