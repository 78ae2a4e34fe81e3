#ifndef FULMAR_ADMIN_ADMIN_LOCAL_HANDLER_H_
#define FULMAR_ADMIN_ADMIN_LOCAL_HANDLER_H_

#include <functional>
#include <string>
#include <vector>

#include "services/admin/admin_handler.h"
#include "services/admin/replica_admin_convert.h"
#include "services/broker/api/drop_counts.h"
#include "services/broker/api/shard.h"
#include "services/common/threads/executor.h"

namespace fulmar::admin {

// The admin view of a process that holds one shard itself. Borrows the shard.
class LocalAdminView : public AdminView {
 public:
  struct Self {
    std::string endpoint;  // advertised
    std::string version;
  };
  // `other_services`: the further services of the same process, for the cluster status.
  LocalAdminView(std::string shard_name, broker::Shard& shard, Self self,
                 std::function<std::vector<admin::v1::ServiceStatus>()> other_services)
      : shard_name_(std::move(shard_name)), shard_(shard), self_(std::move(self)), other_services_(std::move(other_services)), replicas_(shard_name_, shard_, self_.endpoint) {}

  // Without it, nothing is said of dropped messages. Borrows it.
  void ShowDropped(const broker::DropCounts& dropped) { dropped_ = &dropped; }

  // Where the description of a large group is converted, which would hold up the shard. Borrows it.
  void ConvertOn(common::Executor& background) { background_ = &background; }

  // Closes the connections of a client, and answers whether it had any. Before the first call.
  using Disconnect = std::function<void(const std::string& client_id, index::Done<bool> done)>;
  void DisconnectBy(Disconnect disconnect) { disconnect_ = std::move(disconnect); }
  // Turns the id that a classic producer got for the place of a message into the message's own id; NotFound for any other text. Before the first call.
  using ResolveId = std::function<void(const std::string& topic, const std::string& id, index::Done<std::string> done)>;
  void ResolveOffsetIdsBy(ResolveId resolve) { resolve_id_ = std::move(resolve); }

  // FindMessages() for a command that was made from `request`, and may ask for more.
  void Search(admin::v1::FindMessagesRequest request, broker::FindCommand command, index::Done<admin::v1::FindMessagesResponse> done);

  bool has_shard() const override { return true; }
  void DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) override;
  void DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) override;
  void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) override;
  void SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) override;
  void DisconnectClient(std::string client_id, index::DoneStatus done) override;
  void ResumeRetention(index::DoneStatus done) override { shard_.ResumeRetention(std::move(done)); }
  void ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) override;
  void ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) override;
  void RetryDeadLetters(Retrying how, admin::v1::RetryDeadLettersRequest request, index::Done<admin::v1::RetryDeadLettersResponse> done) override;
  void DismissDeadLetters(admin::v1::DismissDeadLettersRequest request, index::Done<admin::v1::DismissDeadLettersResponse> done) override;
  void ForwardRetry(admin::v1::ForwardRetryRequest request, index::Done<admin::v1::ForwardRetryResponse> done) override;
  void FindMessages(admin::v1::FindMessagesRequest request, std::stop_token caller_gone, index::Done<admin::v1::FindMessagesResponse> done) override;
  void TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) override;
  void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) override;
  void ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) override { replicas_.List(request, std::move(done)); }
  void ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) override { replicas_.Change(request, std::move(done)); }
  void TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) override { replicas_.Transfer(request, std::move(done)); }

 private:
  void FindByEitherId(broker::FindCommand command, index::Done<broker::FindOutcome> done);

  const std::string shard_name_;
  broker::Shard& shard_;
  const Self self_;
  const std::function<std::vector<admin::v1::ServiceStatus>()> other_services_;
  ReplicaAdmin replicas_;
  const broker::DropCounts* dropped_ = nullptr;
  common::Executor* background_ = nullptr;
  Disconnect disconnect_;
  ResolveId resolve_id_;
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_ADMIN_LOCAL_HANDLER_H_
