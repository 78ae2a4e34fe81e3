#ifndef FULMAR_FULMAR_SYMPTOM_WATCH_H_
#define FULMAR_FULMAR_SYMPTOM_WATCH_H_

#include <map>
#include <memory>
#include <set>
#include <string>

#include "services/common/grpc/rpc_client.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/log/api/replica_control.h"

namespace fulmar {

// Tells a replica's log what only its process can notice: a wrong clock, and servers with which it cannot exchange
// large messages. Heartbeats and cards are small, so they pass a network that drops packets of full size.
//
// Borrows: everything given, until Stop() has returned. Threads: Start() and Stop() on one; the rest on `control`.
class SymptomWatch : public std::enable_shared_from_this<SymptomWatch> {
 public:
  SymptomWatch(Process& process, const ClusterMembers& members, log::ReplicaControl& own)
      : process_(process), members_(members), own_(own) {}
  void Start();
  void Stop();

 private:
  // The echoes to one server. They have their own connection, because a lost packet stalls all calls on it.
  struct Path {
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<common::RpcClient> client;
    bool awaits_echo = false;
    bool is_broken = false;
  };

  void Look();
  void SendEcho(const std::string& address);
  void OnEcho(const std::string& address, grpc::StatusCode code);
  bool AreMostBroken(const std::set<std::string>& addresses) const;
  void FollowVerdict();

  Process& process_;
  const ClusterMembers& members_;
  log::ReplicaControl& own_;
  std::set<std::string> replicas_, gateways_;  // the addresses of the others
  std::map<std::string, Path> paths_;
  bool stopped_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SYMPTOM_WATCH_H_
