#include "services/index/rocks/rocks_lost_reads.h"

#include <memory>

#include "rocksdb/statistics.h"
#include "rocksdb/version.h"

namespace fulmar::index {
namespace {

constinit thread_local int64_t failed_reads = 0;

// Keeps nothing else, and has RocksDB measure no times.
class FailedReads final : public rocksdb::Statistics {
 public:
  FailedReads() { set_stats_level(rocksdb::kExceptHistogramOrTimers); }

  void recordTick(uint32_t ticker, uint64_t count) override {
    const auto times = static_cast<int64_t>(count);
    if (ticker == rocksdb::BLOCK_CACHE_MISS || ticker == rocksdb::NO_FILE_ERRORS) failed_reads += times;
    if (ticker == rocksdb::BLOCK_CACHE_ADD) failed_reads -= times;
  }

  uint64_t getTickerCount(uint32_t) const override { return 0; }
  uint64_t getAndResetTickerCount(uint32_t) override { return 0; }
  void setTickerCount(uint32_t, uint64_t) override {}
  void histogramData(uint32_t, rocksdb::HistogramData*) const override {}
  void recordInHistogram(uint32_t, uint64_t) override {}
  bool HistEnabledForType(uint32_t) const override { return false; }
};

}  // namespace

void CountFailedReads(rocksdb::Options& rocks) {
  constexpr bool kForgetsErrors = ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 807;
  if (kForgetsErrors) rocks.statistics = std::make_shared<FailedReads>();
}

int64_t FailedReadsOfThisThread() { return failed_reads; }

}  // namespace fulmar::index
