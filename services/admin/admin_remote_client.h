#ifndef FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_
#define FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/admin/admin_handler.h"
#include "services/admin/shard_leaders.h"
#include "services/registry/route_table.h"

namespace fulmar::admin {

// Adds the description by one shard to those by others.
void AddDescription(const admin::v1::DescribeTopicResponse& one, admin::v1::DescribeTopicResponse& merged);
void AddDescription(const admin::v1::DescribeGroupResponse& one, admin::v1::DescribeGroupResponse& merged);

// The admin view of a registry: asks the leader of every shard and merges. A shard that does not answer fails a description:
// half a lag is a lie. Borrows table and the data plane behind `clients`. Threads: any.
class RemoteAdminView : public AdminView {
 public:
  RemoteAdminView(common::RpcClients& clients, registry::RouteTable& table, ShardLeaders::MakeChannel make_channel,
                  std::function<std::vector<admin::v1::ServiceStatus>()> own_services, absl::Duration timeout = absl::Seconds(3));
  ~RemoteAdminView() override;  // not on the data plane's thread

  void DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) override;
  void DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) override;
  void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) override;
  void SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) override;
  void DisconnectClient(std::string client_id, index::DoneStatus done) override;
  void ResumeRetention(index::DoneStatus done) override;
  void ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) override;
  void ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) override;
  void RetryDeadLetters(Retrying how, admin::v1::RetryDeadLettersRequest request, index::Done<admin::v1::RetryDeadLettersResponse> done) override;
  void DismissDeadLetters(admin::v1::DismissDeadLettersRequest request, index::Done<admin::v1::DismissDeadLettersResponse> done) override;
  void FindMessages(admin::v1::FindMessagesRequest request, std::stop_token caller_gone, index::Done<admin::v1::FindMessagesResponse> done) override;
  void TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) override;
  void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) override;
  void ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) override;
  void ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) override;
  void TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) override;

 private:
  class RetryBatch;  // dead_letter_client.cc
  // The shards that hold the topic; all that are there when it is not known. Unavailable: one of them is away.
  absl::StatusOr<std::set<std::string>> ServingShardsOf(const std::string& topic) const;
  // Asks these shards, and answers with `merge(answers)`.
  template <class Response, class Request, class Merge, class Done>
  void AskShardsOf(const std::string& topic, const char* method, const Request& request, absl::Duration timeout, Merge merge, Done done,
                   const std::stop_token& caller_gone = {});
  template <class Response, class Request>
  void AskLeaderOf(const std::string& shard, const Request& request, const char* method, index::DoneStatus done);

  registry::RouteTable& table_;
  const std::function<std::vector<admin::v1::ServiceStatus>()> own_services_;
  const absl::Duration timeout_;
  ShardLeaders leaders_;
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_
