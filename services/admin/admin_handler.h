#ifndef FULMAR_ADMIN_ADMIN_HANDLER_H_
#define FULMAR_ADMIN_ADMIN_HANDLER_H_

#include <stop_token>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/admin/team_guard.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/index/ports.h"

namespace fulmar::admin {

// What an endpoint knows beyond definitions; each process gives what it has. Callbacks once, on any thread.
class AdminView {
 public:
  virtual ~AdminView() = default;
  // Whether it looks at a shard of this process, and asks nobody else.
  virtual bool has_shard() const { return false; }
  // Merged over every shard that holds the object. NotFound, Unavailable.
  virtual void DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) = 0;
  virtual void DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) = 0;
  virtual void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) = 0;
  virtual void ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) = 0;
  virtual void ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) = 0;
  virtual void SettleDeliveries(admin::v1::SettleDeliveriesRequest /*request*/, index::Done<admin::v1::SettleDeliveriesResponse> done) {
    std::move(done)(absl::UnimplementedError("this server delivers no messages: ask a registry or a broker"));
  }
  virtual void DisconnectClient(std::string /*client_id*/, index::DoneStatus done) {
    std::move(done)(absl::UnimplementedError("this server has no clients: ask a registry or a broker"));
  }
  virtual void ResumeRetention(index::DoneStatus done) {
    std::move(done)(absl::UnimplementedError("this server keeps no messages: ask a registry or a broker"));
  }
  struct Retrying {
    bool is_preview = false, is_redrive = false;
  };
  virtual void RetryDeadLetters(Retrying /*how*/, admin::v1::RetryDeadLettersRequest /*request*/, index::Done<admin::v1::RetryDeadLettersResponse> done) {
    std::move(done)(absl::UnimplementedError("this server has no dead letters: ask a registry or a broker"));
  }
  virtual void DismissDeadLetters(admin::v1::DismissDeadLettersRequest /*request*/, index::Done<admin::v1::DismissDeadLettersResponse> done) {
    std::move(done)(absl::UnimplementedError("this server has no dead letters: ask a registry or a broker"));
  }
  virtual void ForwardRetry(admin::v1::ForwardRetryRequest /*request*/, index::Done<admin::v1::ForwardRetryResponse> done) {
    std::move(done)(absl::UnimplementedError("this server has no shard: ask a broker"));
  }
  virtual void FindMessages(admin::v1::FindMessagesRequest request, std::stop_token caller_gone, index::Done<admin::v1::FindMessagesResponse> done) = 0;
  virtual void TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) = 0;
  // What this process knows without asking others: its shard, its services.
  virtual void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) = 0;
  virtual void ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) = 0;
  virtual void ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) = 0;
  virtual void TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) = 0;
};

// fulmar.admin.v1, at every server. Borrows both; they outlive it.
class AdminHandler final : public common::RpcService {
 public:
  using Guard = TeamGuard;
  // `set_log_level` takes a level's name and returns the previous one; InvalidArgument names the levels there are.
  using SetLogLevelFn = absl::AnyInvocable<absl::StatusOr<std::string>(std::string_view)>;
  // Has the process end in good order; `done` just before it does. FailedPrecondition: `node` is another one.
  using DrainFn = absl::AnyInvocable<void(std::string node, index::DoneStatus done)>;
  // How the whole cluster is, or (`only_itself`) this process.
  using StatusFn = absl::AnyInvocable<void(bool only_itself, index::Done<admin::v1::GetClusterStatusResponse> done)>;
  AdminHandler(index::DefinitionStore& definitions, AdminView& view, const common::Clock& clock, common::Executor& timers, SetLogLevelFn set_log_level, DrainFn drain, StatusFn status);
  // A call about the replicas of one log. Its router passes it on and finishes `reply`, or calls `answer_here`, on any thread.
  struct ReplicaCall {
    common::UnaryCall* reply;
    std::string method, log;
    const google::protobuf::Message* request;
    google::protobuf::Message* response;
    std::function<void()> answer_here;
  };
  // Before the server serves.
  void RouteReplicaCallsBy(std::function<void(ReplicaCall)> route) { route_ = std::move(route); }

  void CreateTopic(common::UnaryCall* reply, const admin::v1::CreateTopicRequest* request, admin::v1::CreateTopicResponse* response);
  void UpdateTopic(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest* request, admin::v1::UpdateTopicResponse* response);
  void DeleteTopic(common::UnaryCall* reply, const admin::v1::DeleteTopicRequest* request, admin::v1::DeleteTopicResponse* response);
  void ListTopics(common::UnaryCall* reply, const admin::v1::ListTopicsRequest* request, admin::v1::ListTopicsResponse* response);
  void DescribeTopic(common::UnaryCall* reply, const admin::v1::DescribeTopicRequest* request, admin::v1::DescribeTopicResponse* response);
  void CreateGroup(common::UnaryCall* reply, const admin::v1::CreateGroupRequest* request, admin::v1::CreateGroupResponse* response);
  void UpdateGroup(common::UnaryCall* reply, const admin::v1::UpdateGroupRequest* request, admin::v1::UpdateGroupResponse* response);
  void DeleteGroup(common::UnaryCall* reply, const admin::v1::DeleteGroupRequest* request, admin::v1::DeleteGroupResponse* response);
  void ListGroups(common::UnaryCall* reply, const admin::v1::ListGroupsRequest* request, admin::v1::ListGroupsResponse* response);
  void DescribeGroup(common::UnaryCall* reply, const admin::v1::DescribeGroupRequest* request, admin::v1::DescribeGroupResponse* response);
  void ResetGroupOffset(common::UnaryCall* reply, const admin::v1::ResetGroupOffsetRequest* request, admin::v1::ResetGroupOffsetResponse* response);
  void SettleDeliveries(common::UnaryCall* reply, const admin::v1::SettleDeliveriesRequest* request, admin::v1::SettleDeliveriesResponse* response);
  void DisconnectClient(common::UnaryCall* reply, const admin::v1::DisconnectClientRequest* request, admin::v1::DisconnectClientResponse* response);
  void ResumeRetention(common::UnaryCall* reply, const admin::v1::ResumeRetentionRequest* request, admin::v1::ResumeRetentionResponse* response);
  void ListTransactions(common::UnaryCall* reply, const admin::v1::ListTransactionsRequest* request, admin::v1::ListTransactionsResponse* response);
  void ResolveTransaction(common::UnaryCall* reply, const admin::v1::ResolveTransactionRequest* request, admin::v1::ResolveTransactionResponse* response);
  void RetryDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  void PreviewRetryDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  void RedriveDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  void PreviewRedriveDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  void DismissDeadLetters(common::UnaryCall* reply, const admin::v1::DismissDeadLettersRequest* request, admin::v1::DismissDeadLettersResponse* response);
  void ForwardRetry(common::UnaryCall* reply, const admin::v1::ForwardRetryRequest* request, admin::v1::ForwardRetryResponse* response);
  void FindMessages(common::UnaryCall* reply, const admin::v1::FindMessagesRequest* request, admin::v1::FindMessagesResponse* response);
  void TraceMessage(common::UnaryCall* reply, const admin::v1::TraceMessageRequest* request, admin::v1::TraceMessageResponse* response);
  void GetClusterStatus(common::UnaryCall* reply, const admin::v1::GetClusterStatusRequest* request, admin::v1::GetClusterStatusResponse* response);
  void FinalizeCluster(common::UnaryCall* reply, const admin::v1::FinalizeClusterRequest* request, admin::v1::FinalizeClusterResponse* response);
  // These three are in subscription_handler.cc.
  void CreateSubscription(common::UnaryCall* reply, const admin::v1::CreateSubscriptionRequest* request, admin::v1::CreateSubscriptionResponse* response);
  void SetSubscriptionFilters(common::UnaryCall* reply, const admin::v1::SetSubscriptionFiltersRequest* request, admin::v1::SetSubscriptionFiltersResponse* response);
  void DeleteSubscription(common::UnaryCall* reply, const admin::v1::DeleteSubscriptionRequest* request, admin::v1::DeleteSubscriptionResponse* response);
  void ListSubscriptions(common::UnaryCall* reply, const admin::v1::ListSubscriptionsRequest* request, admin::v1::ListSubscriptionsResponse* response);

  void ListReplicas(common::UnaryCall* reply, const admin::v1::ListReplicasRequest* request, admin::v1::ListReplicasResponse* response);
  void ChangeReplicas(common::UnaryCall* reply, const admin::v1::ChangeReplicasRequest* request, admin::v1::ChangeReplicasResponse* response);
  void TransferLeader(common::UnaryCall* reply, const admin::v1::TransferLeaderRequest* request, admin::v1::TransferLeaderResponse* response);
  void ListDeleted(common::UnaryCall* reply, const admin::v1::ListDeletedRequest* request, admin::v1::ListDeletedResponse* response);
  void Undelete(common::UnaryCall* reply, const admin::v1::UndeleteRequest* request, admin::v1::UndeleteResponse* response);
  void Purge(common::UnaryCall* reply, const admin::v1::PurgeRequest* request, admin::v1::PurgeResponse* response);
  void AcceptLoss(common::UnaryCall* reply, const admin::v1::AcceptLossRequest* request, admin::v1::AcceptLossResponse* response);
  void DrainShard(common::UnaryCall* reply, const admin::v1::DrainShardRequest* request, admin::v1::DrainShardResponse* response);
  void DrainNode(common::UnaryCall* reply, const admin::v1::DrainNodeRequest* request, admin::v1::DrainNodeResponse* response);
  void SetLogLevel(common::UnaryCall* reply, const admin::v1::SetLogLevelRequest* request, admin::v1::SetLogLevelResponse* response);

 private:
  void Redrive(AdminView::Retrying how, common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  // Learns from a preview where the letters go, and sends only those for which the caller has the right.
  void RedriveAsAllowed(AdminView::Retrying how, common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  // For a caller who may not send to every topic. The preview shows which ones the batch needs.
  void RedriveAfterPreview(AdminView::Retrying how, common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  void Retry(AdminView::Retrying how, common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request, admin::v1::RetryDeadLettersResponse* response);
  // Refuses a change that would let new messages overtake a backlog, unless it is forced.
  void ChangeInOrder(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest& request, const index::TopicDefinition& now,
                     index::TopicDefinition wanted, admin::v1::UpdateTopicResponse* response);
  void ChangeTopic(common::UnaryCall* reply, index::TopicDefinition wanted, admin::v1::UpdateTopicResponse* response);
  // `wanted` changes what is tied to the messages of a topic: its type, or the queues in which its message groups are at home.
  void Redefine(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest& request, const index::TopicDefinition& now, const index::TopicDefinition& wanted,
                admin::v1::UpdateTopicResponse* response);

  index::DefinitionStore& definitions_;
  AdminView& view_;
  const common::Clock& clock_;
  common::Executor& timers_;
  SetLogLevelFn set_log_level_;
  DrainFn drain_;
  StatusFn status_;
  std::function<void(ReplicaCall)> route_ = [](const ReplicaCall& call) { call.answer_here(); };
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_ADMIN_HANDLER_H_
