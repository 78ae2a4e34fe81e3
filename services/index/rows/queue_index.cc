#include "services/index/rows/queue_index.h"

#include <algorithm>
#include <memory>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/index/store/codec.h"
#include "services/index/rows/group_index.h"
#include "services/index/rows/queue_rows.h"

namespace fulmar::index {

std::string EncodeQueueEntry(const QueueEntry& entry) {
  std::string bytes;
  bytes.reserve(kQueueEntryBytes);
  ByteWriter writer(bytes);
  writer.I64(entry.position.value);
  writer.U32(entry.length);
  writer.U32(entry.tag_hash);
  writer.I64(entry.store_time_ms);
  // The row ends with the last of these that is not 0.
  const int fields = entry.key != 0 ? 4 : entry.copy.value != 0 ? 3 : entry.group != 0 ? 2 : entry.held != 0 ? 1 : 0;
  if (fields >= 1) writer.I64(entry.held);
  if (fields >= 2) writer.U64(entry.group);
  if (fields >= 3) writer.I64(entry.copy.value);
  if (fields >= 4) writer.U64(entry.key);
  return bytes;
}

absl::StatusOr<QueueEntry> DecodeQueueEntry(std::string_view key, std::string_view value) {
  if (key.size() != kQueueEntryKeyBytes || key[0] != kQueueEntryKind) {
    return absl::DataLossError(absl::StrCat("queue entry: key of ", key.size(), " bytes"));
  }
  ByteReader reader(value);
  QueueEntry entry;
  entry.offset = static_cast<int64_t>(ReadBigEndian64(key.substr(kQueueEntryPrefixBytes)));
  entry.position.value = reader.I64();
  entry.length = reader.U32();
  entry.tag_hash = reader.U32();
  entry.store_time_ms = reader.I64();
  if (value.size() > kQueueEntryBytes) {
    uint64_t last = 0;
    const auto next = [&] { return reader.rest().empty() ? 0 : last = reader.U64(); };
    entry.held = static_cast<int64_t>(next());
    entry.group = next();
    entry.copy.value = static_cast<int64_t>(next());
    entry.key = next();
    if (last == 0 || entry.held < 0 || entry.copy.value < 0) reader.Fail();
  }
  if (entry.offset < 0 || entry.position.value < 0) reader.Fail();
  if (absl::Status status = reader.Finish("queue entry"); !status.ok()) return status;
  return entry;
}

void QueueIndex::Append(KvBatch& batch, QueueId queue, const QueueEntry& entry) {
  batch.Put(QueueEntryKey(queue, entry.offset), EncodeQueueEntry(entry));
  PutGroup(batch, queue, entry);
}

void QueueIndex::PutGroup(KvBatch& batch, QueueId queue, const QueueEntry& entry) {
  for (const Grouping by : kGroupings) {
    if (entry.hash(by) != 0) batch.Put(MessageGroupKey(RowsOf(queue, by), entry.hash(by), entry.offset), {});
  }
}

void QueueIndex::ForgetGroup(KvBatch& batch, QueueId queue, const QueueEntry& entry) {
  for (const Grouping by : kGroupings) {
    if (entry.hash(by) != 0) batch.Delete(MessageGroupKey(RowsOf(queue, by), entry.hash(by), entry.offset));
  }
}

std::vector<QueueId> QueueIndex::QueuesWithGroups() const {
  std::vector<QueueId> queues;
  const auto it = kv_.Scan("o", "p");
  while (it->Valid()) {
    const std::string prefix(it->key().substr(0, kQueueEntryPrefixBytes));
    queues.push_back(QueueOfKey(prefix));
    it->Seek(PrefixEnd(prefix));
  }
  return queues;
}

void QueueIndex::PutCounters(KvBatch& batch, QueueId queue, const QueueCounters& counters, LogPosition newest_record) {
  batch.Put(QueueCountersKey(queue), EncodeStored(newest_record, EncodeCounters(counters)));
}

void QueueIndex::Trim(KvBatch& batch, QueueId queue, int64_t from, int64_t to) {
  if (from < to) batch.DeleteRange(QueueEntryKey(queue, from), QueueEntryKey(queue, to));
}

void QueueIndex::Remove(KvBatch& batch, QueueId queue) {
  const std::string prefix = QueueEntryKey(queue, 0).substr(0, kQueueEntryPrefixBytes);
  batch.DeleteRange(prefix, PrefixEnd(prefix));
  const std::string groups = MessageGroupKey(queue, 0, 0).substr(0, kQueueEntryPrefixBytes);
  batch.DeleteRange(groups, PrefixEnd(groups));
  batch.Delete(QueueCountersKey(queue));
  batch.Delete(QueueCarriedKey(queue));
  batch.Delete(NewestInGroupKey(queue));
  GroupIndex::RemoveBlocks(batch, queue);
}

void QueueIndex::RemoveKeys(KvBatch& batch, uint32_t topic_id) {
  for (const char kind : {kMessageGroupKind, kNewestInGroupKind, GroupIndex::kBlockKind}) {
    std::string first(1, kind);
    AppendBigEndian32(first, topic_id);
    const std::string end = PrefixEnd(first);
    AppendBigEndian32(first, kQueuesOfKeys);
    batch.DeleteRange(first, end);
  }
}

absl::StatusOr<std::vector<QueueEntry>> QueueIndex::Read(QueueId queue, int64_t from, int64_t to, size_t max) const {
  std::vector<QueueEntry> entries;
  from = std::max<int64_t>(from, 0);
  if (from >= to || max == 0) return entries;
  entries.reserve(std::min<size_t>(max, static_cast<size_t>(to - from)));
  bool more = true;
  const auto take = [&](const QueueEntry& entry) {
    if (entry.offset >= from && entry.offset < to) entries.push_back(entry);
    more = entries.size() < max && entry.offset < to - 1;
    return more;
  };
  const auto it = kv_.Scan(QueueEntryKey(queue, from), EndOfRowsBelow(queue, to));
  for (; it->Valid(); it->Next()) {
    FULMAR_RETURN_IF_ERROR(ForEachEntryOfRow(it->key(), it->value(), take));
    if (!more) break;
  }
  FULMAR_RETURN_IF_ERROR(it->status());
  return entries;
}

// Binary search; each step reads the first entry at or behind the middle, so holes in a queue do no harm.
template <class IsBelow>
absl::StatusOr<int64_t> QueueIndex::FirstNotBelow(QueueId queue, const QueueCounters& counters,
                                                  IsBelow is_below) const {
  int64_t low = counters.min, high = counters.next;  // the answer lies in [low, high]
  if (low >= high) return counters.next;
  int64_t answer = counters.next;                     // the first entry from `high` on
  auto it = kv_.Scan(QueueEntryKey(queue, low), EndOfRowsBelow(queue, high));
  const auto first_from = [&](int64_t offset) -> absl::StatusOr<std::optional<QueueEntry>> {
    std::optional<QueueEntry> first;
    const auto take = [&](const QueueEntry& entry) {
      if (entry.offset >= offset && entry.offset < high) first = entry;
      return entry.offset < offset;
    };
    it->Seek(QueueEntryKey(queue, offset));
    // Without the status, retention would take an unreadable queue for an empty one.
    FULMAR_RETURN_IF_ERROR(it->Valid() ? ForEachEntryOfRow(it->key(), it->value(), take) : it->status());
    return first;
  };
  while (low < high) {
    const int64_t middle = low + (high - low) / 2;
    FULMAR_ASSIGN_OR_RETURN(const std::optional<QueueEntry> entry, first_from(middle));
    if (entry && is_below(*entry)) {
      low = entry->offset + 1;
      continue;
    }
    if (entry) answer = entry->offset;
    high = middle;
    // It has passed a hole, whose deleted rows later steps need not pass again.
    if (answer > middle && low < high) it = kv_.Scan(QueueEntryKey(queue, low), EndOfRowsBelow(queue, high));
  }
  return answer;
}

absl::StatusOr<int64_t> QueueIndex::FindByTime(QueueId queue, const QueueCounters& counters, absl::Time time) const {
  // A message stored in the millisecond of `time` counts as stored at it.
  const int64_t ms = absl::ToUnixMillis(time);
  return FirstNotBelow(queue, counters, [ms](const QueueEntry& entry) { return entry.store_time_ms < ms; });
}

absl::StatusOr<int64_t> QueueIndex::FindByPosition(QueueId queue, const QueueCounters& counters,
                                                   LogPosition position) const {
  return FirstNotBelow(queue, counters, [position](const QueueEntry& entry) { return entry.position < position; });
}

namespace {

absl::StatusOr<QueueIndex::StoredCounters> DecodeStoredCounters(std::string_view bytes) {
  FULMAR_ASSIGN_OR_RETURN(const Stored stored, DecodeStored(bytes));
  FULMAR_ASSIGN_OR_RETURN(const QueueCounters counters, DecodeCounters(stored.body));
  return QueueIndex::StoredCounters{counters, stored.position};
}

}  // namespace

absl::StatusOr<std::optional<QueueIndex::StoredCounters>> QueueIndex::ReadCounters(QueueId queue) const {
  const std::optional<std::string> bytes = kv_.Get(QueueCountersKey(queue));
  if (!bytes) return std::optional<StoredCounters>();
  FULMAR_ASSIGN_OR_RETURN(const StoredCounters counters, DecodeStoredCounters(*bytes));
  return std::optional<StoredCounters>(counters);
}

absl::StatusOr<std::vector<std::pair<QueueId, QueueIndex::StoredCounters>>> QueueIndex::ReadAllCounters() const {
  std::vector<std::pair<QueueId, StoredCounters>> all;
  const auto it = kv_.Scan("c", "d");
  for (; it->Valid(); it->Next()) {
    const std::optional<QueueId> queue = ParseQueueCountersKey(it->key());
    if (!queue) return absl::DataLossError("queue counters: impossible key");
    FULMAR_ASSIGN_OR_RETURN(const StoredCounters counters, DecodeStoredCounters(it->value()));
    all.emplace_back(*queue, counters);
  }
  FULMAR_RETURN_IF_ERROR(it->status());
  return all;
}

}  // namespace fulmar::index
