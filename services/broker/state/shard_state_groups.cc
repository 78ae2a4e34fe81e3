// The part of ShardState for queues whose messages have message groups.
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
  for (const index::QueueId& id : index::QueueIndex(kv_).QueuesWithGroups()) {
    Queue& queue = EnsureQueue(id);
    queue.EnsureGroups().singles_below = queue.counters.next;
  }
  const std::string kind = {index::kNewestInGroupKind};
  const auto row = kv_.Scan(kind, index::PrefixEnd(kind));
  for (; row->Valid(); row->Next()) {
    if (row->key().size() != index::kQueueEntryPrefixBytes)
      return absl::DataLossError("queue with message groups: impossible key");
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(row->value()));
    EnsureQueue(index::QueueOfKey(row->key())).EnsureGroups().newest = stored.position;
  }
  return row->status();
}

void ShardState::NoteInGroup(Queue& queue, const index::QueueEntry& entry, Changes& changes) {
  if (Topic* const topic = queue.has_groups() ? nullptr : FindTopic(queue.id.topic_id)) {
    const bool is_first = !std::exchange(topic->has_groups, true);
    if (is_first && !index::HasMessageGroups(topic->definition.type)) changes.retyped.push_back(queue.id.topic_id);
  }
  GroupsOfQueue& groups = queue.EnsureGroups();
  if (entry.copy.value != 0) {
    groups.singles_below = std::max(groups.singles_below, entry.offset + 1);
  } else {
    groups.newest = entry.position;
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
  if (!queue.has_groups()) return absl::OkStatus();
  if (std::unique_ptr<GivenNumbers>& given = queue.groups->given) {
    given->ForgetBelow(queue.counters.next);
    if (given->empty()) given.reset();
  }
  if (const LogPosition newest = queue.groups->newest; newest.value != 0 && newest >= applied_.position)
    batch_.Put(index::NewestInGroupKey(queue.id), index::EncodeStored(newest, {}));
  return entries_.CloseBlocks(queue.id, old_end, queue.counters.next);
}

absl::StatusOr<int64_t> ShardState::TrimGroups(Queue& queue, int64_t from, int64_t end, size_t& left) {
  int64_t to = end;
  if (from < queue.groups->singles_below) {  // no range covers these rows
    const size_t most = (left + 1) * kGroupRowsPerLookUp;
    FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries, index_.Read(queue.id, from, end, most));
    for (const index::QueueEntry& entry : entries) index::QueueIndex::ForgetGroup(batch_, queue.id, entry);
    if (entries.size() == most) to = entries.back().offset + 1;
    left -= std::min(left, entries.size() / kGroupRowsPerLookUp);
  }
  left -= std::min(left, group_index_.TrimBlocks(batch_, queue.id, from, to) / kEntriesPerLookUp);
  return to;
}

void ShardState::TrimNewestInGroup(Queue& queue, LogPosition begin) {
  if (!queue.has_groups() || queue.groups->newest.value == 0 || queue.groups->newest >= begin) return;
  queue.groups->newest = {};
  batch_.Delete(index::NewestInGroupKey(queue.id));
}

void ShardState::ForEachOfGroup(Queue& queue, uint64_t group, int64_t from, int64_t to,
                                index::GroupIndex::Visit visit) {
  if (!queue.has_groups() || from >= to) return;
  const int64_t open = group_index_.BeginOfBlock(queue.counters.next);
  const absl::StatusOr<bool> goes_on =
      group_index_.ForEach(queue.id, group, from, std::min(to, open), queue.groups->singles_below, visit);
  ReportDamage(goes_on.status());
  if (!goes_on.value_or(false) || to <= open) return;

  OpenBlock& block = queue.groups->open_block;
  const int64_t end = std::min(to, queue.counters.next);
  int64_t known = block.Resume(open);
  if (known < end && queue.recent.Find(known) == nullptr) {
    const auto entries = index_.Read(queue.id, known, queue.counters.next, SIZE_MAX);
    if (!entries.ok()) return ReportDamage(entries.status());
    for (const index::QueueEntry& entry : *entries) block.Add(entry.offset, entry.group);
    known = queue.counters.next;
    block.KnowUpTo(known);
  }
  for (; known < end; ++known) {
    const index::QueueEntry* const entry = queue.recent.Find(known);
    block.Add(known, entry == nullptr ? 0 : entry->group);
  }
  block.ForEach(group, from, end, visit);
}

}  // namespace fulmar::broker
