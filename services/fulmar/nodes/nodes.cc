#include "services/fulmar/nodes/nodes.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/system/descriptors.h"
#include "services/fulmar/config/budgets.h"
#include "services/fulmar/config/client_memory.h"
#include "services/fulmar/nodes/drains_file.h"
#include "services/fulmar/nodes/old_data.h"
#include "services/index/rows/keys.h"
#include "services/log/format/begin_note.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/set_aside.h"

namespace fulmar {
namespace {

// Of memory, for the places of one group in the queues of one topic, about.
constexpr size_t kSubscriptionBytes = 4096;
constexpr absl::Duration kStoragePatience = absl::Seconds(5);  // consumers wait meanwhile

// Two replicas need each other, so they fail more often than one alone. Whoever has such a log already goes on with it.
absl::Status CheckCount(const ReplicaSet& replicas, const std::string& log_dir, common::Files& files) {
  if (replicas.joins || replicas.all.size() != 2) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(log::SegmentsDir(log_dir)));
  if (exists) return absl::OkStatus();
  return absl::InvalidArgumentError("two replicas are named, and both would have to run all the time: name 1, 3 or 5");
}

absl::Status OpenIndex(NodeIndex& index, const std::string& index_dir, const std::string& log_dir, common::Files& files) {
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(index_dir));
  FULMAR_ASSIGN_OR_RETURN(const bool has_log, files.Exists(log::SegmentsDir(log_dir)));
  FULMAR_RETURN_IF_ERROR(index.Open(has_log));
  // RocksDB takes some damage of its manifest for a torn write, and opens an earlier state. The log may not reach back to that.
  const log::AppliedPoint applied = index::ReadApplied(index.kv());
  if (applied.index.value == 0 || applied.position >= log::ReadBeginNote(files, log_dir).value_or(LogPosition())) return absl::OkStatus();
  return index.Rebuild(absl::DataLossError("it is older than what the retention has left of the log"));
}

// `open` opens a log as `options` say, with its state machine. When the log is damaged and there are others who have it
// whole, this replica begins anew, and they fill it.
absl::Status OpenOrBeginAnew(const ReplicaSet& replicas, log::LogOptions& options, common::Files& files, const std::function<absl::Status()>& open,
                             NodeIndex& index) {
  if (!replicas.FillEachOther()) return open();
  FULMAR_ASSIGN_OR_RETURN(const bool begun_anew, log::IsSetAside(files, options.dir));
  if (begun_anew) options.voters.clear();  // it founds no log: the one that it had exists
  absl::Status opened = log::ReportedDamage(files, options.dir);
  if (opened.ok()) opened = open();
  if (!absl::IsDataLoss(opened)) return opened;
  FULMAR_LOG(kWarn, "log_damaged_and_set_aside",
             {{"dir", options.dir}, {"damage", opened}, {"effect", "this replica copies everything from the others; the damaged files stay in *.damaged until then"}});
  FULMAR_RETURN_IF_ERROR(log::SetAside(files, options.dir));
  FULMAR_RETURN_IF_ERROR(index.OpenEmpty());
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(options.dir));
  options.voters.clear();
  return open();
}

template <class Stoppable>
void StopAndWait(Stoppable& stoppable) {
  absl::Notification stopped;
  stoppable.Stop([&stopped] { stopped.Notify(); });
  stopped.WaitForNotification();
}

}  // namespace

absl::Status CheckNotInUse(const std::string& log_dir, const std::string& data, common::Files& files) {
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(log_dir));
  const absl::Status locked = files.Lock(log::LockPath(log_dir)).status();
  if (IsShortage(locked)) return locked;
  if (!absl::IsUnavailable(locked)) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("another fulmar process uses the data folder '", data,
                                             "': stop that one, or give this one a folder of its own (server.data, --data)"));
}

broker::ShardOptions ShardOptionsOf(const ProcessOptions& options) {
  const BrokerOptions& in = options.broker;
  broker::ShardOptions out;
  out.name = in.shard;
  out.log.dir = DataDirs(options.server.data).broker_log;
  out.log.shard_name = in.shard;
  out.log.segment_bytes = in.log_segment_bytes;
  out.log.cache_bytes = in.log_cache_bytes;
  out.log.wrong_time = in.wrong_time;
  out.log.scrub_interval = in.log_scrub_interval;
  out.log.max_pending_bytes = in.log_max_pending_bytes;
  out.log.async_flush_interval = in.log_async_flush_interval;
  out.log.watermarks = {.warn = static_cast<uint64_t>(in.disk_warn_bytes), .refuse = static_cast<uint64_t>(in.disk_refuse_bytes),
                        .protect = static_cast<uint64_t>(in.disk_protect_bytes)};
  out.log.room_to_lead = static_cast<uint64_t>(in.log_segment_bytes + std::max(in.disk_refuse_bytes, in.disk_protect_bytes));
  out.auto_create_topics = options.definitions.auto_create_topics;
  out.auto_create_groups = options.definitions.auto_create_groups;
  out.auto_create_queues = options.definitions.auto_create_queues;
  out.has_users = !options.security.acl.empty();
  out.max_batch = in.receive_max_batch;
  out.min_invisible = in.receive_min_invisible_duration;
  out.max_invisible = in.receive_max_invisible_duration;
  out.auto_renew_invisible = in.receive_auto_renew_duration;
  out.auto_renew_limit = in.receive_auto_renew_limit;
  out.min_retry_delay = in.receive_min_retry_delay;
  out.max_parked_receives = in.receive_max_parked;
  out.max_in_flight_per_group = in.receive_max_in_flight_per_group;
  out.waiting_work_bytes = options.shard_memory.waiting_work_bytes;
  out.dedup_table_bytes = static_cast<size_t>(options.shard_memory.dedup_table_bytes);
  out.delay_levels = in.delay_levels.delays();
  out.priority_age_step = in.receive_priority_age_step;
  const auto quota = [](int64_t messages, int64_t bytes) {
    return index::RateQuota{.messages = static_cast<uint64_t>(messages), .bytes = static_cast<uint64_t>(bytes)};
  };
  out.topic_quota = quota(in.quota_topic_messages, in.quota_topic_bytes);
  out.group_quota = quota(in.quota_group_messages, in.quota_group_bytes);
  out.client_quota = quota(in.quota_client_messages, in.quota_client_bytes);
  out.client_silence = in.client_silence;
  out.slow_client_silence = in.client_slow_silence;
  const size_t client_memory = ClientMemoryBytes(options.server);
  out.max_client_bytes = client_memory / 8;
  out.max_subscriptions = client_memory / kSubscriptionBytes;
  out.max_broadcast_clients = in.client_max_broadcast;
  out.broadcast_retention = in.client_broadcast_retention;
  out.route_lifetime = in.route_lifetime;
  out.progress_flush_interval = in.progress_flush_interval;
  if (!in.tier_location.empty()) out.progress_copy_interval = in.tier_upload_interval;
  out.transaction_first_check = in.transaction_first_check;
  out.transaction_check_interval = in.transaction_check_interval;
  out.transaction_max_checks = in.transaction_max_checks;
  out.retention_time = in.retention_time;
  out.retention_bytes = static_cast<uint64_t>(in.retention_bytes);
  out.retention_keep_unconsumed = in.retention_keep_unconsumed;
  out.retention_check_interval = in.retention_check_interval;
  out.trace_bytes = static_cast<uint64_t>(in.trace_bytes);
  return out;
}

index::RocksKvOptions BrokerIndexOptions(const ProcessOptions& options) {
  index::RocksKvOptions out;
  out.dir = DataDirs(options.server.data).broker_index;
  out.memtable_bytes = static_cast<uint64_t>(options.broker.index_memtable_bytes);
  out.block_cache_bytes = static_cast<uint64_t>(options.broker.index_block_cache_bytes);
  out.scrub_interval = options.broker.log_scrub_interval;
  out.max_open_files = OpenTablesOfIndex(common::DescriptorLimit());
  return out;
}

index::RocksKvOptions OffsetIndexOptions(const ProcessOptions& options) {
  index::RocksKvOptions out;
  out.dir = DataDirs(options.server.data).offset_index;
  out.memtable_bytes = static_cast<uint64_t>(options.offset.index_memtable_bytes);
  out.block_cache_bytes = static_cast<uint64_t>(options.offset.index_block_cache_bytes);
  out.scrub_interval = options.offset.log_scrub_interval;
  out.max_open_files = OpenTablesOfIndex(common::DescriptorLimit());
  return out;
}

offset::OffsetCoreOptions OffsetCoreOptionsOf(const ProcessOptions& options) {
  offset::OffsetCoreOptions out;
  out.log.dir = DataDirs(options.server.data).offset_log;
  out.log.shard_name = "offset";
  out.log.segment_bytes = options.offset.log_segment_bytes;
  out.log.room_to_lead = static_cast<uint64_t>(options.offset.log_segment_bytes);
  out.log.scrub_interval = options.offset.log_scrub_interval;
  out.log.cache_bytes = 4 << 20;  // nobody reads it back but a restart
  if (options.offset.first_format_version != 0) out.first_format_version = static_cast<uint32_t>(options.offset.first_format_version);
  out.max_auto_topics = static_cast<size_t>(options.definitions.auto_create_max_topics);
  out.deleted.keep = options.definitions.keep_deleted;
  out.max_auto_groups = static_cast<size_t>(options.definitions.auto_create_max_groups);
  return out;
}

absl::StatusOr<std::unique_ptr<OffsetNode>> OffsetNode::Open(const ProcessOptions& options, Machine& machine, const ReplicaSet& replicas) {
  offset::OffsetCoreOptions core_options = OffsetCoreOptionsOf(options);
  std::unique_ptr<OffsetNode> node(new OffsetNode(machine, options, core_options.log.dir));
  LogThreads& threads = node->threads_;
  NodeIndex& index = node->index_;
  FULMAR_RETURN_IF_ERROR(Annotate(CheckCount(replicas, core_options.log.dir, machine.files), "offset.replicas"));
  FULMAR_RETURN_IF_ERROR(CheckNotInUse(core_options.log.dir, options.server.data, machine.files));
  FULMAR_RETURN_IF_ERROR(OpenIndex(index, OffsetIndexOptions(options).dir, core_options.log.dir, machine.files));
  replicas.AddTo(core_options.log);
  core_options.log.may_migrate = MayMigrate(machine.files, options.server, core_options.log.dir);
  FULMAR_RETURN_IF_ERROR(machine.files.MakeDirs(core_options.log.dir));
  const log::LogEnv env{machine.files, machine.clock, machine.random, threads.shard, threads.writer, threads.reader, &node->log_metrics_, replicas.transport,
                        /*async=*/nullptr, /*far=*/nullptr, &node->care_.damage_reports()};
  const auto open = [&]() -> absl::Status {
    absl::StatusOr<std::unique_ptr<offset::OffsetCore>> core = offset::OffsetCore::Open(core_options, {env, index.kv()});
    if (!core.ok() && !index.kv().damage().ok()) {
      FULMAR_RETURN_IF_ERROR(index.Rebuild(index.kv().damage()));
      core = offset::OffsetCore::Open(core_options, {env, index.kv()});
    }
    if (!core.ok()) return Annotate(core.status(), "offset service");
    node->core_ = *std::move(core);
    log::StartBeginNote(machine.files, core_options.log.dir);
    return absl::OkStatus();
  };
  FULMAR_RETURN_IF_ERROR(OpenOrBeginAnew(replicas, core_options.log, machine.files, open, index));
  return node;
}

void OffsetNode::Stop() {
  if (std::exchange(stopped_, true)) return;
  if (core_ != nullptr) StopAndWait(*core_);
  index_.Flush();
}

OffsetNode::~OffsetNode() {
  Stop();
  threads_.Stop();
}

BrokerNode::BrokerNode(Machine& machine, const ProcessOptions& options, const std::string& log_dir)
    : files_(machine.files, kStoragePatience, static_cast<size_t>(options.broker.tier_cache_bytes >> 20)),
      threads_("broker", 2),
      log_metrics_(machine.metrics, "broker"),
      care_(log_dir, files_.files, threads_.background, machine.damage),
      shard_metrics_(machine.metrics, static_cast<size_t>(options.metrics.max_series)),
      losses_(machine.clock, shard_metrics_),
      index_(BrokerIndexOptions(options), threads_.background, care_) {}

absl::StatusOr<std::unique_ptr<BrokerNode>> BrokerNode::Open(const ProcessOptions& options, Machine& machine,
                                                             index::ProgressStore& progress, index::DefinitionStore& definitions,
                                                             common::AsyncWrites* async, const ReplicaSet& replicas) {
  broker::ShardOptions shard_options = ShardOptionsOf(options);
  // A start on a snapshot repeats a term, but must not repeat its serials. All starts lie within half a round, so that they can be compared.
  shard_options.serials_from = static_cast<uint32_t>(machine.random.Next() % (uint32_t{1} << 30));
  shard_options.earlier_drains = ReadDrainsFile(machine.files, options.server.data);
  std::unique_ptr<BrokerNode> node(new BrokerNode(machine, options, shard_options.log.dir));
  if (!options.broker.tier_location.empty()) {
    FULMAR_RETURN_IF_ERROR(ShardTier::Check(options.broker));
    node->tier_ = std::make_unique<ShardTier>(options, shard_options.log.dir, node->files_, machine.metrics, node->care_.damage_reports());
  }
  LogThreads& threads = node->threads_;
  NodeIndex& index = node->index_;
  const std::string index_dir = BrokerIndexOptions(options).dir;
  shard_options.log.has_moved = [&files = node->files_.files](const std::string& path) { return files.HasMoved(path).value_or(false); };
  FULMAR_RETURN_IF_ERROR(Annotate(CheckCount(replicas, shard_options.log.dir, machine.files), "broker.replicas"));
  FULMAR_RETURN_IF_ERROR(CheckNotInUse(shard_options.log.dir, options.server.data, machine.files));
  FULMAR_RETURN_IF_ERROR(OpenIndex(index, index_dir, shard_options.log.dir, machine.files));
  replicas.AddTo(shard_options.log);
  shard_options.log.may_migrate = MayMigrate(machine.files, options.server, shard_options.log.dir);
  FULMAR_RETURN_IF_ERROR(machine.files.MakeDirs(shard_options.log.dir));
  const auto open = [&]() -> absl::Status {
    absl::StatusOr<std::unique_ptr<broker::Shard>> shard = broker::Shard::Open(
        shard_options, {{node->files_.files, machine.clock, machine.random, threads.shard, threads.writer, threads.reader, &node->log_metrics_, replicas.transport, async,
                         node->tier_ == nullptr ? nullptr : &node->tier_->reader(), &node->care_.damage_reports()},
                        index.kv(), progress, definitions, &node->losses_});
    if (!shard.ok()) return Annotate(shard.status(), absl::StrCat("shard '", shard_options.name, "'"));
    node->shard_ = *std::move(shard);
    FULMAR_LOG(kInfo, "index_opened", {{"shard", shard_options.name}, {"format", index::ReadIndexFormat(index.kv())}});
    log::StartBeginNote(machine.files, shard_options.log.dir);
    return absl::OkStatus();
  };
  FULMAR_RETURN_IF_ERROR(OpenOrBeginAnew(replicas, shard_options.log, machine.files, open, index));
  if (const absl::Status damage = node->shard_->IndexDamage(); IsIndexDamage(damage)) {
    StopAndWait(*node->shard_);
    node->shard_.reset();
    FULMAR_RETURN_IF_ERROR(index.Rebuild(damage));
    FULMAR_RETURN_IF_ERROR(OpenOrBeginAnew(replicas, shard_options.log, machine.files, open, index));
  }
  return node;
}

void BrokerNode::Start() {
  shard_->Start();
  if (tier_ != nullptr) tier_->Start(*shard_, index_.kv());
}

void BrokerNode::Stop() {
  if (std::exchange(stopped_, true)) return;
  if (tier_ != nullptr) tier_->Stop();
  if (shard_ != nullptr) StopAndWait(*shard_);
  index_.Flush();
}

void BrokerNode::ShareShard(const common::EventLoops& loops) {
  helpers_ = &loops;
  // Other threads wake the loop that comes last here. That is the first one, which sends to the replicas.
  for (size_t i = loops.size(); i > 0; --i) loops[i - 1].HelpWith(threads_.shard);
}

BrokerNode::~BrokerNode() {
  Stop();
  for (size_t i = 0; helpers_ != nullptr && i < helpers_->size(); ++i) (*helpers_)[i].StopHelping();
  if (tier_ != nullptr) tier_->StopReaders();
  threads_.Stop();
}

}  // namespace fulmar
