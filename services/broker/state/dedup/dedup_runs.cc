#include "services/broker/state/dedup/dedup_runs.h"

#include <algorithm>
#include <bit>
#include <ranges>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "services/index/rows/keys.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

constexpr std::string_view kDedupRunKind = "dr";
constexpr size_t kDedupRunKeyBytes = kDedupRunKind.size() + sizeof(uint32_t) + sizeof(uint64_t);
using DedupKeyHalves = std::array<uint64_t, 2>;

std::string DedupRunKey(uint32_t topic_id, LogPosition position) {
  std::string key(kDedupRunKind);
  index::AppendBigEndian32(key, topic_id);
  index::AppendBigEndian64(key, static_cast<uint64_t>(position.value));
  return key;
}

std::string EncodeDedupRun(std::span<const DedupEntry> run) {
  constexpr size_t kUsualEntryBytes = 24;
  std::string value;
  value.reserve(kUsualEntryBytes * (run.size() + 1));
  index::ByteWriter writer(value);
  DedupEntry before{.position = run.front().position};
  for (const DedupEntry& entry : run) {
    for (const uint64_t half : std::bit_cast<DedupKeyHalves>(entry.key)) writer.U64(half);
    writer.Varint(static_cast<uint32_t>(entry.queue + 1));
    writer.SignedVarint(entry.position.value - before.position.value);
    writer.SignedVarint(entry.offset - before.offset);
    writer.SignedVarint(entry.store_time_ms - before.store_time_ms);
    before = entry;
  }
  return value;
}

bool DecodeDedupRun(std::string_view key, std::string_view value, std::vector<DedupEntry>& entries) {
  if (key.size() != kDedupRunKeyBytes || value.empty()) return false;
  key.remove_prefix(kDedupRunKind.size());
  DedupEntry entry{.topic_id = index::ReadBigEndian32(key),
                   .position = {static_cast<int64_t>(index::ReadBigEndian64(key.substr(sizeof(uint32_t))))}};
  index::ByteReader reader(value);
  const auto add_next = [&reader](int64_t& number) {  // Damaged numbers may overflow.
    number = static_cast<int64_t>(static_cast<uint64_t>(number) + static_cast<uint64_t>(reader.SignedVarint()));
  };
  for (size_t count = 0; count < DedupRuns::kMostInRun && !reader.rest().empty(); ++count) {
    entry.key = std::bit_cast<DedupKey>(DedupKeyHalves{reader.U64(), reader.U64()});
    entry.queue = static_cast<int32_t>(reader.Varint() - 1);
    add_next(entry.position.value);
    add_next(entry.offset);
    add_next(entry.store_time_ms);
    entries.push_back(entry);
  }
  return reader.ok() && reader.rest().empty();
}

}  // namespace

void DedupRuns::Load() {
  topics_.clear();
  bytes_ = 0;
  last_read_ = {};
  std::vector<DedupEntry> run;
  const auto row = kv_.Scan(kDedupRunKind, index::PrefixEnd(kDedupRunKind));
  for (; row->Valid() && Read(*row, run); row->Next()) {
    Remember(run, SIZE_MAX);
    run.clear();
  }
}

void DedupRuns::TakeOver(DedupRuns& loaded) {
  topics_.swap(loaded.topics_);
  std::swap(bytes_, loaded.bytes_);
  last_read_ = {};
}

bool DedupRuns::Add(std::span<const DedupEntry> run, index::KvBatch& batch) {
  // Runs go in their order, so those from a clock that was far ahead would keep all later ones.
  constexpr int64_t kMostSkewMs = 3'600'000;
  const DedupEntry& first = run.front();
  const auto topic = topics_.find(first.topic_id);
  if (topic != topics_.end() && first.store_time_ms < topic->second.last_ms - kMostSkewMs) return false;
  if (!Remember(run, most_bytes_)) return false;
  batch.Put(DedupRunKey(first.topic_id, first.position), EncodeDedupRun(run));
  return true;
}

bool DedupRuns::Remember(std::span<const DedupEntry> run, size_t most_bytes) {
  // Each table is asked for every key, so they grow quickly, and one that is much too small is not worth having.
  constexpr size_t kFewestKeys = 8 * kMostInRun, kGrowth = 3, kSmallestPart = 8;
  const DedupEntry& first = run.front();
  auto found = topics_.find(first.topic_id);
  if (found == topics_.end() || !found->second.tables.back().HasRoom(run.size())) {
    const size_t keys = found == topics_.end() ? 0 : found->second.keys;
    const size_t wanted = std::clamp(kGrowth * keys, kFewestKeys, DedupTable::kMostKeys);
    const size_t affordable = (most_bytes - std::min(bytes_, most_bytes)) / DedupTable::kBytesOfKey;
    if (affordable < wanted / kSmallestPart) return false;
    found =
        topics_.try_emplace(first.topic_id, OfTopic{.begin = first.position, .first_ms = first.store_time_ms}).first;
    bytes_ += found->second.tables.emplace_back(std::min(wanted, affordable)).bytes();
  }
  OfTopic& topic = found->second;
  topic.tables.back().Add(run);
  topic.keys += run.size();
  topic.last_ms = std::max(topic.last_ms, run.back().store_time_ms);
  return true;
}

// A new key costs one cache line in each table, and these are fetched side by side.
std::optional<DedupEntry> DedupRuns::Find(uint32_t topic_id, const DedupKey& key) const {
  const auto found = topics_.find(topic_id);
  if (found == topics_.end()) return std::nullopt;
  const OfTopic& topic = found->second;
  for (const DedupTable& table : topic.tables) table.Prefetch(key);
  std::optional<DedupEntry> last;
  const auto search = [&](DedupTable::Page page) {
    if (page.end <= topic.begin) return;
    for (const DedupEntry& entry : EntriesOf(topic_id, {std::max(page.begin, topic.begin), page.end})) {
      if (entry.key == key && (!last || last->position < entry.position)) last = entry;
    }
  };
  for (const DedupTable& table : std::views::reverse(topic.tables)) {
    table.ForEachPage(key, search);
    if (last) break;
  }
  return last;
}

const std::vector<DedupEntry>& DedupRuns::EntriesOf(uint32_t topic_id, DedupTable::Page page) const {
  if (last_read_.topic_id == topic_id && last_read_.page == page) return last_read_.entries;
  last_read_.topic_id = topic_id;
  last_read_.page = page;
  last_read_.entries.clear();
  const auto row = Scan(topic_id, page.begin, page.end);
  while (row->Valid() && Read(*row, last_read_.entries)) row->Next();
  return last_read_.entries;
}

std::unique_ptr<index::KvStore::Iterator> DedupRuns::Scan(uint32_t topic_id, LogPosition begin, LogPosition end) const {
  return kv_.Scan(DedupRunKey(topic_id, begin), DedupRunKey(topic_id, end));
}

bool DedupRuns::Read(const index::KvStore::Iterator& row, std::vector<DedupEntry>& entries) const {
  if (DecodeDedupRun(row.key(), row.value(), entries)) return true;
  kv_.ReportDamage(absl::DataLossError("index: a run of dedup entries cannot be decoded"));
  return false;
}

std::vector<DedupEntry> DedupRuns::Next(Walk& walk, size_t most) const {
  std::vector<DedupEntry> entries;
  auto topic = topics_.lower_bound(walk.topic_id);
  for (size_t looks = 0; topic != topics_.end() && looks < most; ++topic, ++looks) {
    if (std::exchange(walk.topic_id, topic->first) != topic->first) walk.next = {};
    const LogPosition from = std::max({walk.begin, walk.next, topic->second.begin});
    if (from >= walk.end) continue;
    for (const auto row = Scan(topic->first, from, walk.end); row->Valid(); row->Next()) {
      const size_t before = entries.size();
      if (!Read(*row, entries)) break;
      if (before > 0 && entries.size() > most) {
        entries.resize(before);
        return entries;
      }
      walk.next = {entries[before].position.value + 1};
    }
  }
  walk.is_done = topic == topics_.end();
  if (!walk.is_done) walk = {.begin = walk.begin, .end = walk.end, .topic_id = topic->first};
  return entries;
}

size_t DedupRuns::Expire(size_t most, Test is_over, index::KvBatch& batch) {
  size_t left = most;
  auto topic = topics_.lower_bound(expire_from_);
  while (topic != topics_.end() && left > 0 && ExpireTopic(topic->first, topic->second, left, is_over, batch))
    topic = topic->second.tables.empty() ? topics_.erase(topic) : std::next(topic);
  expire_from_ = topic == topics_.end() ? 0 : topic->first;
  return most - left;
}

bool DedupRuns::ExpireTopic(uint32_t topic_id, OfTopic& topic, size_t& left, Test is_over, index::KvBatch& batch) {
  const auto first_is_over = [&] { return is_over({.topic_id = topic_id, .store_time_ms = topic.first_ms}); };
  const size_t before = left;
  if (first_is_over()) {
    std::vector<DedupEntry> run;
    const auto row = Scan(topic_id, topic.begin, topic.tables.back().end());
    for (; left > 0 && row->Valid() && Read(*row, run); row->Next(), --left) {
      topic.first_ms = std::ranges::max(run, {}, &DedupEntry::store_time_ms).store_time_ms;
      if (!first_is_over()) break;
      batch.Delete(row->key());
      topic.keys -= run.size();
      topic.begin = {run.front().position.value + 1};
      run.clear();
    }
    while (!topic.tables.empty() && topic.tables.front().end() <= topic.begin) {
      bytes_ -= topic.tables.front().bytes();
      topic.tables.erase(topic.tables.begin());
    }
  }
  if (left < before) return left > 0 || topic.tables.empty();
  --left;
  return true;
}

size_t DedupRuns::keys() const {
  size_t keys = 0;
  for (const auto& [topic_id, topic] : topics_) keys += topic.keys;
  return keys;
}

}  // namespace fulmar::broker
