#ifndef FULMAR_FULMAR_SHARD_TIER_H_
#define FULMAR_FULMAR_SHARD_TIER_H_

#include <atomic>
#include <optional>
#include <string>

#include "absl/synchronization/mutex.h"
#include "services/broker/api/shard.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/system/system_clock.h"
#include "services/common/threads/pool_executor.h"
#include "services/common/threads/thread_executor.h"
#include "services/fulmar/config/process_options.h"
#include "services/tier/mover.h"
#include "services/tier/s3_objects.h"
#include "services/tier/stub_copies.h"

namespace fulmar {

// The files of logs, with the segments that have moved to object storage. While none has, it calls no storage.
struct LogFiles {
  explicit LogFiles(common::Files& local, absl::Duration patience = absl::Minutes(1), size_t cache_blocks = 8)
      : objects(patience), blocks(objects, clock, cache_blocks), files(local, blocks) {}

  common::SystemClock clock;
  tier::S3Objects objects;
  tier::BlockCache blocks;
  tier::TieredFiles files;
};

// Keeps a shard's log in object storage (broker.tier.*).
// Owns: the thread "tier", which moves, and the threads "tier-read". Borrows: everything it is given.
class ShardTier {
 public:
  // Errors: InvalidArgument (the location), and that there are no credentials.
  static absl::Status Check(const BrokerOptions& options);
  ShardTier(const ProcessOptions& options, std::string log_dir, LogFiles& files, common::Metrics& metrics,
            log::DamageReports& damage_reports);

  // Why the storage fails, in one line; empty: it works. Any thread.
  std::string problem() const;

  log::FarReader& reader() { return far_; }
  void Start(broker::Shard& shard, index::KvStore& index);
  // Before the shard stops, which waits for its reads. Twice is fine.
  void Stop();
  // After it has stopped, and before its thread does.
  void StopReaders() { readers_.Stop(); }

 private:
  void Round(broker::Shard& shard, index::KvStore& index);
  void ShowProblem(const absl::Status& moved);
  void ShowSizes(const tier::Mover::Counts& bytes);
  absl::Status CheckFolderOnce(uint64_t replica);
  absl::Status Move(broker::Shard& shard, index::KvStore& index);

  const BrokerOptions options_;
  const std::string log_dir_;
  const uint32_t place_;
  LogFiles& files_;
  log::DamageReports& damage_reports_;
  tier::StubCopies copies_{log_dir_, files_.files, files_.objects};
  std::optional<tier::Mover> mover_;  // once the log has its identity
  std::string folder_;
  bool has_checked_folder_ = false;
  uint64_t seen_read_failures_ = 0;
  absl::Duration reads_fail_until_;
  mutable absl::Mutex mutex_;
  std::string problem_ ABSL_GUARDED_BY(mutex_);
  std::atomic<bool> stopped_{false};
  common::Counter& uploaded_;
  common::Gauge &waiting_, &local_, &moved_, &elsewhere_, &failing_;
  const common::Metrics::Callback read_, read_failures_;
  common::PoolExecutor readers_{"tier-read", 4};
  log::FarReader far_{.executor = readers_, .segments = &copies_};
  common::ThreadExecutor thread_{"tier"};
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SHARD_TIER_H_
