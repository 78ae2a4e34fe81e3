#include "services/fulmar/roles/lost_redrives.h"

#include <utility>
#include <vector>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/broker/api/inspector.h"
#include "services/common/monitoring/log.h"
#include "services/log/backup/log_copy.h"

namespace fulmar {
namespace {

constexpr char kAdminOfOthers[] = "fulmar.admin.v1.AdminService";
constexpr absl::Duration kTimeForReset = absl::Seconds(5), kBetweenResets = absl::Milliseconds(500);

// Empty: there is none.
std::string LeaderIn(const admin::v1::ListReplicasResponse& response) {
  for (const admin::v1::ShardReplicas& shard : response.shards()) {
    for (const admin::v1::Replica& replica : shard.replicas()) {
      if (replica.role() == admin::v1::REPLICA_ROLE_LEADER) return replica.endpoint();
    }
  }
  return "";
}

}  // namespace

LostRedrives::LostRedrives(Process& process, index::DefinitionStore& definitions)
    : process_(process),
      definitions_(definitions),
      note_(log::RestoredNotePath(DataDirs(process.options().server.data).broker_log)) {}

void LostRedrives::Start(const common::ReplicaChannels& registries) {
  if (!process_.machine().files.Exists(note_).value_or(false)) return;
  registries_ = std::make_shared<common::ReplicasClient>(process_.server().clients(), registries, kAdminOfOthers,
                                                         process_.control());
  FindShards();
}

void LostRedrives::Later(std::string_view why, void (LostRedrives::*step)()) {
  FULMAR_LOG_EVERY(absl::Seconds(30), kWarn, "dead_letter_marks_not_reset",
                   {{"error", why}, {"effect", "dlq retry and dlq redrive may pass over what the restore has lost"}});
  process_.control().After(kBetweenResets, [this, step] { (this->*step)(); });
}

void LostRedrives::FindShards() {
  definitions_.ListTopics([this](const absl::StatusOr<std::vector<index::TopicDefinition>>& topics) {
    if (!topics.ok()) return Later(topics.status().message(), &LostRedrives::FindShards);
    std::set<std::string> shards;
    for (const index::TopicDefinition& topic : *topics) {
      if (!topic.name.starts_with(index::kDeadLetterPrefix)) continue;
      for (std::string& shard : index::HoldersOf(topic)) shards.insert(std::move(shard));
    }
    shards.erase(process_.options().broker.shard);  // it takes its own marks back as far as needed
    FindGroups(std::move(shards));
  });
}

void LostRedrives::FindGroups(std::set<std::string> shards) {
  definitions_.ListGroups(
      [this, shards = std::move(shards)](const absl::StatusOr<std::vector<index::GroupDefinition>>& groups) {
        if (!groups.ok()) return Later(groups.status().message(), &LostRedrives::FindShards);
        std::set<std::string> names = {"FULMAR_REDRIVE"};  // a restored offset service may not have it back yet
        for (const index::GroupDefinition& group : *groups) {
          if (broker::IsRedriveGroup(group.name)) names.insert(group.name);
        }
        for (const std::string& shard : shards) {
          for (const std::string& name : names) left_.push_back({shard, name});
        }
        process_.control().Post([this] { ResetNext(); });
      });
}

void LostRedrives::ResetNext() {
  if (left_.empty()) return process_.machine().files.Remove(note_).IgnoreError();
  admin::v1::ListReplicasRequest request;
  request.set_shard(left_.front().shard);
  registries_->Unary<admin::v1::ListReplicasResponse>(
      "ListReplicas", request, kTimeForReset, common::ReplicasClient::Patience::kNone,
      [this](const grpc::Status&, const grpc::ClientContext&, admin::v1::ListReplicasResponse& response) {
        process_.control().Post([this, leader = LeaderIn(response)] { ResetAt(leader); });
      });
}

void LostRedrives::ResetAt(const std::string& leader) {
  if (leader.empty()) return OnReset({grpc::StatusCode::UNAVAILABLE, "no registry knows its leader"});
  admin::v1::ResetGroupOffsetRequest request;
  request.set_group(left_.front().group);
  request.set_earliest(true);
  leader_ = std::make_unique<common::RpcClient>(process_.server().clients(), process_.ChannelTo(Role::kBroker, leader),
                                                kAdminOfOthers);
  leader_->Unary<admin::v1::ResetGroupOffsetResponse>(
      "ResetGroupOffset", request, kTimeForReset,
      [this](const grpc::Status& status, const grpc::ClientContext&, admin::v1::ResetGroupOffsetResponse&) {
        process_.control().Post([this, status] { OnReset(status); });
      });
}

void LostRedrives::OnReset(const grpc::Status& status) {
  const Marks marks = left_.front();
  left_.pop_front();
  if (status.ok()) FULMAR_LOG(kWarn, "dead_letter_marks_reset", {{"shard", marks.shard}, {"group", marks.group}});
  if (status.ok() || status.error_code() == grpc::StatusCode::NOT_FOUND) return ResetNext();
  left_.push_back(marks);
  Later("shard '" + marks.shard + "': " + status.error_message(), &LostRedrives::ResetNext);
}

}  // namespace fulmar
