// The part of ShardState for queues whose messages were carried to the head of the log, or removed one by one.
#include <algorithm>
#include <utility>

#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/lookup_keys.h"
#include "services/broker/state/shard_state.h"
#include "services/broker/state/slice_bounds.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

absl::Status ShardState::LoadCarried() {
  const auto it = kv_.Scan("r", "s");
  for (; it->Valid(); it->Next()) {
    if (it->key().size() != index::kQueueEntryPrefixBytes) return absl::DataLossError("carried queue: impossible key");
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(it->value()));
    EnsureQueue(index::QueueOfKey(it->key())).newest_copy = stored.position;
  }
  return it->status();
}

// The leader carries no message whose removal is under way. So one below the minimum is not removed: the index is
// being made from a log that has only the copy.
absl::Status ShardState::ApplyCarried(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const CarriedMessage carried, DecodeCarriedMessage(record.body.view()));
  FULMAR_ASSIGN_OR_RETURN(const MessageView message, ParseMessageRecord(carried.message));
  AddLookups(keys_of_messages_, message, record.position, static_cast<uint32_t>(record.body.size()), /*held=*/true);
  Queue& queue = EnsureQueue({message.topic_id, message.queue});
  const index::QueueEntry entry{.offset = message.offset,
                                .position = carried.position,
                                .length = static_cast<uint32_t>(carried.message.size()),
                                .tag_hash = message.tag_hash,
                                .store_time_ms = message.store_time_ms,
                                .held = carried.held,
                                .group = carried.held == 0 ? message.group_hash : 0,
                                .copy = record.position,
                                .key = message.key_hash};
  entries_.Replace(queue.id, entry);
  batch_.Put(index::QueueCarriedKey(queue.id), index::EncodeStored(record.position, {}));
  index::QueueCounters& counters = queue.counters;
  if (counters.min == counters.next || entry.offset < counters.min) counters.min = entry.offset;
  counters.next = std::max(counters.next, entry.offset + 1);
  queue.newest_copy = record.position;
  if (entry.fair_key() != 0) NoteInGroup(queue, entry, changes);
  if (entry.group != 0) ReportDamage(NoteInChannel(message, record));
  queue.Edited();
  Touch(queue, changes);
  return absl::OkStatus();
}

absl::Status ShardState::ApplyRemoved(const log::AppliedRecord& record) {
  FULMAR_ASSIGN_OR_RETURN(const MessagesRemoved removed, DecodeMessagesRemoved(record.body.view()));
  for (const MessagesRemoved::Message& message : removed.messages) {
    entries_.Forget(removed.queue, {.offset = message.offset, .group = message.group, .key = message.key});
  }
  if (const auto queue = queues_.find(removed.queue); queue != queues_.end()) {
    queue->second->Edited();
    ++queue->second->compactions;
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> ShardState::TrimCarried(Queue& queue, LogPosition begin, TrimPlace& at, size_t& left,
                                             absl::FunctionRef<void(Queue&)> on_moved) {
  // It takes the rest of the slice. An entry costs twice as much as elsewhere, because it has no range deletion.
  const size_t max_entries = std::exchange(left, 0) * kEntriesPerLookUp / 2;
  const int64_t from = at.some_stay ? queue.oldest_records.NextBelow(at.offset, begin) : at.offset;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries,
                          index_.Read(queue.id, from, queue.counters.next, max_entries));
  const bool at_end = entries.size() < max_entries;
  at.offset = at_end ? queue.counters.next : entries.back().offset + 1;
  int64_t first = at.offset;
  LogPosition oldest{INT64_MAX};
  for (const index::QueueEntry& entry : entries) {
    if (entry.record() < begin) {
      entries_.Forget(queue.id, entry);
    } else {
      first = std::min(first, entry.offset);
      oldest = std::min(oldest, entry.record());
    }
  }
  if (!at.some_stay) queue.oldest_records.ForgetBelow(first);
  if (!at_end && first < at.offset) queue.oldest_records.Note(from, at.offset, oldest);
  FULMAR_RETURN_IF_ERROR(entries_.Finish());
  if (!at.some_stay && first > queue.counters.min) {
    queue.counters.min = first;
    on_moved(queue);
    index::QueueIndex::PutCounters(batch_, queue.id, queue.counters, queue.newest_record);
  }
  at.some_stay |= first < at.offset;
  queue.Edited();
  if (!at_end && entries.back().position < begin) return false;
  if (queue.newest_copy < begin) {
    queue.newest_copy = {};
    queue.oldest_records = {};
    batch_.Delete(index::QueueCarriedKey(queue.id));
  }
  return true;
}

}  // namespace fulmar::broker
