#ifndef FULMAR_INDEX_GROUP_INDEX_TESTING_H_
#define FULMAR_INDEX_GROUP_INDEX_TESTING_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "services/index/rows/group_index.h"
#include "services/index/rows/queue_index.h"
#include "services/index/store/mem_kv.h"

namespace fulmar::index {

// So small that tests with a few messages fill many blocks.
inline constexpr int64_t kTestBlockOffsets = 8;

// The rows that equal logs make equal. The others name messages before the first one of their queue (group_index.h).
inline std::map<std::string, std::string> ComparableContents(const MemKv& kv,
                                                             int64_t block_offsets = kTestBlockOffsets) {
  std::map<std::string, std::string> rows = kv.Contents();
  const std::string kind(1, GroupIndex::kBlockKind);
  for (auto row = rows.lower_bound(kind); row != rows.end() && row->first.starts_with(kind);) {
    QueueId queue = QueueOfKey(row->first);
    queue.queue %= kQueuesOfKeys;
    const std::vector<QueueEntry> first = QueueIndex(kv).Read(queue, 0, INT64_MAX, 1).value();
    const int64_t begin = GroupIndex(kv, block_offsets).BeginOfRow(row->first);
    std::vector<GroupIndex::Member> members = GroupIndex::DecodeRow(row->second, begin).value();
    std::erase_if(members, [&first](const auto& member) { return first.empty() || member.offset < first[0].offset; });
    row->second = GroupIndex::EncodeRow(members, begin);
    row = members.empty() ? rows.erase(row) : std::next(row);
  }
  return rows;
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_GROUP_INDEX_TESTING_H_
