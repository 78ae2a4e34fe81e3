#include "services/index/rows/key_index.h"

#include <algorithm>
#include <array>
#include <bit>
#include <iterator>
#include <memory>
#include <numeric>
#include <optional>
#include <string_view>

#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/store/codec.h"
#include "services/index/rows/keys.h"

namespace fulmar::index {
namespace {

constexpr size_t kItemBytes = 12;
constexpr int64_t kStretch = 16;  // blocks; also bounds what one stretch of nothing but hits may take in a search

uint8_t BucketOf(uint32_t hash) { return static_cast<uint8_t>(hash >> (32 - KeyIndex::kBucketBits)); }

std::string OpenKey(int64_t position) {
  std::string key = "mo";
  AppendBigEndian64(key, static_cast<uint64_t>(position));
  return key;
}
std::string TimeKey(int64_t block) {
  std::string key = "mt";
  AppendBigEndian64(key, static_cast<uint64_t>(block));
  return key;
}
// The number that ends each of these keys.
int64_t NumberOf(std::string_view key) { return static_cast<int64_t>(ReadBigEndian64(key.substr(key.size() - 8))); }

absl::StatusOr<int64_t> TimeOf(std::string_view value) {
  ByteReader reader(value);
  const int64_t time_ms = reader.I64();
  if (!reader.ok()) return absl::DataLossError("key index: a time of fewer than 8 bytes");
  return time_ms;
}

// First closed block in [low, high) whose last entry was laid out at or after `ms`; `high` when there is none. Times ascend with blocks.
absl::StatusOr<int64_t> FirstBlockNotBefore(KvStore::Iterator& it, int64_t low, int64_t high, int64_t ms) {
  while (low < high) {
    const int64_t middle = low + (high - low) / 2;
    it.Seek(TimeKey(middle));
    if (!it.Valid() || !it.key().starts_with("mt") || NumberOf(it.key()) >= high) {
      FULMAR_RETURN_IF_ERROR(it.status());
      high = middle;
      continue;
    }
    FULMAR_ASSIGN_OR_RETURN(const int64_t time_ms, TimeOf(it.value()));
    if (time_ms < ms) {
      low = NumberOf(it.key()) + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

}  // namespace

std::string KeyIndex::BucketKey(uint8_t bucket, int64_t block, Layout layout) {
  std::string key(layout == Layout::kByBucket ? kByBucket : kByStretch);
  if (layout == Layout::kByStretch) AppendBigEndian64(key, static_cast<uint64_t>(block / kStretch));
  key.push_back(static_cast<char>(bucket));
  AppendBigEndian64(key, static_cast<uint64_t>(block));
  return key;
}

std::string_view KeyIndex::BytesOf(std::span<const Item> items) {
  static_assert(sizeof(Item) == kItemBytes && std::endian::native == std::endian::little, "items are stored as they lie in memory");
  return {reinterpret_cast<const char*>(items.data()), items.size_bytes()};
}

absl::Status KeyIndex::Read(std::string_view bytes, std::vector<Item>& out) {
  if (bytes.size() % kItemBytes != 0) return absl::DataLossError("key index: half an item");
  ByteReader reader(bytes);
  for (size_t i = 0; i < bytes.size() / kItemBytes; ++i) {
    Item item{};
    item.hash = reader.U32();
    item.offset = reader.U32();
    item.length = reader.U32();
    out.push_back(item);
  }
  return absl::OkStatus();
}

absl::Status KeyIndex::Load() {
  open_.clear();
  pending_.clear();
  open_block_ = -1;
  const auto it = kv_.Scan("mo", "mp");
  for (; it->Valid(); it->Next()) {
    const int64_t position = NumberOf(it->key());
    FULMAR_ASSIGN_OR_RETURN(open_time_ms_, TimeOf(it->value()));
    FULMAR_RETURN_IF_ERROR(Read(it->value().substr(8), open_));
    open_block_ = position / block_bytes_;
  }
  return it->status();
}

absl::StatusOr<LogPosition> KeyIndex::FirstSince(const KvStore& kv, int64_t ms, int64_t block_bytes) {
  constexpr int64_t kEnd = std::numeric_limits<int64_t>::max();
  const auto closed = kv.Scan("mt", "mu");
  FULMAR_ASSIGN_OR_RETURN(const int64_t block, FirstBlockNotBefore(*closed, 0, kEnd / block_bytes, ms));
  closed->Seek(TimeKey(block));
  if (closed->Valid()) return LogPosition{NumberOf(closed->key()) * block_bytes};
  const auto open = kv.Scan("mo", "mp");
  for (; open->Valid(); open->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const int64_t time_ms, TimeOf(open->value()));
    if (time_ms >= ms) return LogPosition{NumberOf(open->key())};
  }
  FULMAR_RETURN_IF_ERROR(open->status());
  return LogPosition{kEnd};
}

void KeyIndex::EndEntry(int64_t time_ms, KvBatch& batch) {
  for (size_t i = 0; i < pending_.size();) {
    const int64_t first = pending_[i].record.value;
    const int64_t block = first / block_bytes_, begin = block * block_bytes_;
    if (block != open_block_) {
      Close(batch);  // the row of the same entry that may just have been put goes with it
      open_block_ = block;
    }
    open_time_ms_ = time_ms;
    std::string row;
    row.reserve(8 + (pending_.size() - i) * kItemBytes);
    ByteWriter(row).I64(time_ms);
    const size_t known = open_.size();
    for (; i < pending_.size() && pending_[i].record.value < begin + block_bytes_; ++i) {
      open_.push_back({pending_[i].hash, static_cast<uint32_t>(pending_[i].record.value - begin), pending_[i].length});
    }
    row.append(BytesOf(std::span(open_).subspan(known)));
    batch.Put(OpenKey(first), row);
  }
  pending_.clear();
}

void KeyIndex::Close(KvBatch& batch) {
  if (open_.empty()) return;
  std::array<uint32_t, kBuckets> counts{};
  for (const Item& item : open_) ++counts[BucketOf(item.hash)];
  std::array<uint32_t, kBuckets> ends{};  // of what each bucket has so far in `sorted`
  std::exclusive_scan(counts.begin(), counts.end(), ends.begin(), 0u);
  std::vector<Item> sorted(open_.size());
  for (const Item& item : open_) sorted[ends[BucketOf(item.hash)]++] = item;
  for (size_t bucket = 0; bucket < kBuckets; ++bucket) {
    const auto items = std::span(sorted).first(ends[bucket]).last(counts[bucket]);
    if (!items.empty()) batch.Put(BucketKey(static_cast<uint8_t>(bucket), open_block_, Layout::kByStretch), BytesOf(items));
  }
  std::string time;
  ByteWriter(time).I64(open_time_ms_);
  batch.Put(TimeKey(open_block_), time);
  batch.DeleteRange(OpenKey(open_block_ * block_bytes_), OpenKey((open_block_ + 1) * block_bytes_));
  open_.clear();
}

void KeyIndex::Trim(LogPosition begin, KvBatch& batch) {
  const int64_t first_block = begin.value / block_bytes_;
  std::vector<Layout> layouts;  // of the rows that there are
  if (kv_.Scan(kByBucket, PrefixEnd(kByBucket))->Valid()) layouts.push_back(Layout::kByBucket);
  if (kv_.Scan(kByStretch, PrefixEnd(kByStretch))->Valid()) layouts.push_back(Layout::kByStretch);
  if (kv_.Scan(TimeKey(0), TimeKey(first_block))->Valid()) {
    batch.DeleteRange(TimeKey(0), TimeKey(first_block));
    for (const Layout layout : layouts) {
      const int64_t from = layout == Layout::kByBucket ? 0 : first_block / kStretch * kStretch;
      batch.DeleteRange(BucketKey(0, 0, layout), BucketKey(0, from, layout));
      for (int bucket = 0; bucket < kBuckets && from < first_block; ++bucket) {
        batch.DeleteRange(BucketKey(static_cast<uint8_t>(bucket), from, layout), BucketKey(static_cast<uint8_t>(bucket), first_block, layout));
      }
    }
  }
  // The block that `begin` lies in keeps the items behind it: those that the log still tells.
  const auto below = static_cast<uint32_t>(begin.value - first_block * block_bytes_);
  if (below > 0 && kv_.Get(TimeKey(first_block))) {
    bool has_rows = false;
    for (const Layout layout : layouts) has_rows |= TrimClosed(first_block, below, layout, batch);
    if (!has_rows) batch.Delete(TimeKey(first_block));
  }
  // Asks no scan, which would step over the deleted rows of all blocks that were closed since the last flush.
  const int64_t open_begin = open_block_ * block_bytes_;
  if (!open_.empty() && open_begin + open_.front().offset < begin.value) {
    batch.DeleteRange(OpenKey(0), OpenKey(begin.value));
    std::erase_if(open_, [&](const Item& item) { return open_begin + item.offset < begin.value; });
  }
}

bool KeyIndex::TrimClosed(int64_t block, uint32_t below, Layout layout, KvBatch& batch) {
  bool empty = true;
  for (int bucket = 0; bucket < kBuckets; ++bucket) {
    const std::string key = BucketKey(static_cast<uint8_t>(bucket), block, layout);
    const std::optional<std::string> value = kv_.Get(key);
    if (!value) continue;
    std::vector<Item> items;
    const absl::Status read = Read(*value, items);
    if (!read.ok()) {  // lookups miss what it told; nothing else does
      FULMAR_LOG(kError, "lookup_block_damaged", {{"block", block}, {"error", read}});
      batch.Delete(key);
      continue;
    }
    const size_t before = items.size();
    std::erase_if(items, [below](const Item& item) { return item.offset < below; });
    if (items.empty()) {
      batch.Delete(key);
      continue;
    }
    empty = false;
    if (items.size() == before) continue;
    batch.Put(key, BytesOf(items));
  }
  return !empty;
}

absl::StatusOr<KeyIndex::Page> KeyIndex::Find(const KvStore& kv, const Query& query, int64_t block_bytes) {
  Page page;
  const auto it = kv.Scan("m", "n");  // one view: a block is open or closed in it, never both
  std::vector<Hit> hits;              // of a stretch
  const auto take = [&](int64_t block, const Item& item) {
    const int64_t position = block * block_bytes + item.offset;
    if (position < query.below.value && std::binary_search(query.hashes.begin(), query.hashes.end(), item.hash)) {
      hits.push_back({{position}, item.length & ~kTag, (item.length & kTag) != 0});
    }
  };
  // A record may have been hit by more than one hash, or have said one twice.
  const auto keep = [&hits, &page] {
    std::sort(hits.begin(), hits.end(), [](const Hit& a, const Hit& b) { return a.position > b.position; });
    std::unique_copy(hits.begin(), hits.end(), std::back_inserter(page.hits));
    hits.clear();
  };

  // Which blocks.
  std::vector<uint8_t> buckets;  // ascending, as the hashes are
  for (const uint32_t hash : query.hashes) {
    if (buckets.empty() || buckets.back() != BucketOf(hash)) buckets.push_back(BucketOf(hash));
  }
  const size_t max_blocks = std::max<size_t>(query.max_blocks / std::max<size_t>(buckets.size(), 1), 1);
  const int64_t end = query.below.value / block_bytes + (query.below.value == std::numeric_limits<int64_t>::max() || query.below.value % block_bytes == 0 ? 0 : 1);
  it->Seek(TimeKey(0));
  int64_t first = it->Valid() && it->key().starts_with("mt") ? NumberOf(it->key()) : end;
  FULMAR_RETURN_IF_ERROR(it->status());
  it->Seek(OpenKey(0));
  const int64_t open_block = it->Valid() && it->key().starts_with("mo") ? NumberOf(it->key()) / block_bytes : -1;
  // Closed blocks end where the open one begins.
  int64_t last = std::min(end, open_block >= 0 ? open_block : end);
  if (query.from_ms != std::numeric_limits<int64_t>::min()) {
    FULMAR_ASSIGN_OR_RETURN(first, FirstBlockNotBefore(*it, first, last, query.from_ms));
  }
  bool with_open = true;
  if (query.to_ms != std::numeric_limits<int64_t>::max()) {
    // The first block that ends behind it may still hold entries from before it.
    FULMAR_ASSIGN_OR_RETURN(const int64_t behind, FirstBlockNotBefore(*it, first, last, query.to_ms + 1));
    with_open = behind >= last;
    last = std::min(last, behind + 1);
  }

  // The open one.
  if (with_open && open_block >= 0 && open_block < end) {
    std::vector<Item> items;
    for (it->Seek(OpenKey(0)); it->Valid() && it->key().starts_with("mo"); it->Next()) {
      FULMAR_ASSIGN_OR_RETURN(const int64_t time_ms, TimeOf(it->value()));
      if (time_ms < query.from_ms) continue;
      items.clear();
      FULMAR_RETURN_IF_ERROR(Read(it->value().substr(8), items));
      for (const Item& item : items) take(open_block, item);
    }
    FULMAR_RETURN_IF_ERROR(it->status());
    keep();
  }

  // Closed ones, from the newest back; the store walks forward, so a stretch of blocks at a time.
  size_t looked = 0;
  std::vector<Layout> layouts = {Layout::kByStretch};
  it->Seek(kByBucket);
  if (it->Valid() && it->key().starts_with(kByBucket)) layouts.push_back(Layout::kByBucket);
  if (open_block < 0) {  // rare: find the end
    it->Seek(TimeKey(first));
    int64_t newest = first - 1;
    for (; it->Valid() && it->key().starts_with("mt") && NumberOf(it->key()) < last; it->Next()) newest = NumberOf(it->key());
    FULMAR_RETURN_IF_ERROR(it->status());
    last = std::min(last, newest + 1);
  }
  while (last > first && page.hits.size() < query.max_hits && looked < max_blocks) {
    const int64_t from = std::max(first, (last - 1) / kStretch * kStretch);
    std::vector<Item> items;
    for (const Layout layout : layouts) {
      for (const uint8_t bucket : buckets) {
        const std::string newest = BucketKey(bucket, last - 1, layout);
        for (it->Seek(BucketKey(bucket, from, layout)); it->Valid() && it->key() <= newest; it->Next()) {
          items.clear();
          FULMAR_RETURN_IF_ERROR(Read(it->value(), items));
          for (const Item& item : items) take(NumberOf(it->key()), item);
        }
        FULMAR_RETURN_IF_ERROR(it->status());
      }
    }
    keep();
    looked += static_cast<size_t>(last - from);
    last = from;
  }
  page.below = {last * block_bytes};
  page.finished = last <= first;
  if (page.hits.size() > query.max_hits) {
    page.hits.resize(query.max_hits);
    page.below = page.hits.back().position;
    page.finished = false;
  }
  return page;
}

}  // namespace fulmar::index
