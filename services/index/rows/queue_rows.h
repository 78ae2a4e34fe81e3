#ifndef FULMAR_INDEX_QUEUE_ROWS_H_
#define FULMAR_INDEX_QUEUE_ROWS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "services/index/rows/keys.h"
#include "services/index/rows/queue_index.h"
#include "services/index/store/kv_store.h"

// The rows of a queue. A row is a single entry (keys.h) or, from format 2 on, a *run*: entries with consecutive
// offsets, none of them carried. A run has the key of its last offset, so a seek for any of its offsets finds
// it. Rows never overlap.
//
//   run:    position of the first entry + 2^63, u64 | number of entries - 1, u8 | the entries
//   entry:  flags u8 | the fields that differ from the entry before (for the first one: from 0), in this order:
//            1  gap: its position - (position + length) of the entry before, varint
//            2  length, varint
//            4  tag hash, u32
//            8  store time - that of the entry before, signed varint
//           16  message group, u64
//           32  id of the held message - that of the entry before, signed varint; from format version 5 on
//           64  hash of the fair key, u64; from format version 5 on
namespace fulmar::index {

inline constexpr int64_t kMaxRunEntries = 256;

bool IsRun(std::string_view value);
// Where a scan must end to meet every row that has an offset below `to`.
std::string EndOfRowsBelow(QueueId queue, int64_t to);

// Visits the entries of a row in ascending order, until `visit` returns false.
// Errors: DataLoss, possibly after some visits.
absl::Status ForEachEntryOfRow(std::string_view key, std::string_view value,
                               absl::FunctionRef<bool(const QueueEntry&)> visit);

// Puts entries into as few rows as possible. Borrows: the batch.
class RowPacker {
 public:
  // Whether the entries of messages that were held may be in runs.
  enum class Held : uint8_t { kInRuns, kSingle };
  explicit RowPacker(KvBatch& batch, Held held = Held::kInRuns) : batch_(batch), held_(held) {}

  void Add(QueueId queue, const QueueEntry& entry);
  // Puts the row that is under way into the batch. Call it after the last Add().
  void EndRow();

 private:
  bool FitsRun(const QueueEntry& entry) const {
    return (entry.held == 0 || held_ == Held::kInRuns) && entry.copy.value == 0;
  }
  void BeginRun();
  void Encode(const QueueEntry& before, const QueueEntry& entry);

  KvBatch& batch_;
  const Held held_;
  QueueId queue_;
  QueueEntry last_;
  int64_t count_ = 0;
  uint64_t gap_ = 0;
  std::string run_;  // begun with the second entry
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_QUEUE_ROWS_H_
