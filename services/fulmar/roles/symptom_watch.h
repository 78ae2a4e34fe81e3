#ifndef FULMAR_FULMAR_SYMPTOM_WATCH_H_
#define FULMAR_FULMAR_SYMPTOM_WATCH_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "services/common/grpc/rpc_client.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/log/api/replica_control.h"

namespace fulmar {

// Tells the logs of a process what only the process can notice: a wrong clock, and servers with which it cannot
// exchange large messages. Heartbeats and cards are small, so they pass a network that drops packets of full size.
//
// Borrows: everything given, until Stop() has returned. Threads: the public methods on one; the rest on `control`.
class SymptomWatch : public std::enable_shared_from_this<SymptomWatch> {
 public:
  explicit SymptomWatch(Process& process) : process_(process) {}
  // Call this for each log before Start().
  void Add(const ClusterMembers& members, log::ReplicaControl& own) { logs_.push_back({members, own}); }
  void Start();
  void Stop();

 private:
  struct WatchedLog {
    const ClusterMembers& members;
    log::ReplicaControl& own;
  };
  // The echoes to one server. They have their own connection, because a lost packet stalls all calls on it.
  struct Path {
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<common::RpcClient> client;
    bool awaits_echo = false;
    bool is_broken = false;
  };

  void Look();
  void SendEcho(const std::string& address, Role service);
  void OnEcho(const std::string& address, grpc::StatusCode code);
  bool AreMostBroken(const std::set<std::string>& addresses) const;
  void FollowVerdict(log::ReplicaControl& shard);

  Process& process_;
  std::vector<WatchedLog> logs_;
  std::map<std::string, Path> paths_;
  bool stopped_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SYMPTOM_WATCH_H_
