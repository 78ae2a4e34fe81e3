#include "services/broker/state/dedup/dedup_index.h"

#include <algorithm>
#include <cstring>
#include <ranges>
#include <span>

#include "services/broker/state/slice_bounds.h"
#include "services/index/store/codec.h"
#include "services/index/rows/keys.h"

namespace fulmar::broker {
namespace {

constexpr std::string_view kByKey = "dk", kByPosition = "dp";
constexpr size_t kByPositionBytes = 2 + 8 + 4 + sizeof(DedupKey);
constexpr uint8_t kDedupVersion = 1;

void AppendKey(std::string& out, const DedupKey& key) { out.append(reinterpret_cast<const char*>(key.data()), key.size()); }

DedupKey KeyFrom(std::string_view bytes) {
  DedupKey key{};
  std::memcpy(key.data(), bytes.data(), key.size());
  return key;
}

std::string KeyRow(uint32_t topic_id, const DedupKey& key) {
  std::string row(kByKey);
  index::AppendBigEndian32(row, topic_id);
  AppendKey(row, key);
  return row;
}

std::string PositionRow(LogPosition position) {
  std::string row(kByPosition);
  index::AppendBigEndian64(row, static_cast<uint64_t>(position.value));
  return row;
}

std::string PositionRow(const DedupEntry& entry) {
  std::string row = PositionRow(entry.position);
  index::AppendBigEndian32(row, entry.topic_id);
  AppendKey(row, entry.key);
  return row;
}

LogPosition PositionIn(std::string_view row) { return LogPosition{static_cast<int64_t>(index::ReadBigEndian64(row.substr(kByPosition.size())))}; }

}  // namespace

std::optional<DedupEntry> DedupIndex::EntryOf(std::string_view row) const {
  if (row.size() != kByPositionBytes) return std::nullopt;
  std::optional<DedupEntry> entry = FindSingle(index::ReadBigEndian32(row.substr(10)), KeyFrom(row.substr(14)));
  if (entry && entry->position != PositionIn(row)) entry.reset();
  return entry;
}

void DedupIndex::EndEntry(uint32_t format_version, index::KvBatch& batch) {
  if (!std::ranges::is_sorted(added_, {}, &DedupEntry::topic_id)) std::ranges::stable_sort(added_, {}, &DedupEntry::topic_id);
  const auto same_topic = [](const DedupEntry& a, const DedupEntry& b) { return a.topic_id == b.topic_id; };
  for (const auto of_topic : added_ | std::views::chunk_by(same_topic)) {
    for (const auto run : of_topic | std::views::chunk(DedupRuns::kMostInRun)) {
      if (format_version >= kFormatWithSafeDefaults && runs_.Add(std::span(run), batch)) continue;
      for (const DedupEntry& entry : run) PutSingle(entry, batch);
    }
  }
  added_.clear();
}

// A message of the same entry of the log is put later, and a run with a later message wins in Find().
void DedupIndex::PutCarried(const DedupEntry& entry, index::KvBatch& batch) {
  const std::optional<DedupEntry> known = FindSingle(entry.topic_id, entry.key);
  if (!known || known->store_time_ms <= entry.store_time_ms) PutSingle(entry, batch);
}

void DedupIndex::PutSingle(const DedupEntry& entry, index::KvBatch& batch) {
  singles_below_ = std::max(singles_below_, LogPosition{entry.position.value + 1});
  std::string value;
  index::ByteWriter writer(value);
  writer.I64(entry.position.value);
  writer.U32(static_cast<uint32_t>(entry.queue));
  writer.I64(entry.offset);
  writer.I64(entry.store_time_ms);
  batch.Put(KeyRow(entry.topic_id, entry.key), value);
  batch.Put(PositionRow(entry), "");
}

bool DedupIndex::has_singles() const { return PositionIn(oldest_) < singles_below_; }

std::optional<DedupEntry> DedupIndex::Find(uint32_t topic_id, const DedupKey& key) const {
  const std::optional<DedupEntry> in_run = runs_.Find(topic_id, key), single = FindSingle(topic_id, key);
  return single && (!in_run || in_run->store_time_ms <= single->store_time_ms) ? single : in_run;
}

std::optional<DedupEntry> DedupIndex::FindSingle(uint32_t topic_id, const DedupKey& key) const {
  if (!has_singles()) return std::nullopt;
  const std::optional<std::string> value = kv_.Get(KeyRow(topic_id, key));
  if (!value) return std::nullopt;
  index::ByteReader reader(*value);
  DedupEntry entry;
  entry.topic_id = topic_id;
  entry.key = key;
  entry.position = LogPosition{reader.I64()};
  entry.queue = static_cast<int32_t>(reader.U32());
  entry.offset = reader.I64();
  entry.store_time_ms = reader.I64();
  if (!reader.Finish("dedup entry").ok()) return std::nullopt;
  return entry;
}

std::string DedupIndex::StartOf(LogPosition position) { return PositionRow(position); }

DedupIndex::Walk::Walk(LogPosition begin, LogPosition end) : singles_(StartOf(begin)), runs_{.begin = begin, .end = end} {}

std::vector<DedupEntry> DedupIndex::Next(Walk& walk, size_t max, Test wanted) const {
  std::vector<DedupEntry> entries;
  const LogPosition first = PositionIn(walk.singles_);
  if (first >= walk.runs_.end || !has_singles()) {
    entries = runs_.Next(walk.runs_, max);
    std::erase_if(entries, [&](const DedupEntry& entry) {
      if (!wanted(entry)) return true;
      const std::optional<DedupEntry> carried = FindSingle(entry.topic_id, entry.key);
      return carried && carried->store_time_ms >= entry.store_time_ms;
    });
    walk.singles_ = StartOf(walk.runs_.end);
    return entries;
  }
  const std::string end = PositionRow(EndOfSlice(first, walk.runs_.end));
  const auto it = kv_.Scan(walk.singles_, end);
  for (; it->Valid() && max > 0; it->Next(), --max) {
    std::optional<DedupEntry> entry = EntryOf(it->key());
    if (entry && wanted(*entry)) entries.push_back(*entry);
  }
  walk.singles_ = it->Valid() && it->key().size() == kByPositionBytes ? std::string(it->key()) : end;
  return entries;
}

void DedupIndex::Load(LogPosition end, DedupIndex* loaded) {
  const auto it = kv_.Scan(StartOf({}), StartOf(end));
  oldest_ = it->Valid() && it->key().size() == kByPositionBytes ? std::string(it->key()) : StartOf(end);
  singles_below_ = end;
  walk_.clear();
  added_.clear();
  loaded != nullptr ? runs_.TakeOver(loaded->runs_) : runs_.Load();
}

size_t DedupIndex::ExpireSingles(size_t slice, LogPosition end, Test is_over, index::KvBatch& batch) {
  if (!has_singles()) {
    oldest_ = StartOf(end);
    walk_.clear();
  }
  if (walk_.empty()) {
    if (PositionIn(oldest_) >= end) return 0;
    walk_ = oldest_;
    all_removed_ = true;
  }
  const LogPosition to = EndOfSlice(PositionIn(walk_), end);
  const std::string to_row = PositionRow(to);
  size_t rows = 0;
  const auto it = kv_.Scan(walk_, to_row);
  for (; it->Valid() && rows < slice; it->Next(), ++rows) {
    if (all_removed_ && it->key().size() == kByPositionBytes) oldest_ = it->key();
    const std::optional<DedupEntry> entry = EntryOf(it->key());
    if (entry && !is_over(*entry)) {
      all_removed_ = false;
      continue;
    }
    batch.Delete(it->key());
    if (entry) batch.Delete(KeyRow(entry->topic_id, entry->key));
  }
  if (!it->status().ok()) return rows;
  walk_ = it->Valid() && it->key().size() == kByPositionBytes ? std::string(it->key()) : to_row;
  if (all_removed_) oldest_ = walk_;
  if (PositionIn(walk_) >= end) walk_.clear();
  return rows;
}

std::string EncodeDedupEntries(const std::vector<DedupEntry>& entries) {
  std::string body(1, static_cast<char>(kDedupVersion));
  index::ByteWriter writer(body);
  writer.Varint(entries.size());
  for (const DedupEntry& entry : entries) {
    writer.U32(entry.topic_id);
    AppendKey(body, entry.key);
    writer.U32(static_cast<uint32_t>(entry.queue));
    writer.I64(entry.offset);
    writer.I64(entry.store_time_ms);
  }
  return body;
}

absl::StatusOr<std::vector<DedupEntry>> DecodeDedupEntries(std::string_view body, LogPosition position) {
  index::ByteReader reader(body);
  if (reader.U8() != kDedupVersion) return absl::DataLossError("dedup entries: unknown version");
  std::vector<DedupEntry> entries;
  for (size_t left = reader.Count(4 + sizeof(DedupKey) + 4 + 8 + 8); left > 0 && reader.ok(); --left) {
    DedupEntry& entry = entries.emplace_back();
    entry.topic_id = reader.U32();
    for (uint8_t& byte : entry.key) byte = reader.U8();
    entry.queue = static_cast<int32_t>(reader.U32());
    entry.offset = reader.I64();
    entry.store_time_ms = reader.I64();
    entry.position = position;
  }
  if (absl::Status status = reader.Finish("dedup entries"); !status.ok()) return status;
  return entries;
}

}  // namespace fulmar::broker
