#ifndef FULMAR_BROKER_STATE_DEDUP_INDEX_H_
#define FULMAR_BROKER_STATE_DEDUP_INDEX_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/dedup/dedup_entry.h"
#include "services/broker/state/dedup/dedup_runs.h"
#include "services/common/base/ids.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// The entries of all windows of one shard, in its index. All are a function of the log, but for what was expired. An entry may outlive its
// window, so whoever finds it looks at its time.
//
// From format version 5 on, the entries of new messages are kept in runs (dedup_runs.h). The others are *singles*: those that retention has carried,
// and those for whose runs there was no memory. A single needs no memory, but costs two rows, and while there are any, each new key costs a look-up.
//
//   'd' 'k' topic_id u32 | key (16 bytes)                   position u64 | queue u32 | offset i64 | store time i64 ms
//   'd' 'p' position u64 | topic_id u32 | key (16 bytes)    nothing; what lies in which segment. Void when 'd' 'k' names another position
class DedupIndex {
 public:
  using Test = DedupRuns::Test;
  DedupIndex(const index::KvStore& kv, size_t memory_bytes) : kv_(kv), runs_(kv, memory_bytes) {}

  // The store has other rows now. `loaded` is null, or has just loaded the same store.
  void Load(LogPosition end, DedupIndex* loaded = nullptr);

  // For the entry of the log that is being applied: notes the key of a new message, and at the end puts all that were noted.
  void Add(const DedupEntry& entry) { added_.push_back(entry); }
  void EndEntry(uint32_t format_version, index::KvBatch& batch);
  // Puts an entry that retention has written again, unless a later message has taken its place.
  void PutCarried(const DedupEntry& entry, index::KvBatch& batch);

  // Returns the entry of the last message with this key.
  std::optional<DedupEntry> Find(uint32_t topic_id, const DedupKey& key) const;
  bool has_singles() const;

  // Goes through the entries whose newest record lies in [begin, end).
  class Walk {
   public:
    Walk() = default;
    Walk(LogPosition begin, LogPosition end);
    bool is_done() const { return runs_.is_done; }

   private:
    friend class DedupIndex;
    std::string singles_;  // the next row
    DedupRuns::Walk runs_;
  };
  // Returns those of about the next `max` entries that `wanted` takes. It is one slice (slice_bounds.h), which may find none.
  std::vector<DedupEntry> Next(Walk& walk, size_t max, Test wanted) const;

  // Removes from the next `slice` singles those that `is_over` names and those that are void, and returns how many rows it has looked at. It is
  // one slice, which may find none. The walk begins anew at `end`, below which all rows lie.
  size_t ExpireSingles(size_t slice, LogPosition end, Test is_over, index::KvBatch& batch);
  bool has_seen_all_singles() const { return walk_.empty(); }
  size_t ExpireRuns(size_t slice, Test is_over, index::KvBatch& batch) { return runs_.Expire(slice, is_over, batch); }
  const DedupRuns& runs() const { return runs_; }

 private:
  void PutSingle(const DedupEntry& entry, index::KvBatch& batch);
  std::optional<DedupEntry> FindSingle(uint32_t topic_id, const DedupKey& key) const;
  // Returns what a 'd' 'p' row says, if it still counts.
  std::optional<DedupEntry> EntryOf(std::string_view row) const;
  static std::string StartOf(LogPosition position);

  const index::KvStore& kv_;
  DedupRuns runs_;
  std::vector<DedupEntry> added_;
  std::string walk_;  // where ExpireSingles() goes on
  // Where the next walk begins: all rows before it are deleted, and RocksDB would step over each of them.
  std::string oldest_ = StartOf({});
  LogPosition singles_below_;
  bool all_removed_ = false;  // so far in this walk
};

// Body of a record of type kDedupEntries (log/record.h): version u8 (1) | count varint | entries without their position. Decode: DataLoss.
std::string EncodeDedupEntries(const std::vector<DedupEntry>& entries);
absl::StatusOr<std::vector<DedupEntry>> DecodeDedupEntries(std::string_view body, LogPosition position);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_DEDUP_INDEX_H_
