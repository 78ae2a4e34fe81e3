#ifndef FULMAR_INSIGHT_REMOTE_REPORTS_H_
#define FULMAR_INSIGHT_REMOTE_REPORTS_H_

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "services/common/grpc/rpc_client.h"
#include "services/insight/reports.h"
#include "services/registry/route_table.h"

namespace fulmar::insight {

// A registry's source: it asks the leaders of all shards that a question concerns, at the same time.
// Borrows: the clients and the table. Threads: any; the destructor not on "data-plane".
class RemoteReports final : public ReportSource {
 public:
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const std::string& endpoint)>;
  RemoteReports(common::RpcClients& clients, const registry::RouteTable& table, MakeChannel make_channel)
      : clients_(clients), table_(table), make_channel_(std::move(make_channel)) {}

  void Ask(const v1::ShardQuestion& question, index::Done<Reports> done) override;

 private:
  std::set<std::string> ShardsFor(const v1::ShardQuestion& question) const;
  common::RpcClient& ClientOf(const std::string& endpoint);

  common::RpcClients& clients_;
  const registry::RouteTable& table_;
  const MakeChannel make_channel_;
  absl::Mutex mutex_;
  absl::flat_hash_map<std::string, std::unique_ptr<common::RpcClient>> by_endpoint_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_REMOTE_REPORTS_H_
