#ifndef FULMAR_FULMAR_NODES_H_
#define FULMAR_FULMAR_NODES_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/api/shard.h"
#include "services/broker/api/shard_options.h"
#include "services/common/files/async_writes.h"
#include "services/common/files/posix_files.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/system/system_clock.h"
#include "services/common/system/system_random.h"
#include "services/common/threads/event_loops.h"
#include "services/common/threads/pool_executor.h"
#include "services/common/threads/thread_executor.h"
#include "services/fulmar/config/process_options.h"
#include "services/fulmar/config/replicas.h"
#include "services/fulmar/nodes/node_care.h"
#include "services/fulmar/nodes/node_index.h"
#include "services/fulmar/nodes/shard_metrics.h"
#include "services/fulmar/nodes/shard_tier.h"
#include "services/index/ports.h"
#include "services/index/rocks/rocks_kv.h"
#include "services/insight/loss_counts.h"
#include "services/members/agreed_clock.h"
#include "services/offset/offset_core.h"

namespace fulmar {

// What every part of the process borrows of the system. Lives as long as main().
struct Machine {
  common::PosixFiles files;
  common::SystemClock system_clock;
  members::AgreedClock clock{system_clock};
  common::SystemRandom random;
  common::Metrics metrics;
  DamageNotes damage;
};

// Where the parts keep what they keep, below server.data.
struct DataDirs {
  explicit DataDirs(const std::string& data)
      : broker_log(data + "/broker/log"), broker_index(data + "/broker/index"), offset_log(data + "/offset/log"),
        offset_index(data + "/offset/index"), tls(data + "/tls") {}
  std::string broker_log, broker_index, offset_log, offset_index, tls;
};

broker::ShardOptions ShardOptionsOf(const ProcessOptions& options);
index::RocksKvOptions BrokerIndexOptions(const ProcessOptions& options);
index::RocksKvOptions OffsetIndexOptions(const ProcessOptions& options);
offset::OffsetCoreOptions OffsetCoreOptionsOf(const ProcessOptions& options);

// Whether the log in `log_dir`, below the data folder `data`, can be opened. Unavailable: another process has it, which the index would say less clearly.
absl::Status CheckNotInUse(const std::string& log_dir, const std::string& data, common::Files& files);

// The threads of one log with its state machine, by role.
struct LogThreads {
  LogThreads(const std::string& prefix, int readers)
      : background(prefix + "-back"), reader(prefix + "-read", readers), writer(prefix + "-writer"), shard(prefix + "-shard") {}
  // After the state machine has stopped: whatever is still posted runs, in the order in which threads post to each other.
  void Stop() {
    reader.Stop();
    writer.Stop();
    shard.Stop();
    background.Stop();
  }
  common::ThreadExecutor background;
  common::PoolExecutor reader;
  common::ThreadExecutor writer;
  common::ThreadExecutor shard;
};

// The offset service with its threads and its index.
class OffsetNode {
 public:
  // Blocking recovery. Errors name the file and the remedy.
  static absl::StatusOr<std::unique_ptr<OffsetNode>> Open(const ProcessOptions& options, Machine& machine, const ReplicaSet& replicas = {});
  ~OffsetNode();  // Stop(), and ends the threads: after the last server that may call has shut down
  void Start() { core_->Start(); }
  // Drains, syncs, makes the index durable. Blocking; twice is fine. Requests that come later are answered that it has stopped.
  void Stop();
  offset::OffsetCore& core() { return *core_; }
  LogMetrics& log_metrics() { return log_metrics_; }
  NodeCare& care() { return care_; }

 private:
  OffsetNode(Machine& machine, const ProcessOptions& options, const std::string& log_dir)
      : threads_("offset", 1), log_metrics_(machine.metrics, "offset"), care_(log_dir, machine.files, threads_.background, machine.damage),
        index_(OffsetIndexOptions(options), threads_.background, care_) {}
  LogThreads threads_;
  LogMetrics log_metrics_;
  NodeCare care_;
  NodeIndex index_;
  std::unique_ptr<offset::OffsetCore> core_;
  bool stopped_ = false;
};

// One shard with its threads and its index. Borrows the stores and the asynchronous writes.
class BrokerNode {
 public:
  static absl::StatusOr<std::unique_ptr<BrokerNode>> Open(const ProcessOptions& options, Machine& machine,
                                                          index::ProgressStore& progress, index::DefinitionStore& definitions,
                                                          common::AsyncWrites* async = nullptr, const ReplicaSet& replicas = {});
  ~BrokerNode();  // Stop(), and ends the threads: after the last server that may call has shut down
  void Start();
  // Answers the parked, flushes progress, drains, syncs, makes the index durable. Blocking; twice is fine.
  // The stores must still answer. Commands that come later are answered that it has stopped: clients may call until their server is shut down.
  void Stop();
  // Lets `loops`, which hand in the commands and send the answers, run the shard's tasks too while they have the time.
  // Borrows them until this node is gone. Once.
  void ShareShard(const common::EventLoops& loops);
  broker::Shard& shard() { return *shard_; }
  std::string storage_problem() const { return tier_ == nullptr ? "" : tier_->problem(); }
  ShardMetrics& metrics() { return shard_metrics_; }
  const insight::LossCounts& losses() const { return losses_; }
  LogMetrics& log_metrics() { return log_metrics_; }
  NodeCare& care() { return care_; }

 private:
  BrokerNode(Machine& machine, const ProcessOptions& options, const std::string& log_dir);
  LogFiles files_;
  LogThreads threads_;
  const common::EventLoops* helpers_ = nullptr;
  LogMetrics log_metrics_;
  NodeCare care_;
  ShardMetrics shard_metrics_;
  insight::LossCounts losses_;
  NodeIndex index_;
  std::unique_ptr<broker::Shard> shard_;
  std::unique_ptr<ShardTier> tier_;  // null: no object storage
  bool stopped_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_NODES_H_
