#include "services/broker/state/channels/channel_rows.h"

#include <algorithm>
#include <utility>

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

absl::StatusOr<ChannelRun> RunOfRow(std::string_view value) {
  FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(value));
  return DecodeChannelRun(stored.body);
}

std::string KeyOfSingle(ChannelId channel, int64_t offset) {
  return index::MessageGroupKey(channel.queue, channel.hash, offset);
}

std::string EncodeSingle(const ChannelRows::Message& message) {
  std::string value(message.name);
  if (message.number != kNoNumber) index::ByteWriter(value).Varints(0, message.number);
  return value;
}

ChannelRows::Found SingleAt(const index::KvStore::Iterator& row) {
  const std::string_view offset = row.key().substr(row.key().size() - sizeof(uint64_t)), value = row.value();
  const size_t end_of_name = value.find('\0');
  const bool has_number = end_of_name != std::string_view::npos;
  return {static_cast<int64_t>(index::ReadBigEndian64(offset)),
          has_number ? static_cast<int64_t>(index::ByteReader(value.substr(end_of_name + 1)).Varint()) : kNoNumber,
          value.substr(0, end_of_name)};
}

}  // namespace

// ---- applying an entry

absl::Status ChannelRows::AddSingle(const Message& message) {
  singles_.push_back(message);
  if (message.number == kNoNumber) return absl::OkStatus();
  return RaiseCounter(KeyOfChannelCounter(message.channel.queue, message.name), {message.number + 1}, message.position);
}

// Retention writes what it has read some time ago, so newer messages may have come before that.
absl::Status ChannelRows::RaiseCounter(const std::string& key, ChannelCounter counter, LogPosition position) {
  const ChannelKey named = *DecodeChannelKey(key);
  const ChannelId channel{{named.topic_id, static_cast<int32_t>(named.owner)}, MessageGroupHash(named.channel)};
  FULMAR_ASSIGN_OR_RETURN(const int64_t known, NextNumber(channel, named.channel));
  if (counter.next >= known) pending_.Set(key, EncodeChannelCounter(counter), position);
  return absl::OkStatus();
}

void ChannelRows::RemoveTopic(uint32_t topic_id, index::KvBatch& batch) {
  std::erase_if(singles_, [topic_id](const Message& message) { return message.channel.queue.topic_id == topic_id; });
  pending_.ForgetTopic(topic_id);
  for (std::string prefix : {"zm", "zn", "zp", "zs"}) {
    index::AppendBigEndian32(prefix, topic_id);
    if (kv_.Scan(prefix, index::PrefixEnd(prefix))->Valid()) batch.DeleteRange(prefix, index::PrefixEnd(prefix));
  }
}

absl::Status ChannelRows::Apply(std::string_view record, LogPosition position) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<ChannelRow> rows, DecodeChannelRows(record));
  for (const ChannelRow& row : rows) {
    if (DecodeChannelKey(row.key)->kind != ChannelKey::Kind::kCounter) {
      pending_.Set(row.key, row.value, position);
      continue;
    }
    FULMAR_ASSIGN_OR_RETURN(const ChannelCounter counter, DecodeChannelCounter(row.value));
    FULMAR_RETURN_IF_ERROR(RaiseCounter(row.key, counter, position));
  }
  return absl::OkStatus();
}

void ChannelRows::EndEntry(LogPosition end, uint32_t format_version, index::KvBatch& batch) {
  // Sorted rows find their neighbours of the memtable in the processor's cache.
  std::ranges::stable_sort(singles_, {}, &Message::channel);
  for (const Message& message : singles_)
    batch.Put(KeyOfSingle(message.channel, message.offset), EncodeSingle(message));
  singles_.clear();
  const bool may_wait = format_version >= kFormatWithChannelRuns && pending_.is_journal_enough();
  may_wait ? pending_.WriteJournal(end, batch) : WritePending(batch);
}

void ChannelRows::WritePending(index::KvBatch& batch) {
  const PendingChannels::Rows rows = pending_.TakeRows(batch);
  rows_written_ += std::ssize(rows);
  std::vector<std::pair<LogPosition, std::string_view>> written;
  for (const auto& [key, value] : rows) {
    if (value.bytes.empty()) {
      batch.Delete(key);
      continue;
    }
    batch.Put(key, index::EncodeStored(value.position, value.bytes));
    written.emplace_back(value.position, key);
  }
  std::ranges::stable_sort(written, {}, [](const auto& row) { return row.first; });
  for (size_t first = 0; first < written.size(); first += kLookUpsPerSlice) {
    const size_t end = std::min(written.size(), first + kLookUpsPerSlice);
    std::string keys;
    for (size_t i = first; i < end; ++i) index::ByteWriter(keys).String(written[i].second);
    batch.Put(KeyOfWrittenKeys(written[end - 1].first, first), keys);
  }
}

// ---- messages

absl::StatusOr<bool> ChannelRows::ForEachInRuns(ChannelId channel, int64_t from, int64_t to,
                                                absl::FunctionRef<bool(const Found&)> visit) const {
  bool goes_on = true;
  const auto visit_run = [&](const ChannelRun& run) {
    auto offset = std::ranges::lower_bound(run.offsets, from);
    for (; goes_on && offset != run.offsets.end() && *offset < to; ++offset)
      goes_on = visit({*offset, run.NumberAt(static_cast<size_t>(offset - run.offsets.begin())), run.name});
    return goes_on && run.offsets.back() + 1 < to;
  };
  const ChannelRun* const newest = pending_.RunOf(channel);
  if (newest == nullptr || from < newest->offsets.front()) {
    const auto row = kv_.Scan(KeyOfChannelRun(channel, from), KeyOfChannelRun(channel, INT64_MAX));
    for (; row->Valid(); row->Next()) {
      FULMAR_ASSIGN_OR_RETURN(const ChannelRun run, RunOfRow(row->value()));
      if (!visit_run(run)) return goes_on;
    }
    FULMAR_RETURN_IF_ERROR(row->status());
  }
  if (newest != nullptr) visit_run(*newest);
  return goes_on;
}

absl::Status ChannelRows::ForEachMessage(ChannelId channel, int64_t from, int64_t to,
                                         absl::FunctionRef<bool(const Found&)> visit) const {
  if (from >= to) return absl::OkStatus();
  const auto single = kv_.Scan(KeyOfSingle(channel, from), KeyOfSingle(channel, to));
  const auto visit_singles_below = [&](int64_t end) {
    for (; single->Valid() && SingleAt(*single).offset < end; single->Next()) {
      if (!visit(SingleAt(*single))) return false;
    }
    return true;
  };
  const auto merge = [&](const Found& message) {
    if (!visit_singles_below(message.offset)) return false;
    if (single->Valid() && SingleAt(*single).offset == message.offset) single->Next();
    return visit(message);
  };
  FULMAR_ASSIGN_OR_RETURN(const bool goes_on, ForEachInRuns(channel, from, to, merge));
  if (goes_on) visit_singles_below(to);
  return single->status();
}

absl::StatusOr<int64_t> ChannelRows::NextNumber(ChannelId channel, std::string_view name) const {
  const ChannelRun* const newest = pending_.RunOf(channel);
  if (newest != nullptr && newest->first_number != kNoNumber && newest->name == name) return newest->next_number();
  FULMAR_ASSIGN_OR_RETURN(const std::string value, ValueOf(KeyOfChannelCounter(channel.queue, name)));
  if (value.empty()) return 0;
  FULMAR_ASSIGN_OR_RETURN(const ChannelCounter counter, DecodeChannelCounter(value));
  return counter.next;
}

absl::StatusOr<std::optional<ChannelRows::Named>> ChannelRows::ChannelAfter(ChannelId channel) const {
  std::optional<Named> next;
  for (const bool is_run : {true, false}) {
    const std::string from = is_run ? KeyOfChannelRun(channel, INT64_MAX) : KeyOfSingle(channel, INT64_MAX);
    const size_t hash_at = from.size() - 2 * sizeof(uint64_t);
    const auto row = kv_.Scan(from, index::PrefixEnd(from.substr(0, hash_at)));
    FULMAR_RETURN_IF_ERROR(row->status());
    if (!row->Valid()) continue;
    if (row->key().size() != from.size()) return ImpossibleChannelKey();
    const uint64_t hash = index::ReadBigEndian64(row->key().substr(hash_at));
    if (is_run) {
      FULMAR_ASSIGN_OR_RETURN(ChannelRun run, RunOfRow(row->value()));
      next = {hash, std::move(run.name)};
    } else if (!next || hash < next->hash) {
      next = {hash, std::string(SingleAt(*row).name)};
    }
  }
  return next;
}

// ---- readers

absl::StatusOr<std::string> ChannelRows::ValueOf(std::string_view key) const {
  if (const std::string* const newest = pending_.ValueOf(key)) return *newest;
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

// The lists follow each other by the positions of their rows. So one of them may have rows on both sides of `end`.
absl::StatusOr<bool> ChannelRows::NextBelow(LogPosition end, std::string& from,
                                            absl::FunctionRef<bool(std::string_view key)> matters,
                                            absl::FunctionRef<void(std::string_view key)> visit) const {
  const auto list = kv_.Scan(from.empty() ? KeyOfWrittenKeys({}, 0) : from, KeyOfWrittenKeys({INT64_MAX}, 0));
  for (size_t keys = 0; list->Valid(); list->Next()) {
    if (keys >= kLookUpsPerSlice) return false;
    for (index::ByteReader reader(list->value()); !reader.rest().empty(); ++keys) {
      const std::string_view key = reader.String();
      if (!reader.ok()) return ImpossibleChannelKey();
      const std::optional<std::string> value = matters(key) ? kv_.Get(key) : std::nullopt;
      if (!value) continue;
      FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*value));
      // A row that was written several times is visited only for its last list.
      if (stored.position < end && KeyOfWrittenKeys(stored.position, 0) <= list->key()) visit(key);
    }
    if (list->key() >= KeyOfWrittenKeys(end, 0)) return true;
    from = std::string(list->key()) + '\0';
  }
  FULMAR_RETURN_IF_ERROR(list->status());
  return true;
}

absl::StatusOr<bool> ChannelRows::Trim(LogPosition begin, std::string& from, index::KvBatch& batch) const {
  const auto any = [](std::string_view) { return true; };
  const auto remove = [&batch](std::string_view key) { batch.Delete(key); };
  FULMAR_ASSIGN_OR_RETURN(const bool is_done, NextBelow(begin, from, any, remove));
  if (is_done && !from.empty()) batch.DeleteRange(KeyOfWrittenKeys({}, 0), from);
  return is_done;
}

}  // namespace fulmar::broker
