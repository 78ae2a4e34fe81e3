#ifndef FULMAR_FULMAR_CLUSTER_MEMBERS_H_
#define FULMAR_FULMAR_CLUSTER_MEMBERS_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/replica_channels.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/grpc/rpc_service.h"
#include "services/fulmar/process/process.h"
#include "services/log/api/replica_control.h"
#include "services/members/directory.h"

namespace fulmar {

class ClusterMembers;

// Answers the calls of members.proto for all services of a process. Outlives its shutdown.
class MemberServices {
 public:
  explicit MemberServices(common::GrpcServer& server);
  // Before process.Serve().
  void Add(ClusterMembers& members) { all_.push_back(&members); }

 private:
  using All = std::vector<ClusterMembers*>;
  class ExchangeService final : public common::RpcService {
   public:
    explicit ExchangeService(const All& all);

   private:
    void Exchange(common::UnaryCall* call, const members::v1::Card* caller, members::v1::Card* own);
    void Echo(common::UnaryCall* call, const members::v1::Padding* request, members::v1::Padding* response);
    const All& all_;
  };
  class ForgetService final : public common::RpcService {
   public:
    explicit ForgetService(const All& all);

   private:
    void ForgetRegistry(common::UnaryCall* call, const members::v1::ForgetRegistryRequest* request,
                        members::v1::ForgetRegistryResponse* response);
    const All& all_;
  };

  All all_;
  ExchangeService exchange_{all_};
  ForgetService forget_{all_};
};

// Keeps the members::Directory of one service: exchanges cards with the others once a second, stores what it has
// learnt beside the log, and lets the connections of the service follow.
//
// Borrows: everything given. Outlives the shutdown of the process.
// Threads: the constructor, Start() and Stop() on that of the process's start; the rest as it says.
class ClusterMembers {
 public:
  // After process.Bind() and before process.Serve(). A registry has no `link`.
  ClusterMembers(Process& process, MemberServices& cards, ReplicaLink* link);

  // To the replicas of the offset service, to the registries, and to the other replicas of the own log.
  const common::ReplicaChannels& offset() const { return offset_; }
  const common::ReplicaChannels& registries() const { return registries_; }
  const common::ReplicaChannels& other_replicas() const { return other_replicas_; }

  // `own`: the log of this process, if it has one. `on_registries` gets their addresses on the control thread, at once
  // and after each round.
  using OnRegistries = std::function<void(const std::set<std::string>&)>;
  void Start(log::ReplicaControl* own, OnRegistries on_registries = nullptr);
  // The offset service calls this before Start(). `name` gets Directory::ClusterToLog() on the control thread.
  void NameClusterBy(std::function<void(uint64_t)> name) { name_cluster_ = std::move(name); }
  // Before the log stops.
  void Stop();

  // As those of the Directory; Hear() returns its card. Any thread.
  members::v1::Card Hear(const members::v1::Card& caller, const std::string& from);
  void ForgetRegistry(const std::string& address, std::function<void()> stored);
  void Meet(members::Addresses announced);
  // The processes that should be there, for the cluster's status. A row has a problem if this process cannot use that
  // one. Any thread.
  std::vector<admin::v1::ServiceStatus> Known() const;
  // Any thread.
  members::Directory directory() const;

  // The administration of another process. On the control thread, and only for use at once.
  common::RpcClient& AdminAt(Role service, const std::string& address) { return PeerAt(service, address).admin; }
  Role service() const { return link_ == nullptr ? Role::kRegistry : link_->service(); }

 private:
  struct Peer {
    Peer(Process& process, Role service, const std::string& address);
    const std::shared_ptr<grpc::Channel> channel;
    common::RpcClient cards, admin;
  };

  Peer& PeerAt(Role service, const std::string& address);
  Peer& AnyPeerAt(const std::string& address);
  members::v1::Card OwnCard() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether the replicas of this log decide the time of the process.
  bool SetsClock() const { return link_ != nullptr && (!process_.has_peers() || service() == Role::kBroker); }
  void HearClock(const members::v1::Card& card) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void HearClocks(const members::v1::Card& answer);
  void WatchClock();
  void AskOwnLog();
  void KnowOwnLog(const log::ReplicaGroup& group);
  void BeginRound();
  void EndRound();
  void Apply(const members::Directory& known);
  void Point(const common::ReplicaChannels& channels, Role service, const std::set<std::string>& addresses);
  void Store(const members::Directory& directory);

  Process& process_;
  ReplicaLink* const link_;
  const std::string path_;  // empty: nothing is stored
  const common::ReplicaChannels offset_ = {}, registries_ = {}, other_replicas_ = {};

  // Of the control thread.
  std::string stored_;  // by this run: a damaged log is set aside together with the file
  log::ReplicaControl* own_ = nullptr;
  OnRegistries on_registries_;
  std::function<void(uint64_t)> name_cluster_;
  std::map<std::string, std::map<Role, Peer>> peers_;  // by address
  members::Answers answers_;                           // of the round that is under way
  bool asks_own_log_ = false, stopped_ = false;

  mutable absl::Mutex mutex_;
  members::Directory directory_ ABSL_GUARDED_BY(mutex_);
  // The status shows these, so `node replace` ends only when each broker has stored that a registry is forgotten.
  std::set<std::string> applied_registries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CLUSTER_MEMBERS_H_
