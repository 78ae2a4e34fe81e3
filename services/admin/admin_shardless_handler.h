#ifndef FULMAR_ADMIN_ADMIN_SHARDLESS_HANDLER_H_
#define FULMAR_ADMIN_ADMIN_SHARDLESS_HANDLER_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "services/admin/admin_handler.h"
#include "services/admin/replica_admin_convert.h"

namespace fulmar::admin {

// The admin view of an offset service: definitions and replicas are its own; who asks for what shards know is told where to go.
class ShardlessAdminView final : public AdminView {
 public:
  // `status`: as ClusterStatus().
  using Status = std::function<void(index::Done<admin::v1::GetClusterStatusResponse> done)>;
  ShardlessAdminView(ReplicaAdmin replicas, Status status) : replicas_(std::move(replicas)), status_(std::move(status)) {}

  void DescribeTopic(std::string, index::Done<admin::v1::DescribeTopicResponse> done) override { std::move(done)(Elsewhere()); }
  void DescribeGroup(std::string, index::Done<admin::v1::DescribeGroupResponse> done) override { std::move(done)(Elsewhere()); }
  void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest, index::Done<admin::v1::ResetGroupOffsetResponse> done) override { std::move(done)(Elsewhere()); }
  void FindMessages(admin::v1::FindMessagesRequest, std::stop_token, index::Done<admin::v1::FindMessagesResponse> done) override { std::move(done)(Elsewhere()); }
  void TraceMessage(admin::v1::TraceMessageRequest, index::Done<admin::v1::TraceMessageResponse> done) override { std::move(done)(Elsewhere()); }
  void ListTransactions(admin::v1::ListTransactionsRequest, index::Done<admin::v1::ListTransactionsResponse> done) override { std::move(done)(Elsewhere()); }
  void ResolveTransaction(admin::v1::ResolveTransactionRequest, index::DoneStatus done) override { std::move(done)(Elsewhere()); }
  void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) override { status_(std::move(done)); }
  void ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) override { replicas_.List(request, std::move(done)); }
  void ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) override { replicas_.Change(request, std::move(done)); }
  void TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) override { replicas_.Transfer(request, std::move(done)); }

 private:
  static absl::Status Elsewhere() { return absl::UnimplementedError("this is an offset service: ask a registry or a broker"); }
  ReplicaAdmin replicas_;
  const Status status_;
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_ADMIN_SHARDLESS_HANDLER_H_
