#ifndef FULMAR_INDEX_GROUP_INDEX_H_
#define FULMAR_INDEX_GROUP_INDEX_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/index/rows/keys.h"
#include "services/index/store/kv_store.h"

namespace fulmar::index {

// Finds the messages of one message group in a queue, or those of one fair key (RowsOf() in queue_index.h).
//
// Up to format 2, each such message has a *single row*. From format 3 on, only carried messages get one, and
// those of channels before format version 4. Others are written when their queue has filled a *block* of 4,096 offsets,
// in 64 rows by the hash of the group. The last block of a queue is open and has no rows: its entries name their groups
// themselves.
//
//   bytes of the key                                                            value
//   'o' topic_id u32 | queue u32 | group u64 | offset u64                       nothing
//   'b' topic_id u32 | queue u32 | block / 16 u64 | bucket u8 | block % 16 u8   for each group, in ascending order:
//                                                                               group u64 | count u16 | each offset
//                                                                               within the block u16
//
// A search reads one row for each block that it passes, and seeks once for 16 of them. A message can be in both kinds
// of rows. A block that retention has removed in part keeps its rows, which then name offsets below the queue's first.
//
// Borrows: the store. Threads: reads from any; the others only fill a batch.
class GroupIndex {
 public:
  static constexpr char kBlockKind = 'b';
  static constexpr int64_t kBlockOffsets = 4096;

  struct Member {
    uint64_t group = 0;
    int64_t offset = 0;
    friend auto operator<=>(const Member&, const Member&) = default;
  };
  // Returns false to end the search.
  using Visit = absl::FunctionRef<bool(int64_t offset)>;

  // `block_offsets` is part of the format; other values are for tests.
  explicit GroupIndex(const KvStore& kv, int64_t block_offsets = kBlockOffsets)
      : kv_(kv), block_offsets_(block_offsets) {}

  int64_t BeginOfBlock(int64_t offset) const { return offset - offset % block_offsets_; }

  // Visits the messages of the group in [from, to) that have rows, in ascending order and each once. No single row of
  // the queue lies at or above `singles_below`. False: `visit` has ended it. Errors: DataLoss.
  absl::StatusOr<bool> ForEach(QueueId queue, uint64_t group, int64_t from, int64_t to, int64_t singles_below,
                               Visit visit) const;

  // These two take members in the order of their offsets. The first writes the rows of blocks that have none yet.
  void PutBlocks(KvBatch& batch, QueueId queue, const std::vector<Member>& members) const;
  // Takes these out of the rows of their blocks, if they are there. Errors: DataLoss.
  absl::Status RemoveFromBlocks(KvBatch& batch, QueueId queue, const std::vector<Member>& members) const;
  // The queue began at `from`, and now begins at `to`. Returns how many rows that deletes one by one, at most 960.
  size_t TrimBlocks(KvBatch& batch, QueueId queue, int64_t from, int64_t to) const;
  static void RemoveBlocks(KvBatch& batch, QueueId queue);

  // The members of one row, with offsets from `block_begin` on. Errors: DataLoss.
  static absl::StatusOr<std::vector<Member>> DecodeRow(std::string_view value, int64_t block_begin);
  // `members` are in ascending order, and of one block.
  static std::string EncodeRow(const std::vector<Member>& members, int64_t block_begin);
  // Of a key of this kind.
  int64_t BeginOfRow(std::string_view key) const;

 private:
  // Calls `take` for each row that has some of the members, in the order of the keys.
  using TakeRow = absl::FunctionRef<absl::Status(const std::string& key, const std::vector<Member>& members)>;
  absl::Status ForEachRowOf(QueueId queue, const std::vector<Member>& members, TakeRow take) const;
  absl::StatusOr<bool> ForEachInBlocks(QueueId queue, uint64_t group, int64_t from, int64_t to, Visit visit) const;

  const KvStore& kv_;
  const int64_t block_offsets_;
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_GROUP_INDEX_H_
