#ifndef FULMAR_OFFSET_OFFSET_HANDLER_H_
#define FULMAR_OFFSET_OFFSET_HANDLER_H_

#include <memory>
#include <string>

#include "fulmar/offset/v1/offset.pb.h"
#include "services/common/grpc/open_calls.h"
#include "services/common/grpc/rpc_service.h"
#include "services/index/ports.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

// fulmar.offset.v1.OffsetService over the core: translates, calls, translates.
// Borrows: the core, which outlives the server that it is added to. Threads: the server's data-plane thread; answers from any.
class OffsetHandler final : public common::RpcService {
 public:
  // Ends the watches while the core does not lead: watchers go to another replica.
  explicit OffsetHandler(OffsetCore& core);
  // Ends the watches, which would keep a server from shutting down. Watchers come again when there is a server again.
  void Stop() { watches_->CancelAll(); }

  void Claim(common::ServerCall* call, const v1::ClaimRequest* request);
  void ReadGroupProgress(common::ServerCall* call, const v1::ReadGroupProgressRequest* request);
  void WriteProgress(common::UnaryCall* call, const v1::WriteProgressRequest* request, v1::WriteProgressResponse* response);
  void RenewClaim(common::UnaryCall* call, const v1::RenewClaimRequest* request, v1::RenewClaimResponse* response);
  void TakeBackDefinitions(common::UnaryCall* call, const v1::TakeBackDefinitionsRequest* request, v1::TakeBackDefinitionsResponse* response);
  void HasCaughtUp(common::UnaryCall* call, const v1::HasCaughtUpRequest* request, v1::HasCaughtUpResponse* response);

  void EnsureTopic(common::UnaryCall* call, const v1::EnsureTopicRequest* request, v1::EnsureTopicResponse* response);
  void UpdateTopic(common::UnaryCall* call, const v1::UpdateTopicRequest* request, v1::UpdateTopicResponse* response);
  void ReportHolder(common::UnaryCall* call, const v1::ReportHolderRequest* request, v1::ReportHolderResponse* response);
  void DrainShard(common::UnaryCall* call, const v1::DrainShardRequest* request, v1::DrainShardResponse* response);
  void DeleteTopic(common::UnaryCall* call, const v1::DeleteTopicRequest* request, v1::DeleteTopicResponse* response);
  void GetTopic(common::UnaryCall* call, const v1::GetTopicRequest* request, v1::GetTopicResponse* response);
  void ListTopics(common::ServerCall* call, const v1::ListTopicsRequest* request);

  void EnsureGroup(common::UnaryCall* call, const v1::EnsureGroupRequest* request, v1::EnsureGroupResponse* response);
  void UpdateGroup(common::UnaryCall* call, const v1::UpdateGroupRequest* request, v1::UpdateGroupResponse* response);
  void DeleteGroup(common::UnaryCall* call, const v1::DeleteGroupRequest* request, v1::DeleteGroupResponse* response);
  void GetGroup(common::UnaryCall* call, const v1::GetGroupRequest* request, v1::GetGroupResponse* response);
  void ListGroups(common::ServerCall* call, const v1::ListGroupsRequest* request);

  void ListDeleted(common::UnaryCall* call, const v1::ListDeletedRequest* request, v1::ListDeletedResponse* response);
  void Undelete(common::UnaryCall* call, const v1::UndeleteRequest* request, v1::UndeleteResponse* response);
  void Purge(common::UnaryCall* call, const v1::DeletedRef* request, v1::PurgeResponse* response);

  void AcceptLoss(common::UnaryCall* call, const v1::AcceptLossRequest* request, v1::AcceptLossResponse* response);
  void PutSubscription(common::UnaryCall* call, const v1::PutSubscriptionRequest* request, v1::PutSubscriptionResponse* response);
  void ListSubscriptions(common::UnaryCall* call, const v1::ListSubscriptionsRequest* request, v1::ListSubscriptionsResponse* response);
  void RaiseFormat(common::UnaryCall* call, const v1::RaiseFormatRequest* request, v1::RaiseFormatResponse* response);
  void WatchDefinitions(common::ServerCall* call, const v1::WatchDefinitionsRequest* request);

 private:
  // Adds a method that runs only after OffsetCore::CheckCaller(), if a shard calls it.
  template <auto kMethod>
  void AddChecked(const std::string& name);
  template <auto kMethod, class Call, class... Messages>
  void RunChecked(Call* call, Messages... messages);

  OffsetCore& core_;
  const std::shared_ptr<common::OpenCalls> watches_ = std::make_shared<common::OpenCalls>();
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_HANDLER_H_
