#include "services/replication/replica_joiner.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/threads/thread_executor.h"

namespace fulmar {
namespace {

// Lets the joiner's seconds pass in milliseconds.
class HastyExecutor final : public common::Executor {
 public:
  void Post(Task task) override { thread_.Post(std::move(task)); }
  TimerId After(absl::Duration delay, Task task) override { return thread_.After(delay / 1000, std::move(task)); }
  void Cancel(TimerId timer) override { thread_.Cancel(timer); }
  bool IsCurrent() const override { return thread_.IsCurrent(); }
  void Stop() { thread_.Stop(); }

 private:
  common::ThreadExecutor thread_{"control"};
};

// The leader, which is replica 1, and what replica 2 knows of itself. The leader has just filled that empty replica
// when its request to be removed arrives.
class FillingLeader final : public common::RpcService, public log::ReplicaControl {
 public:
  FillingLeader() : RpcService("fulmar.admin.v1.AdminService", For::kEverybody) {
    AddUnary("ChangeReplicas", &FillingLeader::Change);
    AddUnary("ListReplicas", &FillingLeader::List);
  }

  void Replicas(absl::AnyInvocable<void(absl::StatusOr<log::ReplicaGroup>) &&> done) override {
    log::ReplicaGroup group;
    group.own = 2;
    group.has_log = has_log_;
    group.following = has_log_ && is_member;
    group.leader = group.following ? 1 : 0;
    if (group.following) {
      group.replicas.emplace_back().id = 2;
      group.replicas.back().voter = is_voter_;
    }
    std::move(done)(group);
  }
  void ChangeMembers(std::vector<log::MemberChange>, absl::AnyInvocable<void(absl::Status) &&>) override {}
  void TransferLeader(uint64_t, absl::AnyInvocable<void(absl::Status) &&>) override {}
  void SetSymptom(log::Symptom, bool) override {}

  std::atomic<admin::v1::ReplicaChangeKind> fails_once = admin::v1::REPLICA_CHANGE_KIND_REMOVE;
  std::atomic<bool> is_member = true;
  absl::Notification votes_again;

 private:
  void Change(common::UnaryCall* call, const admin::v1::ChangeReplicasRequest* request,
              admin::v1::ChangeReplicasResponse* /*response*/) {
    const admin::v1::ReplicaChangeKind kind = request->changes(0).kind();
    has_log_ = true;
    if (kind == admin::v1::REPLICA_CHANGE_KIND_REMOVE) is_member = is_voter_ = false;
    if (kind == fails_once && !has_failed_.exchange(true))
      return call->Finish(grpc::Status(grpc::StatusCode::DEADLINE_EXCEEDED, "the answer is late"));
    if (kind == admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER) is_member = true;
    if (kind == admin::v1::REPLICA_CHANGE_KIND_ADD_VOTER && !is_voter_.exchange(true)) votes_again.Notify();
    call->Finish(grpc::Status::OK);
  }

  void List(common::UnaryCall* call, const admin::v1::ListReplicasRequest* /*request*/,
            admin::v1::ListReplicasResponse* response) {
    auto& shard = *response->add_shards();
    admin::v1::Replica& leader = *shard.add_replicas();
    leader.set_id(1);
    leader.set_role(admin::v1::REPLICA_ROLE_LEADER);
    if (is_member) shard.add_replicas()->set_id(2);
    call->Finish(grpc::Status::OK);
  }

  std::atomic<bool> has_log_ = false, is_voter_ = true, has_failed_ = false;
};

class ReplicaJoinerTest : public ::testing::TestWithParam<admin::v1::ReplicaChangeKind> {};

TEST_P(ReplicaJoinerTest, ComesBackAfterItsOwnRemovalAndEndsAfterThatOfAnOperator) {
  constexpr absl::Duration kLong = absl::Seconds(30);
  common::Metrics metrics;
  HastyExecutor control;
  FillingLeader leader;
  leader.fails_once = GetParam();
  common::GrpcServerOptions options;
  options.listen = "127.0.0.1:0";
  const std::unique_ptr<common::GrpcServer> server = *common::GrpcServer::Create(options, metrics);
  server->AddService(leader);
  ASSERT_TRUE(server->Start().ok());
  const common::ReplicaChannels channels = {
      grpc::CreateChannel(absl::StrCat("127.0.0.1:", server->port()), grpc::InsecureChannelCredentials())};
  const auto joiner = std::make_shared<ReplicaJoiner>(
      "shard-0", leader,
      std::make_shared<common::ReplicasClient>(server->clients(), channels, "fulmar.admin.v1.AdminService", control),
      control);
  absl::Notification ended;
  joiner->OnRemoved([&ended] { ended.Notify(); });

  joiner->Start(nullptr);

  EXPECT_TRUE(leader.votes_again.WaitForNotificationWithTimeout(kLong));
  EXPECT_FALSE(ended.HasBeenNotified());
  leader.is_member = false;
  EXPECT_TRUE(ended.WaitForNotificationWithTimeout(kLong));
  joiner->Stop();
  server->Shutdown(absl::Seconds(5));
  control.Stop();
}

INSTANTIATE_TEST_SUITE_P(WhenOneChangeFails, ReplicaJoinerTest,
                         ::testing::Values(admin::v1::REPLICA_CHANGE_KIND_REMOVE,
                                           admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER));

}  // namespace
}  // namespace fulmar
