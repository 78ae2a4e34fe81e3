#include "services/fulmar/commands/index_command.h"

#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "services/common/base/status.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/index/ports.h"
#include "services/log/format/raft_state.h"
#include "services/log/format/segment_names.h"

namespace fulmar {
namespace {

constexpr absl::Duration kRebuildPoll = absl::Milliseconds(200);

// Stands where the offset service would: a shard applies its log without it.
class AbsentStores : public index::ProgressStore, public index::DefinitionStore {
 public:
  using ClaimDone = index::Done<std::vector<index::QueueProgress>>;

  explicit AbsentStores(common::Executor& executor) : executor_(executor) {}

  // Claims wait until the shard has stopped, because a running one would warn of a refusal and ask again.
  void RefuseClaims() {
    executor_.Post([this] {
      for (ClaimDone& done : std::exchange(claims_, {})) std::move(done)(Absent());
    });
  }

  void Claim(index::ShardLog, Term, ClaimDone done) override {
    executor_.Post([this, done = std::move(done)]() mutable { claims_.push_back(std::move(done)); });
  }
  void Write(index::ShardLog, Term, std::vector<index::QueueProgress>, index::DoneStatus done) override { Refuse(std::move(done)); }
  void HasCaughtUp(std::string, uint32_t, std::string, std::string, index::Done<bool> done) override { Refuse(std::move(done)); }
  void EnsureTopic(index::TopicDefinition, index::Done<index::TopicDefinition> done) override { Refuse(std::move(done)); }
  void ReportHolder(index::HolderReport, index::Done<index::TopicDefinition> done) override { Refuse(std::move(done)); }
  void DrainShard(std::string, bool, index::DoneStatus done) override { Refuse(std::move(done)); }
  void UpdateTopic(index::TopicDefinition, index::Done<index::TopicDefinition> done) override { Refuse(std::move(done)); }
  void DeleteTopic(std::string, index::DoneStatus done) override { Refuse(std::move(done)); }
  void GetTopic(std::string, index::Done<index::TopicDefinition> done) override { Refuse(std::move(done)); }
  void ListTopics(index::Done<std::vector<index::TopicDefinition>> done) override { Refuse(std::move(done)); }
  void EnsureGroup(index::GroupDefinition, index::Done<index::GroupDefinition> done) override { Refuse(std::move(done)); }
  void UpdateGroup(index::GroupDefinition, index::Done<index::GroupDefinition> done) override { Refuse(std::move(done)); }
  void DeleteGroup(std::string, index::DoneStatus done) override { Refuse(std::move(done)); }
  void GetGroup(std::string, index::Done<index::GroupDefinition> done) override { Refuse(std::move(done)); }
  void ListGroups(index::Done<std::vector<index::GroupDefinition>> done) override { Refuse(std::move(done)); }
  void PutSubscription(index::SubscriptionDefinition, index::Done<index::SubscriptionDefinition> done) override { Refuse(std::move(done)); }
  void ListSubscriptions(index::SubscriptionPage, index::Done<std::vector<index::SubscriptionDefinition>> done) override { Refuse(std::move(done)); }
  void RaiseFormat(uint32_t, index::DoneStatus done) override { Refuse(std::move(done)); }
  std::unique_ptr<Watch> WatchDefinitions(uint64_t, absl::AnyInvocable<void(index::DefinitionEvent)>) override {
    return std::make_unique<Watch>();
  }

 private:
  static absl::Status Absent() { return absl::UnavailableError("there is no offset service here"); }
  template <class Callback>
  void Refuse(Callback done) {
    executor_.Post([done = std::move(done)]() mutable { std::move(done)(Absent()); });
  }
  common::Executor& executor_;
  std::vector<ClaimDone> claims_;  // only used on the executor
};

absl::Status NeedsReplicas() {
  return absl::FailedPreconditionError("this log has or had other replicas, so give the command the server's configuration, with broker.replicas or offset.replicas");
}

// Whether the configuration lets this command open the log. Without a list of replicas, a server is replica 1 and alone; with one, the log stays closed.
// What is wrong with the file itself is said when the log is opened.
absl::Status CheckFitsLog(const std::string& log_dir, const std::string& shard, const std::vector<std::string>& replicas, common::Files& files) {
  if (!replicas.empty()) return absl::OkStatus();
  const auto file = log::RaftStateFile::Open(files, log::RaftStatePath(log_dir));
  if (!file.ok()) return absl::OkStatus();
  const log::RaftState& state = (*file)->state();
  if (state.node_id != 1 || state.voters != std::vector<uint64_t>{1}) return NeedsReplicas();
  if (state.shard_name == shard) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(log_dir, " belongs to shard '", state.shard_name, "', not to '", shard,
                                                    "', so give the command the server's configuration, with broker.shard"));
}

absl::Status CheckMayRebuild(const ProcessOptions& options, const log::LogOptions& log, const std::vector<std::string>& replicas, common::Files& files) {
  FULMAR_RETURN_IF_ERROR(CheckNotInUse(log.dir, options.server.data, files));
  return CheckFitsLog(log.dir, log.shard_name, replicas, files);
}

// For a data folder that two servers share.
absl::Status OfferOnly(std::string_view other_log, const absl::Status& refusal) {
  return {refusal.code(), absl::StrCat(refusal.message(), ". To rebuild only the other index in this folder, add --log ", other_log)};
}

// The log's last entries may add a voter, without which it would never be applied to its end.
absl::StatusOr<log::LogStats> StatsIfAlone(const log::ReplicaGroup& group, log::LogStats stats) {
  for (const log::ReplicaState& replica : group.replicas) {
    if (replica.voter && replica.id != group.own) return NeedsReplicas();
  }
  return stats;
}

// Calls `ask` for the log's figures until everything that is in the log is applied; prints how far it is.
template <class Ask>
absl::Status WaitUntilApplied(const char* what, Ask ask) {
  log::LogStats last;
  for (;;) {
    absl::Notification answered;
    absl::StatusOr<log::LogStats> stats;
    ask([&](absl::StatusOr<log::LogStats> answer) {
      stats = std::move(answer);
      answered.Notify();
    });
    answered.WaitForNotification();
    FULMAR_RETURN_IF_ERROR(stats.status());
    if (!stats->fault.ok()) return stats->fault;
    if (stats->applied != last.applied) {
      std::cerr << what << ": applied " << stats->applied.value << " of " << stats->last_index.value << " entries\n";
    }
    if (stats->leader && stats->applied == stats->last_index) return absl::OkStatus();
    last = *stats;
    absl::Notification().WaitForNotificationWithTimeout(kRebuildPoll);
  }
}

// One of several replicas does not know alone what is committed: it makes its index when it takes part again.
bool LeftToTheNextStart(const char* what, const std::vector<std::string>& replicas) {
  if (replicas.empty()) return false;
  std::cerr << what << ": the index is deleted; this replica builds it again at its next start\n";
  return true;
}

absl::Status RebuildOffset(const ProcessOptions& options, Machine& machine) {
  FULMAR_RETURN_IF_ERROR(index::RocksKv::Remove(OffsetIndexOptions(options).dir));
  if (LeftToTheNextStart("offset service", options.offset.replicas)) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<OffsetNode> node, OffsetNode::Open(options, machine));
  node->Start();
  const absl::Status applied = WaitUntilApplied("offset service", [&](auto answer) {
    node->core().GetStatus([answer = std::move(answer)](offset::OffsetStatus status) mutable { answer(StatsIfAlone(status.replicas, std::move(status.log))); });
  });
  node->Stop();
  return applied;
}

absl::Status RebuildBroker(const ProcessOptions& options, Machine& machine) {
  FULMAR_RETURN_IF_ERROR(index::RocksKv::Remove(BrokerIndexOptions(options).dir));
  if (LeftToTheNextStart("broker", options.broker.replicas)) return absl::OkStatus();
  common::ThreadExecutor control("control");
  AbsentStores absent(control);
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<BrokerNode> node, BrokerNode::Open(options, machine, absent, absent));
  node->Start();
  const absl::Status applied = WaitUntilApplied("broker", [&](auto answer) {
    node->shard().Status([answer = std::move(answer)](absl::StatusOr<broker::ShardStatus> status) mutable {
      if (!status.ok()) return answer(status.status());
      if (absl::IsDataLoss(status->health)) return answer(status->health);
      answer(StatsIfAlone(status->replicas, std::move(status->log)));
    });
  });
  node->Stop();
  absent.RefuseClaims();
  control.Stop();
  return applied;
}

}  // namespace

absl::Status RebuildIndexes(const ProcessOptions& options, std::string_view only_log) {
  Machine machine;
  const DataDirs dirs(options.server.data);
  FULMAR_ASSIGN_OR_RETURN(const bool offset_exists, machine.files.Exists(dirs.offset_log));
  FULMAR_ASSIGN_OR_RETURN(const bool broker_exists, machine.files.Exists(dirs.broker_log));
  const bool has_offset = offset_exists && only_log != "broker", has_broker = broker_exists && only_log != "offset";
  if (!has_offset && !has_broker) {
    return absl::NotFoundError(absl::StrCat("no log below ", options.server.data, only_log.empty() ? "" : "/", only_log, "; name the data folder with --data"));
  }
  const absl::Status offset_fits = has_offset ? CheckMayRebuild(options, OffsetCoreOptionsOf(options).log, options.offset.replicas, machine.files) : absl::OkStatus();
  const absl::Status broker_fits = has_broker ? CheckMayRebuild(options, ShardOptionsOf(options).log, options.broker.replicas, machine.files) : absl::OkStatus();
  if (!offset_fits.ok()) return has_broker && broker_fits.ok() ? OfferOnly("broker", Annotate(offset_fits, "offset service")) : offset_fits;
  if (!broker_fits.ok()) return has_offset ? OfferOnly("offset", Annotate(broker_fits, "broker")) : broker_fits;
  if (has_offset) FULMAR_RETURN_IF_ERROR(Annotate(RebuildOffset(options, machine), "offset service"));
  if (has_broker) FULMAR_RETURN_IF_ERROR(Annotate(RebuildBroker(options, machine), "broker"));
  std::cerr << "done\n";
  return absl::OkStatus();
}

}  // namespace fulmar
