#ifndef FULMAR_ADMIN_CLUSTER_SURVEY_H_
#define FULMAR_ADMIN_CLUSTER_SURVEY_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/admin/admin_handler.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"

namespace fulmar::admin {

// Asks every process of the cluster how it is, beginning with this one: each names the others that it knows.
//
//   registry ─► offset services, brokers ─► the other registries, replicas that are silent
//
// Borrows: the view, the clock, the executor and the data plane behind `clients`. Owns: its connections.
// Threads: any. The destructor not on the data plane's.
class ClusterSurvey {
 public:
  // To the service that has this role and endpoint. One process may have several.
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const admin::v1::ServiceStatus& service)>;
  struct Self {
    uint64_t process = 0;    // a random number that others have not
    bool keeps_log = false;  // so the view's ListReplicas() is about this process
    // Processes that this one is configured with, or has heard of; with PRESENCE_NEVER_SEEN those that it has not
    // reached.
    std::function<std::vector<admin::v1::ServiceStatus>()> known;
    common::Clock& clock;
    common::Executor& executor;
    bool is_registry = false;
    // Reads when the certificate expires that the process at an endpoint shows.
    std::function<void(const std::string& endpoint, index::Done<absl::Time> done)> read_expiry;
  };
  ClusterSurvey(common::RpcClients& clients, MakeChannel make_channel, AdminView& view, Self self)
      : clients_(clients), make_channel_(std::move(make_channel)), view_(view), self_(std::move(self)) {}

  // What this process alone knows.
  void AskSelf(index::Done<admin::v1::GetClusterStatusResponse> done);
  // Within a few seconds, whoever does not answer. While AwaitsBrokers(), it waits for those that are missing.
  void AskAll(index::Done<admin::v1::GetClusterStatusResponse> done);
  // A registry that has just started cannot tell a shard that is away from one that is about to announce itself.
  bool AwaitsBrokers() const;

 private:
  class Round;
  using Place = std::pair<std::string, std::string>;  // role and endpoint
  common::RpcClient& ClientOf(const admin::v1::ServiceStatus& service);

  common::RpcClients& clients_;
  const MakeChannel make_channel_;
  AdminView& view_;
  const Self self_;
  const absl::Duration started_ = self_.clock.Steady();
  std::atomic<bool> has_heard_all_ = false;
  absl::Mutex mutex_;
  absl::flat_hash_map<Place, std::unique_ptr<common::RpcClient>> by_place_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_CLUSTER_SURVEY_H_
