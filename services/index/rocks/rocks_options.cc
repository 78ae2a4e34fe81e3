#include "services/index/rocks/rocks_options.h"

#include <unistd.h>

#include <cstdarg>
#include <cstdio>
#include <limits>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "rocksdb/cache.h"
#include "rocksdb/env.h"
#include "rocksdb/filter_policy.h"
#include "rocksdb/listener.h"
#include "rocksdb/slice_transform.h"
#include "rocksdb/sst_file_manager.h"
#include "rocksdb/table.h"
#include "services/common/base/shortage.h"
#include "services/common/monitoring/log.h"
#include "services/index/rows/keys.h"
#include "services/index/rocks/rocks_files.h"
#include "services/index/rocks/rocks_look_ups.h"
#include "services/index/rocks/rocks_lost_reads.h"

namespace fulmar::index {
namespace {

// Entries of one queue arrive in order: remembering where in the memtable the queue's last one went makes the next put a
// third of the price (0.7-1.4 µs instead of 2.4-2.7 with 64 queues taking turns).
// So it is with the rows that each entry of the log writes: the applied point, the counters of its queues, and its look-ups (key_index.h).
class QueuePrefix : public rocksdb::SliceTransform {
 public:
  const char* Name() const override { return "fulmar.QueuePrefix"; }
  rocksdb::Slice Transform(const rocksdb::Slice& key) const override { return {key.data(), PrefixBytes(key)}; }
  bool InDomain(const rocksdb::Slice& key) const override { return PrefixBytes(key) > 0; }

 private:
  // No kind has two lengths that differ by one, which range deletions rely on (rocks_kv.cc).
  static size_t PrefixBytes(const rocksdb::Slice& key) {
    if (key.size() == kQueueEntryKeyBytes && key[0] == kQueueEntryKind) return kQueueEntryPrefixBytes;
    // Message groups share a hint by the first byte of their hash: a hint takes 300 bytes, and each message may have a new group.
    if (key.size() == kQueueEntryKeyBytes + sizeof(uint64_t) && key[0] == 'o') return kQueueEntryPrefixBytes + 1;
    if (key == kAppliedKey || (key.size() == kQueueEntryPrefixBytes && (key[0] == 'c' || key[0] == kNewestInGroupKind))) return key.size();
    // Held messages mostly come, and fall due, in the order of their keys.
    if (key.starts_with("w") && (key.size() == 2 || key.size() == 2 + sizeof(uint64_t) || key.size() == 2 + 2 * sizeof(uint64_t))) return 2;
    // The lane of a topic has hints of its own, and so have its counts.
    constexpr size_t kLaneBytes = 3 + sizeof(uint32_t), kCountsBytes = 2 + sizeof(uint32_t);
    if (key.starts_with("w") && key.size() == kLaneBytes + 2 * sizeof(uint64_t)) return kLaneBytes;
    if (key.starts_with("wn") && key.size() == kCountsBytes) return kCountsBytes;
    return key.size() == 2 + sizeof(uint64_t) && key.starts_with("mo") ? 2 : 0;
  }
};

// Makes the threads that compact give way to those that serve. RocksDB's own setting is the lowest priority, with which a busy machine would never
// compact, and the shard could wait long for a lock that such a thread holds. Five steps leave it a quarter of a busy core.
class PoliteCompactions : public rocksdb::EventListener {
 public:
  void OnCompactionBegin(rocksdb::DB*, const rocksdb::CompactionJobInfo&) override {
    thread_local bool lowered = false;
    if (!std::exchange(lowered, true)) (void)!nice(5);  // on Linux, of this thread only
  }
};

// Takes the place of RocksDB's file LOG, because version 7.8 aborts the process after a write to that file has failed.
class OwnLog : public rocksdb::Logger {
 public:
  explicit OwnLog(std::string dir) : Logger(rocksdb::WARN_LEVEL), dir_(std::move(dir)) {}
  void Logv(const char*, va_list) override {}  // Only the header, which lists all options, comes this way.
  void Logv(rocksdb::InfoLogLevel level, const char* format, va_list arguments) override {
    if (level < rocksdb::WARN_LEVEL || level == rocksdb::HEADER_LEVEL) return;
    char text[512];
    std::vsnprintf(text, sizeof text, format, arguments);
    if (level == rocksdb::WARN_LEVEL) {
      FULMAR_LOG(kDebug, "rocksdb_warning", {{"index", dir_}, {"text", std::string(text)}});
    } else {
      FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "rocksdb_error", {{"index", dir_}, {"text", std::string(text)}});
    }
  }

 private:
  const std::string dir_;
};

// The log's syncs wait behind whatever else the disk has been given. So it gets tables in small pieces, and loses them in small pieces: a file system
// that discards freed blocks takes 50 ms for the tables of one compaction.
void SpareTheDisk(rocksdb::Options& rocks) {
  rocks.bytes_per_sync = 1 << 20;
  rocks.strict_bytes_per_sync = true;
  rocks.target_file_size_base = 16 << 20;
  rocks.target_file_size_multiplier = 2;  // so that the tables of a large index still fit max_open_files

  constexpr int64_t kDeletedBytesPerSecond = 64 << 20;
  constexpr uint64_t kDeletedBytesAtOnce = 4 << 20;
  constexpr double kMostTrash = 0.5;  // of all files; beyond that, tables are deleted at once
  // Not through PatientFiles: a deletion must not wait for the space that it would make.
  rocks.sst_file_manager.reset(rocksdb::NewSstFileManager(rocks.env, rocks.env->GetFileSystem(), /*info_log=*/nullptr, /*trash_dir=*/"", kDeletedBytesPerSecond,
                                                          /*delete_existing_trash=*/false, /*status=*/nullptr, kMostTrash, kDeletedBytesAtOnce));
}

// Dedup keys, the ledger, channels and a group's first progress ask mostly for keys that are not there. Without a filter, each such question searches
// every memtable and reads a block of every level.
void FilterAbsentKeys(rocksdb::Options& rocks, rocksdb::BlockBasedTableOptions& table) {
  rocks.memtable_whole_key_filtering = true;
  rocks.memtable_prefix_bloom_size_ratio = 0.02;  // part of the memtable's size, and 10 bits for a row of 60 bytes
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));  // 1 % of the absent keys pass
  // A whole table's filter or index can be larger than a shard of the cache, and would then be read again for each key. So both come in pieces of 4 KiB.
  table.partition_filters = true;
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.metadata_cache_options.top_level_index_pinning = rocksdb::PinningTier::kAll;
  table.metadata_cache_options.partition_pinning = rocksdb::PinningTier::kNone;  // Level 0 has no limit, but the cache must have one.
}

}  // namespace

rocksdb::Options MakeRocksOptions(const RocksKvOptions& options) {
  rocksdb::Options rocks;
  rocks.create_if_missing = true;
  if (options.env != nullptr) rocks.env = options.env;

  rocks.write_buffer_size = options.memtable_bytes;
  rocks.max_write_buffer_number = options.max_memtables;
  // The hint works with one writer only, which is what we have.
  rocks.memtable_insert_with_hint_prefix_extractor = std::make_shared<QueuePrefix>();
  rocks.allow_concurrent_memtable_write = false;
  rocks.enable_write_thread_adaptive_yield = false;

  // Closing is not flushing: who wants that calls Flush(), and a crash in a test is a destructor.
  rocks.avoid_flush_during_shutdown = true;

  // The shard thread never waits: no throttling by compaction debt. Full memtables make a write fail at once (no_slowdown).
  rocks.level0_slowdown_writes_trigger = std::numeric_limits<int>::max();
  rocks.level0_stop_writes_trigger = std::numeric_limits<int>::max();
  rocks.soft_pending_compaction_bytes_limit = 0;
  rocks.hard_pending_compaction_bytes_limit = 0;

  // What PatientFiles lets through is not to be tried again: after a failed sync nobody knows what a file holds.
  rocks.max_bgerror_resume_count = 0;

  // RocksDB would reserve 4 MiB for each manifest. Where that is all that the disk has left, the next file finds no space.
  rocks.allow_fallocate = false;

  rocks.max_open_files = options.max_open_files;
  rocks.max_background_jobs = 2;
  rocks.listeners.push_back(std::make_shared<PoliteCompactions>());
  SpareTheDisk(rocks);
  rocks.avoid_unnecessary_blocking_io = true;  // old files are deleted in the background, not by an iterator's end
  rocks.compression = rocksdb::kNoCompression;  // most bytes are hashes, which do not shrink
  rocks.level_compaction_dynamic_level_bytes = true;
  // Each merges all of the next level, since every memtable holds entries of all queues: half as many take a third off their CPU.
  rocks.level0_file_num_compaction_trigger = 8;
  KeepLookUpsApart(rocks);
  CountFailedReads(rocks);

  rocksdb::BlockBasedTableOptions table;
  table.block_cache = rocksdb::NewLRUCache(options.block_cache_bytes);
  table.block_size = 16 << 10;
  table.cache_index_and_filter_blocks = true;  // so that the cache's size is a bound
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  table.format_version = 5;
  FilterAbsentKeys(rocks, table);
  rocks.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));

  rocks.stats_dump_period_sec = 0;
  rocks.stats_persist_period_sec = 0;
  rocks.info_log = std::make_shared<OwnLog>(options.dir);
  return rocks;
}

absl::Status FromRocks(const rocksdb::Status& status, const std::string& what) {
  if (status.ok()) return absl::OkStatus();
  const std::string text = absl::StrCat(what, ": ", status.ToString());
  if (SaysDiskFull(status)) return absl::ResourceExhaustedError(text);
  if (SaysShortage(status)) return ShortageError(text);
  if (status.IsCorruption()) return absl::DataLossError(text);
  if (status.IsIOError() && absl::StrContains(text, "lock ")) return absl::UnavailableError(text);
  return absl::UnknownError(text);
}

}  // namespace fulmar::index
