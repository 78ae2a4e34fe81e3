#ifndef FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_
#define FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/admin/admin_handler.h"
#include "services/registry/route_table.h"

namespace grpc {
class Channel;
}
namespace fulmar::common {
class RpcClient;
class RpcClients;
}  // namespace fulmar::common

namespace fulmar::admin {

// Adds the description by one shard to those by others.
void AddDescription(const admin::v1::DescribeTopicResponse& one, admin::v1::DescribeTopicResponse& merged);
void AddDescription(const admin::v1::DescribeGroupResponse& one, admin::v1::DescribeGroupResponse& merged);

// The admin view of a registry: asks the leader of every shard and merges. A shard that does not answer fails a description:
// half a lag is a lie. Borrows table and the data plane behind `clients`. Threads: any.
class RemoteAdminView : public AdminView {
 public:
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const std::string& endpoint)>;
  RemoteAdminView(common::RpcClients& clients, registry::RouteTable& table, MakeChannel make_channel,
                  std::function<std::vector<admin::v1::ServiceStatus>()> own_services, absl::Duration timeout = absl::Seconds(3));
  ~RemoteAdminView() override;  // not on the data plane's thread

  void DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) override;
  void DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) override;
  void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::DoneStatus done) override;
  void SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) override;
  void DisconnectClient(std::string client_id, index::DoneStatus done) override;
  void ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) override;
  void ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) override;
  void RetryDeadLetters(Retrying how, admin::v1::RetryDeadLettersRequest request, index::Done<admin::v1::RetryDeadLettersResponse> done) override;
  void DismissDeadLetters(admin::v1::DismissDeadLettersRequest request, index::Done<admin::v1::DismissDeadLettersResponse> done) override;
  void FindMessages(admin::v1::FindMessagesRequest request, index::Done<admin::v1::FindMessagesResponse> done) override;
  void TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) override;
  void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) override;
  void ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) override;
  void ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) override;
  void TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) override;

 private:
  class RetryBatch;  // dead_letter_client.cc
  common::RpcClient& ClientOf(const std::string& endpoint);
  // Of the shards that hold the topic; of all that are there when it is not known. Unavailable: one of them is away.
  absl::StatusOr<std::vector<registry::BrokerView>> LeadersOf(const std::string& topic) const;

  // The one call of `method` goes to the leader of `shard`.
  template <class Response, class Request>
  void AskLeaderOf(const std::string& shard, const Request& request, const char* method, index::DoneStatus done);

  // Calls `method` of every leader's admin service, `merge`s each answer (one at a time), then `finish`es with the first error or OK.
  template <class Request, class Response>
  void AskLeaders(std::vector<registry::BrokerView> leaders, const Request& request, const char* method,
                  std::function<void(const registry::BrokerView&, const absl::StatusOr<Response>&)> merge,
                  absl::AnyInvocable<void() &&> finish, absl::Duration timeout);
  // Asks the leaders of the request's topic, and makes one page of theirs.
  template <class Request, class Response>
  void AskForPage(Request request, const char* method, absl::Duration timeout, index::Done<Response> done);

  common::RpcClients& clients_;
  registry::RouteTable& table_;
  const MakeChannel make_channel_;
  const std::function<std::vector<admin::v1::ServiceStatus>()> own_services_;
  const absl::Duration timeout_;
  absl::Mutex mutex_;
  absl::flat_hash_map<std::string, std::unique_ptr<common::RpcClient>> by_endpoint_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_ADMIN_REMOTE_CLIENT_H_
