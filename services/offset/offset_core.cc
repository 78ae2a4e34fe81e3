#include "services/offset/offset_core.h"

#include <utility>

#include "services/common/base/status.h"
#include "services/log/api/log_health.h"
#include "services/offset/offset_parts.h"

namespace fulmar::offset {

namespace {

constexpr size_t kStuckInStatus = 10;

// Calls `part.method(arguments..., done)` on the shard executor once this replica leads. Otherwise `done` gets the
// reason.
template <class Part, class Method, class Done, class... Arguments>
void WhenLeading(OffsetParts& parts, Part& part, Method method, Done done, Arguments... arguments) {
  parts.leadership.WhenLeading(
      [&part, method, done = std::move(done), ... arguments = std::move(arguments)](const absl::Status& leads) mutable {
        if (!leads.ok()) return std::move(done)(leads);
        (part.*method)(std::move(arguments)..., std::move(done));
      });
}

// Calls `run` with the parts on the shard executor, on a follower too.
template <class Run>
void OnShard(OffsetParts& parts, Run run) {
  parts.context.env.shard.Post([&parts, run = std::move(run)]() mutable { run(parts); });
}

OffsetStatus StatusOf(const OffsetParts& parts) {
  const StoredProgress::Counts& progress = parts.progress.counts();
  OffsetStatus status{.serving = parts.leadership.leads(),
                      .replicas = parts.context.log->Replicas(),
                      .log = parts.context.log->Stats(),
                      .index = parts.context.env.kv.GetStats(),
                      .sizes = parts.context.state.GetSizes(),
                      .ledger = parts.ledger.counts(),
                      .claims = parts.reports.claims(),
                      .writes = progress.writes,
                      .written_entries = progress.written_entries,
                      .fenced = progress.fenced + parts.reports.refused_claims(),
                      .dropped_entries = progress.dropped_entries,
                      .definition_changes = parts.rounds.changes(),
                      .compactions = parts.appender.compactions()};
  status.health =
      log::HealthWithLog(parts.leadership.health(), status.log, status.serving ? log::Serves::kYes : log::Serves::kNo);
  if (status.health.ok() && !status.index.healthy) status.health = absl::UnavailableError(status.index.problem);
  if (!status.serving) return status;
  status.shards_in_use = parts.drains.ShardsInUse();
  status.awaited_shards = parts.recovery.Awaited();
  status.losses = parts.recovery.record().losses;
  status.stuck_deletions = parts.names.Stuck(kStuckInStatus);
  return status;
}

}  // namespace

absl::StatusOr<std::unique_ptr<OffsetCore>> OffsetCore::Open(OffsetCoreOptions options, Env env) {
  auto parts = std::make_unique<OffsetParts>(std::move(options), env);
  FULMAR_RETURN_IF_ERROR(parts->Open());
  return std::unique_ptr<OffsetCore>(new OffsetCore(std::move(parts)));
}

OffsetCore::OffsetCore(std::unique_ptr<OffsetParts> parts) : parts_(std::move(parts)) {}
OffsetCore::~OffsetCore() = default;

uint32_t OffsetCore::format_version() const { return parts_->shown_format(); }

// --- Calls that every replica takes.

void OffsetCore::Start() {
  OnShard(*parts_, [](OffsetParts& parts) {
    parts.leadership.StartGrace();
    parts.context.log->Start();
    parts.ledger.StartCleaning();
  });
}

void OffsetCore::Stop(absl::AnyInvocable<void() &&> done) {
  OnShard(*parts_, [done = std::move(done)](OffsetParts& parts) mutable {
    parts.leadership.Stop();
    parts.context.log->Stop(std::move(done));
  });
}

void OffsetCore::GetStatus(absl::AnyInvocable<void(OffsetStatus) &&> done) {
  OnShard(*parts_, [done = std::move(done)](OffsetParts& parts) mutable { std::move(done)(StatusOf(parts)); });
}

void OffsetCore::Step(log::ReplicaMessage message) {
  OnShard(*parts_, [message = std::move(message)](OffsetParts& parts) mutable {
    parts.context.log->Step(std::move(message));
    parts.leadership.OnMessage();
  });
}

void OffsetCore::Replicas(index::Done<log::ReplicaGroup> done) {
  OnShard(*parts_,
          [done = std::move(done)](OffsetParts& parts) mutable { std::move(done)(parts.context.log->Replicas()); });
}

void OffsetCore::ChangeMembers(std::vector<log::MemberChange> changes, index::DoneStatus done) {
  OnShard(*parts_, [changes = std::move(changes), done = std::move(done)](OffsetParts& parts) mutable {
    parts.context.log->ChangeMembers(std::move(changes), std::move(done));
  });
}

void OffsetCore::TransferLeader(uint64_t id, index::DoneStatus done) {
  OnShard(*parts_, [id, done = std::move(done)](OffsetParts& parts) mutable {
    std::move(done)(parts.context.log->TransferLeader(id));
  });
}

void OffsetCore::SetSymptom(log::Symptom symptom, bool is_present) {
  OnShard(*parts_, [=](OffsetParts& parts) { parts.context.log->SetSymptom(symptom, is_present); });
}

void OffsetCore::NameCluster(uint64_t cluster) {
  OnShard(*parts_, [cluster](OffsetParts& parts) {
    if (parts.context.log->history().cluster == 0) parts.context.log->JoinCluster(cluster);
  });
}

void OffsetCore::WatchOnlyAtLeader(std::function<void()> end_watches) {
  OnShard(*parts_,
          [end_watches = std::move(end_watches)](OffsetParts& parts) { parts.watches.OnlyAtLeader(end_watches); });
}

std::unique_ptr<index::DefinitionStore::Watch> OffsetCore::WatchDefinitions(
    uint64_t since_version, absl::AnyInvocable<void(index::DefinitionEvent)> on_event) {
  return parts_->watches.Watch(since_version, std::move(on_event));
}

// --- Calls for the leader.

void OffsetCore::RaiseFormat(uint32_t version, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->format, &ClusterFormat::Raise, std::move(done), version);
}

void OffsetCore::CheckCaller(index::ShardLog shard, Term term, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->reports, &ShardReports::CheckCaller, std::move(done), std::move(shard), term);
}
void OffsetCore::Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) {
  WhenLeading(*parts_, parts_->reports, &ShardReports::Claim, std::move(done), std::move(shard), term);
}
void OffsetCore::Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) {
  WhenLeading(*parts_, parts_->reports, &ShardReports::Renew, std::move(done), std::move(shard), term, std::move(seen));
}
void OffsetCore::AcceptLoss(std::string log, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->reports, &ShardReports::AcceptLoss, std::move(done), std::move(log));
}

void OffsetCore::ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) {
  WhenLeading(*parts_, parts_->progress, &StoredProgress::ReadAll, std::move(done), std::move(shard), term);
}
void OffsetCore::ReadGroup(index::ShardLog shard, Term term, std::string group,
                           index::Done<std::vector<index::QueueProgress>> done) {
  WhenLeading(*parts_, parts_->progress, &StoredProgress::ReadGroup, std::move(done), std::move(shard), term,
              std::move(group));
}
void OffsetCore::Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries,
                       index::DoneStatus done) {
  WhenLeading(*parts_, parts_->progress, &StoredProgress::Write, std::move(done), std::move(shard), term,
              std::move(entries));
}

void OffsetCore::HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance,
                             index::Done<bool> done) {
  WhenLeading(*parts_, parts_->placement, &Placement::HasCaughtUp, std::move(done), std::move(shard), topic_id,
              std::move(group), std::move(instance));
}

void OffsetCore::EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::Ensure, std::move(done), std::move(topic), Creation::kAskedFor);
}
void OffsetCore::AutoCreateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::Ensure, std::move(done), std::move(topic), Creation::kAutomatic);
}
void OffsetCore::UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::Update, std::move(done), std::move(topic));
}
void OffsetCore::ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::ReportHolder, std::move(done), std::move(report));
}
void OffsetCore::DrainShard(std::string shard, bool drain, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->topics, &Topics::Drain, std::move(done), std::move(shard), drain);
}
void OffsetCore::GetTopic(std::string name, index::Done<index::TopicDefinition> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::Get, std::move(done), std::move(name));
}
void OffsetCore::ListTopics(index::Done<std::vector<index::TopicDefinition>> done) {
  WhenLeading(*parts_, parts_->topics, &Topics::List, std::move(done));
}

void OffsetCore::EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) {
  WhenLeading(*parts_, parts_->groups, &Groups::Ensure, std::move(done), std::move(group), Creation::kAskedFor);
}
void OffsetCore::AutoCreateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) {
  WhenLeading(*parts_, parts_->groups, &Groups::Ensure, std::move(done), std::move(group), Creation::kAutomatic);
}
void OffsetCore::UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) {
  WhenLeading(*parts_, parts_->groups, &Groups::Update, std::move(done), std::move(group));
}
void OffsetCore::GetGroup(std::string name, index::Done<index::GroupDefinition> done) {
  WhenLeading(*parts_, parts_->groups, &Groups::Get, std::move(done), std::move(name));
}
void OffsetCore::ListGroups(index::Done<std::vector<index::GroupDefinition>> done) {
  WhenLeading(*parts_, parts_->groups, &Groups::List, std::move(done));
}

void OffsetCore::DeleteTopic(std::string name, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->deletions, &Deletions::DeleteTopic, std::move(done), std::move(name));
}
void OffsetCore::DeleteGroup(std::string name, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->deletions, &Deletions::DeleteGroup, std::move(done), std::move(name));
}
void OffsetCore::ListDeleted(index::Done<std::vector<index::DeletedRow>> done) {
  WhenLeading(*parts_, parts_->deletions, &Deletions::List, std::move(done));
}
void OffsetCore::Undelete(index::Undeletion undeletion, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->deletions, &Deletions::Undelete, std::move(done), std::move(undeletion));
}
void OffsetCore::Purge(index::DeletedRef what, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->deletions, &Deletions::Purge, std::move(done), std::move(what));
}

void OffsetCore::Remind(index::Definitions known, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->reminders, &Reminders::Remind, std::move(done), std::move(known));
}

void OffsetCore::PutSubscription(index::SubscriptionDefinition wanted,
                                 index::Done<index::SubscriptionDefinition> done) {
  WhenLeading(*parts_, parts_->subscriptions, &Subscriptions::Put, std::move(done), std::move(wanted));
}
void OffsetCore::ListSubscriptions(index::SubscriptionPage page,
                                   index::Done<std::vector<index::SubscriptionDefinition>> done) {
  WhenLeading(*parts_, parts_->subscriptions, &Subscriptions::List, std::move(done), std::move(page));
}

void OffsetCore::LedgerBegin(offset::LedgerBegin begin, index::Done<LedgerBegun> done) {
  WhenLeading(*parts_, parts_->ledger, &Ledger::Begin, std::move(done), std::move(begin));
}
void OffsetCore::LedgerComplete(offset::LedgerComplete complete, index::Done<LedgerEntry> done) {
  WhenLeading(*parts_, parts_->ledger, &Ledger::Complete, std::move(done), std::move(complete));
}
void OffsetCore::LedgerAbandon(std::string group, std::string key, uint64_t token, index::DoneStatus done) {
  WhenLeading(*parts_, parts_->ledger, &Ledger::Abandon, std::move(done), std::move(group), std::move(key), token);
}
void OffsetCore::LedgerGet(std::string group, std::string key, index::Done<LedgerEntry> done) {
  WhenLeading(*parts_, parts_->ledger, &Ledger::Get, std::move(done), std::move(group), std::move(key));
}

}  // namespace fulmar::offset
