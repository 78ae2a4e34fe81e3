#include "services/broker/state/channel_rows.h"

#include <algorithm>

#include "services/broker/state/slice_bounds.h"
#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

std::string KeyOfWrittenKeys(LogPosition record, size_t number) {
  std::string key = "zr";
  index::AppendBigEndian64(key, static_cast<uint64_t>(record.value));
  index::AppendBigEndian32(key, static_cast<uint32_t>(number));
  return key;
}

absl::Status ImpossibleChannelKey() { return absl::DataLossError("row of a channel: impossible key"); }

}  // namespace

void ChannelRows::ForgetAddedOf(uint32_t topic_id) {
  std::erase_if(added_, [topic_id](const Message& message) { return message.queue.topic_id == topic_id; });
}

// Sorted rows find their neighbours of the memtable in the processor's cache.
void ChannelRows::EndEntry(index::KvBatch& batch) {
  std::ranges::sort(added_);
  for (const Message& message : added_)
    batch.Put(index::MessageGroupKey(message.queue, message.hash, message.offset), message.name);
  added_.clear();
}

absl::Status ChannelRows::Apply(std::string_view record, LogPosition position, index::KvBatch& batch) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<ChannelRow> rows, DecodeChannelRows(record));
  rows_applied_ += std::ssize(rows);
  for (size_t first = 0; first < rows.size(); first += kLookUpsPerSlice) {
    std::string keys;
    for (size_t i = first; i < std::min(rows.size(), first + kLookUpsPerSlice); ++i) {
      if (rows[i].value.empty()) {
        batch.Delete(rows[i].key);
        continue;
      }
      batch.Put(rows[i].key, index::EncodeStored(position, rows[i].value));
      index::ByteWriter(keys).String(rows[i].key);
    }
    if (!keys.empty()) batch.Put(KeyOfWrittenKeys(position, first), keys);
  }
  return absl::OkStatus();
}

absl::Status ChannelRows::ForEachMessage(index::QueueId queue, uint64_t hash, int64_t from, int64_t to,
                                         absl::FunctionRef<bool(int64_t offset)> visit) const {
  if (from >= to) return absl::OkStatus();
  const auto row = kv_.Scan(index::MessageGroupKey(queue, hash, from), index::MessageGroupKey(queue, hash, to));
  for (; row->Valid(); row->Next()) {
    const std::string_view offset = row->key().substr(row->key().size() - sizeof(uint64_t));
    if (!visit(static_cast<int64_t>(index::ReadBigEndian64(offset)))) break;
  }
  return row->status();
}

std::optional<std::string> ChannelRows::NameOf(index::QueueId queue, uint64_t hash, int64_t offset) const {
  return kv_.Get(index::MessageGroupKey(queue, hash, offset));
}

absl::StatusOr<std::optional<ChannelRows::Named>> ChannelRows::ChannelAfter(index::QueueId queue, uint64_t hash) const {
  const std::string from = index::MessageGroupKey(queue, hash, INT64_MAX);
  const auto row = kv_.Scan(from, index::PrefixEnd(from.substr(0, index::kQueueEntryPrefixBytes)));
  FULMAR_RETURN_IF_ERROR(row->status());
  if (!row->Valid()) return std::nullopt;
  if (row->key().size() != from.size()) return ImpossibleChannelKey();
  return Named{index::ReadBigEndian64(row->key().substr(index::kQueueEntryPrefixBytes)), std::string(row->value())};
}

absl::StatusOr<std::string> ChannelRows::ValueOf(std::string_view key) const {
  const std::optional<std::string> value = kv_.Get(key);
  if (!value) return std::string();
  FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*value));
  return std::string(stored.body);
}

absl::StatusOr<bool> ChannelRows::NextKeys(
    std::string_view prefix, std::string& from,
    absl::FunctionRef<void(const ChannelKey&, std::string_view value)> visit) const {
  const auto row = kv_.Scan(from, index::PrefixEnd(prefix));
  for (size_t left = kLookUpsPerSlice * kEntriesPerLookUp / 2; row->Valid() && left > 0; row->Next(), --left) {
    const std::optional<ChannelKey> key = DecodeChannelKey(row->key());
    if (!key) return ImpossibleChannelKey();
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(row->value()));
    visit(*key, stored.body);
  }
  FULMAR_RETURN_IF_ERROR(row->status());
  if (row->Valid()) from = row->key();
  return !row->Valid();
}

absl::StatusOr<bool> ChannelRows::NextBelow(LogPosition end, std::string& from,
                                            absl::FunctionRef<bool(const ChannelKey&)> matters,
                                            absl::FunctionRef<void(std::string_view key)> visit) const {
  const auto row = kv_.Scan(from.empty() ? KeyOfWrittenKeys({}, 0) : from, KeyOfWrittenKeys(end, 0));
  for (size_t keys = 0; row->Valid() && keys < kLookUpsPerSlice; row->Next()) {
    for (index::ByteReader reader(row->value()); !reader.rest().empty(); ++keys) {
      const std::string_view bytes = reader.String();
      const std::optional<ChannelKey> key = DecodeChannelKey(bytes);
      if (!key) return ImpossibleChannelKey();
      const std::optional<std::string> value = matters(*key) ? kv_.Get(bytes) : std::nullopt;
      if (!value) continue;
      FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*value));
      // A row that was written several times is visited only for its last record.
      if (KeyOfWrittenKeys(stored.position, 0) <= row->key()) visit(bytes);
    }
    from = std::string(row->key()) + '\0';
  }
  FULMAR_RETURN_IF_ERROR(row->status());
  return !row->Valid();
}

absl::StatusOr<bool> ChannelRows::Trim(LogPosition begin, std::string& from, index::KvBatch& batch) const {
  const auto any = [](const ChannelKey&) { return true; };
  const auto remove = [&batch](std::string_view key) { batch.Delete(key); };
  FULMAR_ASSIGN_OR_RETURN(const bool is_done, NextBelow(begin, from, any, remove));
  if (is_done && !from.empty()) batch.DeleteRange(KeyOfWrittenKeys({}, 0), from);
  return is_done;
}

}  // namespace fulmar::broker
