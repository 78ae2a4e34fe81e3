#ifndef FULMAR_FULMAR_ANNOUNCED_REGISTRIES_H_
#define FULMAR_FULMAR_ANNOUNCED_REGISTRIES_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/rpc_client.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/registry/announcer.h"

namespace fulmar {

// The connections over which a broker announces itself, one to each registry that it knows now. A broker that none of
// them answers is unhealthy, because no client finds it.
// Borrows: everything given. Outlives the shutdown of the process.
class AnnouncedRegistries {
 public:
  AnnouncedRegistries(Process& process, ClusterMembers& members) : process_(process), members_(members) {}

  // On the control thread, which is also the announcer's.
  void Follow(const std::set<std::string>& addresses, registry::Announcer& announcer);
  // Marks the registries among these rows that have never answered. Any thread.
  void MarkNeverSeen(std::vector<admin::v1::ServiceStatus>& known) const;

 private:
  struct Connection {
    std::unique_ptr<common::RpcClient> client;
    const registry::AnnounceSink* sink = nullptr;  // The announcer owns it.
  };
  std::unique_ptr<registry::AnnounceSink> SinkFor(const std::string& address, common::RpcClient& client);
  void ShowHealth(const std::set<std::string>& addresses);

  Process& process_;
  ClusterMembers& members_;
  mutable absl::Mutex mutex_;
  std::set<std::string> reached_ ABSL_GUARDED_BY(mutex_);
  absl::Duration answered_ ABSL_GUARDED_BY(mutex_) = absl::InfiniteDuration();  // steady time of the last answer
  std::map<std::string, Connection> connections_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ANNOUNCED_REGISTRIES_H_
