#include "services/index/rows/group_index.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::index {
namespace {

constexpr int kGroupBucketBits = 6, kGroupBuckets = 1 << kGroupBucketBits;
constexpr int64_t kBlocksOfStretch = 16;
constexpr size_t kStretchAt = 9, kBucketAt = 17, kBlockKeyBytes = 19;
constexpr size_t kGroupHeadBytes = 8 + 2;

// Other bits of the hash choose shard and queue, so all of them are mixed in.
uint8_t BucketOfGroup(uint64_t group) {
  return static_cast<uint8_t>((group * 0x9e3779b97f4a7c15) >> (64 - kGroupBucketBits));
}

std::string BlockKey(QueueId queue, int64_t block, int bucket) {
  std::string key(1, GroupIndex::kBlockKind);
  key.reserve(kBlockKeyBytes);
  AppendBigEndian32(key, queue.topic_id);
  AppendBigEndian32(key, static_cast<uint32_t>(queue.queue));
  AppendBigEndian64(key, static_cast<uint64_t>(block / kBlocksOfStretch));
  key.push_back(static_cast<char>(bucket));
  key.push_back(static_cast<char>(block % kBlocksOfStretch));
  return key;
}

int64_t BlockOfKey(std::string_view key) {
  return static_cast<int64_t>(ReadBigEndian64(key.substr(kStretchAt))) * kBlocksOfStretch + key.back();
}

int64_t FirstOfStretch(int64_t block) { return block - block % kBlocksOfStretch; }

void AppendU16(std::string& out, int64_t value) {
  out.push_back(static_cast<char>(value));
  out.push_back(static_cast<char>(value >> 8));
}

int64_t U16At(std::string_view bytes, size_t at) {
  return static_cast<uint8_t>(bytes[at]) | static_cast<uint8_t>(bytes[at + 1]) << 8;
}

// Calls `visit(group, offsets)`, with two bytes for each offset, until that returns false.
template <class VisitGroup>
absl::Status ForEachGroupOfRow(std::string_view row, VisitGroup visit) {
  while (!row.empty()) {
    const size_t bytes = row.size() < kGroupHeadBytes ? 0 : 2 * static_cast<size_t>(U16At(row, sizeof(uint64_t)));
    if (bytes == 0 || row.size() < kGroupHeadBytes + bytes)
      return absl::DataLossError("block of message groups: a row is cut off");
    if (!visit(ByteReader(row).U64(), row.substr(kGroupHeadBytes, bytes))) break;
    row.remove_prefix(kGroupHeadBytes + bytes);
  }
  return absl::OkStatus();
}

int64_t OffsetOfSingleRow(std::string_view key) {
  return static_cast<int64_t>(ReadBigEndian64(key.substr(key.size() - sizeof(uint64_t))));
}

}  // namespace

absl::StatusOr<bool> GroupIndex::ForEach(QueueId queue, uint64_t group, int64_t from, int64_t to, int64_t singles_below,
                                         Visit visit) const {
  if (from >= to) return true;
  if (from >= singles_below) return ForEachInBlocks(queue, group, from, to, visit);
  const auto single = kv_.Scan(MessageGroupKey(queue, group, from), MessageGroupKey(queue, group, to));
  const auto visit_singles_below = [&](int64_t end) {
    for (; single->Valid() && OffsetOfSingleRow(single->key()) < end; single->Next()) {
      if (!visit(OffsetOfSingleRow(single->key()))) return false;
    }
    return true;
  };
  const auto merge = [&](int64_t offset) {
    if (!visit_singles_below(offset)) return false;
    if (single->Valid() && OffsetOfSingleRow(single->key()) == offset) single->Next();
    return visit(offset);
  };
  FULMAR_ASSIGN_OR_RETURN(bool goes_on, ForEachInBlocks(queue, group, from, to, merge));
  goes_on = goes_on && visit_singles_below(to);
  FULMAR_RETURN_IF_ERROR(single->status());
  return goes_on;
}

absl::StatusOr<bool> GroupIndex::ForEachInBlocks(QueueId queue, uint64_t group, int64_t from, int64_t to,
                                                 Visit visit) const {
  const uint8_t bucket = BucketOfGroup(group);
  const auto row = kv_.Scan(BlockKey(queue, from / block_offsets_, bucket),
                            BlockKey(queue, (to - 1) / block_offsets_, bucket) + '\0');
  while (row->Valid()) {
    if (row->key().size() != kBlockKeyBytes) return absl::DataLossError("block of message groups: impossible key");
    const int64_t block = BlockOfKey(row->key());
    if (const auto found = static_cast<uint8_t>(row->key()[kBucketAt]); found != bucket) {
      row->Seek(BlockKey(queue, FirstOfStretch(block) + (found < bucket ? 0 : kBlocksOfStretch), bucket));
      continue;
    }
    std::string_view offsets;
    FULMAR_RETURN_IF_ERROR(ForEachGroupOfRow(row->value(), [&](uint64_t other, std::string_view its_offsets) {
      if (other == group) offsets = its_offsets;
      return other < group;
    }));
    for (size_t at = 0; at < offsets.size(); at += 2) {
      const int64_t offset = block * block_offsets_ + U16At(offsets, at);
      if (offset >= from && offset < to && !visit(offset)) return false;
    }
    row->Next();
  }
  FULMAR_RETURN_IF_ERROR(row->status());
  return true;
}

absl::Status GroupIndex::ForEachRowOf(QueueId queue, const std::vector<Member>& members, TakeRow take) const {
  std::array<std::vector<Member>, kGroupBuckets> buckets;
  for (size_t next = 0; next < members.size();) {
    const int64_t block = members[next].offset / block_offsets_, end = (block + 1) * block_offsets_;
    for (; next < members.size() && members[next].offset < end; ++next)
      buckets[BucketOfGroup(members[next].group)].push_back(members[next]);
    for (int bucket = 0; bucket < kGroupBuckets; ++bucket) {
      if (buckets[bucket].empty()) continue;
      std::sort(buckets[bucket].begin(), buckets[bucket].end());
      FULMAR_RETURN_IF_ERROR(take(BlockKey(queue, block, bucket), buckets[bucket]));
      buckets[bucket].clear();
    }
  }
  return absl::OkStatus();
}

void GroupIndex::PutBlocks(KvBatch& batch, QueueId queue, const std::vector<Member>& members) const {
  const auto put = [&](const std::string& key, const std::vector<Member>& of_row) {
    batch.Put(key, EncodeRow(of_row, BeginOfRow(key)));
    return absl::OkStatus();
  };
  ForEachRowOf(queue, members, put).IgnoreError();
}

absl::Status GroupIndex::RemoveFromBlocks(KvBatch& batch, QueueId queue, const std::vector<Member>& members) const {
  return ForEachRowOf(queue, members, [&](const std::string& key, const std::vector<Member>& gone) -> absl::Status {
    const std::optional<std::string> value = kv_.Get(key);
    if (!value.has_value()) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(std::vector<Member> kept, DecodeRow(*value, BeginOfRow(key)));
    const auto is_gone = [&gone](const Member& member) { return std::binary_search(gone.begin(), gone.end(), member); };
    if (std::erase_if(kept, is_gone) == 0) return absl::OkStatus();
    kept.empty() ? batch.Delete(key) : batch.Put(key, EncodeRow(kept, BeginOfRow(key)));
    return absl::OkStatus();
  });
}

size_t GroupIndex::TrimBlocks(KvBatch& batch, QueueId queue, int64_t from, int64_t to) const {
  int64_t first = from / block_offsets_;
  const int64_t end = to / block_offsets_;
  if (first < FirstOfStretch(end)) {
    first = FirstOfStretch(end);
    batch.DeleteRange(BlockKey(queue, 0, 0), BlockKey(queue, first, 0));
  }
  for (int bucket = 0; bucket < kGroupBuckets; ++bucket) {
    for (int64_t block = first; block < end; ++block) batch.Delete(BlockKey(queue, block, bucket));
  }
  return static_cast<size_t>((end - first) * kGroupBuckets);
}

void GroupIndex::RemoveBlocks(KvBatch& batch, QueueId queue) {
  const std::string prefix = BlockKey(queue, 0, 0).substr(0, kStretchAt);
  batch.DeleteRange(prefix, PrefixEnd(prefix));
}

absl::StatusOr<std::vector<GroupIndex::Member>> GroupIndex::DecodeRow(std::string_view value, int64_t block_begin) {
  std::vector<Member> members;
  FULMAR_RETURN_IF_ERROR(ForEachGroupOfRow(value, [&](uint64_t group, std::string_view offsets) {
    for (size_t at = 0; at < offsets.size(); at += 2) members.push_back({group, block_begin + U16At(offsets, at)});
    return true;
  }));
  return members;
}

[[gnu::flatten]] std::string GroupIndex::EncodeRow(const std::vector<Member>& members, int64_t block_begin) {
  std::string row;
  row.reserve(members.size() * (kGroupHeadBytes + 2));
  for (auto member = members.begin(); member != members.end();) {
    const uint64_t group = member->group;
    const auto end = std::find_if(member, members.end(), [group](const Member& other) { return other.group != group; });
    ByteWriter(row).U64(group);
    AppendU16(row, end - member);
    for (; member != end; ++member) AppendU16(row, member->offset - block_begin);
  }
  return row;
}

int64_t GroupIndex::BeginOfRow(std::string_view key) const { return BlockOfKey(key) * block_offsets_; }

}  // namespace fulmar::index
