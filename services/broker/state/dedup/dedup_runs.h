#ifndef FULMAR_BROKER_STATE_DEDUP_RUNS_H_
#define FULMAR_BROKER_STATE_DEDUP_RUNS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "services/broker/state/dedup/dedup_entry.h"
#include "services/broker/state/dedup/dedup_table.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// Keeps dedup entries without a row for each. A *run* is one row with up to kMostInRun entries of one topic, which came
// with one entry of the log. Runs come and go in the order of their keys, which costs RocksDB little. Tables in memory
// say which runs may have a key, so the index is asked only for a repeat, and then has the last word.
//
//   'd' 'r' topic_id u32 | position u64 of its first entry
//       for each entry: key (16 bytes) | queue + 1 | position, offset and store time, less those of the entry before it
//       These numbers are varints, and the last three are signed.
//
// Owns: the tables. Borrows: the store, to which it reports damage. Threads: the shard's, also for const calls.
// Crash: Load() makes the tables again from the rows.
class DedupRuns {
 public:
  static constexpr size_t kMostInRun = 64;
  using Test = absl::FunctionRef<bool(const DedupEntry&)>;

  DedupRuns(const index::KvStore& kv, size_t memory_bytes) : kv_(kv), most_bytes_(memory_bytes) {}

  // Reads all runs. Their tables may exceed the memory, if a server with more of it has written them.
  void Load();
  // Has the same effect, if `loaded` has just loaded the same store.
  void TakeOver(DedupRuns& loaded);

  // Adds a run after all others. Returns false and does nothing if the entries must be kept in another way, for
  // example because the memory is used up. The batch must be written before the next call that reads.
  bool Add(std::span<const DedupEntry> run, index::KvBatch& batch);
  // Returns the last entry that was added with this key.
  std::optional<DedupEntry> Find(uint32_t topic_id, const DedupKey& key) const;

  // Goes through the runs that begin in [begin, end), topic by topic.
  struct Walk {
    LogPosition begin, end;
    uint32_t topic_id = 0;
    LogPosition next;  // in that topic
    bool is_done = false;
  };
  // Returns the entries of the next runs: at most `most`, unless the first run has more. It may find none.
  std::vector<DedupEntry> Next(Walk& walk, size_t most) const;

  // Removes the oldest runs of each topic while all their entries are over. It looks at up to `most` topics and runs,
  // and returns how many. `is_over` must go by the topic and the store time alone.
  size_t Expire(size_t most, Test is_over, index::KvBatch& batch);
  // Whether the next Expire() begins with the first topic.
  bool has_seen_all_topics() const { return expire_from_ == 0; }

  size_t keys() const;
  size_t memory_bytes() const { return bytes_; }

 private:
  struct OfTopic {
    std::vector<DedupTable> tables;  // the oldest first; never empty
    size_t keys = 0;                 // in the runs that are left
    LogPosition begin;               // All runs below it are removed.
    int64_t first_ms = 0;            // The first run is not over before an entry with this store time is.
    int64_t last_ms = 0;             // of the newest entry
  };
  struct ReadPage {
    uint32_t topic_id = 0;
    DedupTable::Page page;
    std::vector<DedupEntry> entries;
  };

  // Returns false if that needs a table which does not fit into `most_bytes`.
  bool Remember(std::span<const DedupEntry> run, size_t most_bytes);
  std::unique_ptr<index::KvStore::Iterator> Scan(uint32_t topic_id, LogPosition begin, LogPosition end) const;
  // Appends the entries of the run at which `row` stands. Returns false if it is damaged.
  bool Read(const index::KvStore::Iterator& row, std::vector<DedupEntry>& entries) const;
  const std::vector<DedupEntry>& EntriesOf(uint32_t topic_id, DedupTable::Page page) const;
  // Returns false if `left` ran out before the topic was done.
  bool ExpireTopic(uint32_t topic_id, OfTopic& topic, size_t& left, Test is_over, index::KvBatch& batch);

  const index::KvStore& kv_;
  const size_t most_bytes_;
  size_t bytes_ = 0;                           // of all tables
  absl::btree_map<uint32_t, OfTopic> topics_;  // those that have runs, by id
  uint32_t expire_from_ = 0;                   // a topic id
  // A producer repeats whole batches, whose keys share their pages. A page never changes without getting other bounds.
  mutable ReadPage last_read_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_DEDUP_RUNS_H_
