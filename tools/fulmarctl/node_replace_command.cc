#include <algorithm>
#include <functional>
#include <iostream>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "fulmar/members/v1/members.grpc.pb.h"
#include "services/admin/cluster_problems.h"
#include "services/admin/leader_views.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/replica_steps.h"

namespace fulmar::ctl {
namespace {

struct Machines {
  std::string old_node, new_node;
};

// One replica of the old machine, and its successor.
struct Succession {
  admin::v1::ServiceStatus old_replica, new_replica;
  bool votes = true;
};

// `node` is a host, or the address of one process.
bool IsOnNode(const admin::v1::ServiceStatus& process, const std::string& node) {
  const absl::StatusOr<common::HostPort> address = common::ParseHostPort(process.endpoint());
  return address.ok() && (process.endpoint() == node || address->host == node);
}

// Null: the process is no member of a log.
const admin::v1::Replica* MemberIn(const admin::v1::GetClusterStatusResponse& status,
                                   const admin::v1::ServiceStatus& process) {
  for (const admin::v1::ShardReplicas& log : status.replicas()) {
    for (const admin::v1::Replica& replica : log.replicas()) {
      if (log.shard() == process.log() && replica.id() == process.replica()) return &replica;
    }
  }
  return nullptr;
}

// Whether the replica has come in addition to the others: it waits to be added, or has made the number of voters even.
bool IsSpare(const admin::v1::GetClusterStatusResponse& status, const admin::v1::ServiceStatus& process) {
  if (process.role() == "registry") return false;
  const admin::v1::Replica* const member = MemberIn(status, process);
  if (member == nullptr || !HasVote(*member)) return true;
  const auto log = std::ranges::find(status.replicas(), process.log(), &admin::v1::ShardReplicas::shard);
  return std::ranges::count_if(log->replicas(), HasVote) % 2 == 0;
}

class NodeReplacement {
 public:
  NodeReplacement(Session& session, Machines machines) : session_(&session), machines_(std::move(machines)) {}

  absl::Status Run() {
    if (machines_.old_node == machines_.new_node) {
      return absl::InvalidArgumentError(
          "OLD and NEW are the same. A machine that keeps its address needs no command: start its servers with their "
          "old ids and empty folders");
    }
    // The others need some seconds to hear of a process that has just started.
    constexpr absl::Duration kTimeToAppear = absl::Seconds(15);
    const auto may_appear = [](const absl::Status& why) {
      return absl::IsNotFound(why) || absl::IsDeadlineExceeded(why);
    };
    FULMAR_RETURN_IF_ERROR(Repeat(kTimeToAppear, may_appear, [this] { return Plan(); }));
    if (!plan_.empty()) {
      SessionOptions options = session_->options();
      options.endpoint = plan_.front().new_replica.endpoint();
      other_session_ = &at_new_machine_.emplace(std::move(options));
    }
    // A survey during an election can lack a whole log, so the work is done only when another one finds nothing.
    const auto may_settle = [](const absl::Status& why) { return absl::IsNotFound(why) || MayPass(why); };
    while (!plan_.empty()) {
      FULMAR_RETURN_IF_ERROR(CarryOutPlan());
      FULMAR_RETURN_IF_ERROR(Annotate(Repeat(kTimeToAppear, may_settle, [this] { return Plan(); }),
                                      "some replicas were replaced, but as for the rest"));
    }
    return Repeat(kSilence, MayPass, [this] { return ForgetRegistries(); });
  }

  const std::vector<Succession>& replaced() const { return replaced_; }

 private:
  absl::Status CarryOutPlan() {
    // All are filled first, because a server ends with all its replicas when one of them is taken out.
    for (size_t step = 0; step < plan_.size(); ++step) {
      const admin::v1::ServiceStatus& successor = plan_[step].new_replica;
      std::cerr << "[" << replaced_.size() + step + 1 << "/" << replaced_.size() + plan_.size() << "] "
                << admin::NameOf(successor) << " takes the place of replica " << plan_[step].old_replica.replica()
                << "\n";
      FULMAR_RETURN_IF_ERROR(
          Repeat(kSilence, MayPass, [&] { return Fill(*session_, successor.log(), successor.replica()); }));
    }
    for (const Succession& one : plan_) {
      FULMAR_RETURN_IF_ERROR(Repeat(kSilence, MayPass, [&] { return Replace(one); }));
      replaced_.push_back(one);
    }
    return absl::OkStatus();
  }

  // Every step looks first at what is left to do, so it can be repeated, for example after an election. If the given
  // server no longer answers, it may be the one that is replaced, and the new machine is asked instead.
  absl::Status Repeat(absl::Duration patience, bool (*may_pass)(const absl::Status&),
                      const std::function<absl::Status()>& step) {
    const absl::Time end = absl::Now() + (session_->options().timeout_given ? session_->options().timeout : patience);
    for (std::string told;;) {
      absl::Status status = step();
      if (!may_pass(status) || absl::Now() >= end) return status;
      if (status.ToString() != std::exchange(told, status.ToString()))
        std::cerr << "waiting: " << status.message() << "\n";
      if (other_session_ != nullptr && !Survey().ok()) std::swap(session_, other_session_);
      std::this_thread::sleep_for(absl::ToChronoMilliseconds(kLookPeriod));
    }
  }

  absl::StatusOr<admin::v1::GetClusterStatusResponse> Survey() {
    return CallAdmin(*session_, &admin::v1::AdminService::Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest());
  }

  // Nothing is changed unless every replica has a successor.
  absl::Status Plan() {
    FULMAR_ASSIGN_OR_RETURN(const admin::v1::GetClusterStatusResponse status, Survey());
    plan_.clear();
    const auto is_new = [this](const admin::v1::ServiceStatus& process) {
      return IsOnNode(process, machines_.new_node) && process.presence() == admin::v1::PRESENCE_ANSWERS;
    };
    if (std::ranges::none_of(status.services(), is_new))
      return NotOnNode(absl::StrCat("no process of this cluster answers at ", machines_.new_node));
    bool knows_old = !replaced_.empty(), has_spare = false;
    for (const admin::v1::ServiceStatus& process : status.services()) {
      has_spare = has_spare || (is_new(process) && IsSpare(status, process));
      if (!IsOnNode(process, machines_.old_node)) continue;
      knows_old = true;
      const auto is_its_log = [&](const Succession& one) { return one.old_replica.log() == process.log(); };
      if (std::ranges::any_of(replaced_, is_its_log)) continue;
      if (const admin::v1::Replica* const member = MemberIn(status, process)) {
        FULMAR_ASSIGN_OR_RETURN(admin::v1::ServiceStatus successor, SuccessorOf(status, process));
        plan_.push_back({process, std::move(successor), HasVote(*member)});
      } else if (process.role() != "registry" && !HasLeader(status, process.log())) {
        return Leaderless(process);
      }
    }
    if (!knows_old && has_spare)
      return NotOnNode(absl::StrCat("no process of this cluster is at ", machines_.old_node));
    // Without a leader, the status may lack the replica that a new one is to replace.
    for (const admin::v1::ServiceStatus& process : status.services()) {
      if (!is_new(process) || !IsSpare(status, process) || HasLeader(status, process.log())) continue;
      return absl::NotFoundError(absl::StrCat("no leader can take in ", admin::NameOf(process),
                                              ", so nothing was changed; `fulmarctl cluster status` says what to do"));
    }
    return absl::OkStatus();
  }

  static absl::Status NotOnNode(const std::string& what) {
    return absl::NotFoundError(absl::StrCat(what, ", so nothing was changed; `fulmarctl cluster status` lists them"));
  }

  static bool HasLeader(const admin::v1::GetClusterStatusResponse& status, const std::string& log) {
    return std::ranges::any_of(status.replicas(), [&](const admin::v1::ShardReplicas& one) {
      return one.shard() == log && admin::LeaderIn(one) != nullptr;
    });
  }

  static absl::Status Leaderless(const admin::v1::ServiceStatus& process) {
    return absl::NotFoundError(absl::StrCat("no leader can replace ", admin::NameOf(process),
                                            ", so nothing was changed; `fulmarctl cluster status` says what to do"));
  }

  absl::StatusOr<admin::v1::ServiceStatus> SuccessorOf(const admin::v1::GetClusterStatusResponse& status,
                                                       const admin::v1::ServiceStatus& old_replica) const {
    if (!HasLeader(status, old_replica.log())) return Leaderless(old_replica);
    std::vector<const admin::v1::ServiceStatus*> found;
    size_t predecessors = 0;
    for (const admin::v1::ServiceStatus& process : status.services()) {
      if (process.log() != old_replica.log()) continue;
      if (IsOnNode(process, machines_.old_node)) {
        if (MemberIn(status, process) != nullptr) ++predecessors;
      } else if (IsOnNode(process, machines_.new_node) && process.presence() == admin::v1::PRESENCE_ANSWERS) {
        found.push_back(&process);
      }
    }
    for (const admin::v1::ServiceStatus& other : status.services()) {
      const bool counts = &other == &old_replica || other.presence() == admin::v1::PRESENCE_ANSWERS;
      if (found.size() != 1 || !counts || &other == found.front() || other.log() != old_replica.log() ||
          other.replica() != found.front()->replica())
        continue;
      return absl::InvalidArgumentError(
          absl::StrCat(admin::NameOf(*found.front()), " has the same id as the one at ", other.endpoint(),
                       ", so nothing was changed; a successor needs an empty folder and a new id"));
    }
    if (found.size() > 1 || predecessors > 1) {
      return absl::InvalidArgumentError(absl::StrCat("one of these machines has several replicas of ",
                                                     old_replica.log(),
                                                     ", so nothing was changed; name each process as HOST:PORT"));
    }
    if (!found.empty()) return *found.front();
    return absl::NotFoundError(
        absl::StrCat(admin::NameOf(old_replica), " has no successor at ", machines_.new_node,
                     ", so nothing was changed; start one with an empty folder and a new id in server.peers or ",
                     old_replica.role(), ".replicas"));
  }

  absl::Status Replace(const Succession& one) {
    const std::string& log = one.old_replica.log();
    const uint64_t from = one.old_replica.replica(), to = one.new_replica.replica();
    FULMAR_RETURN_IF_ERROR(Fill(*session_, log, to));
    FULMAR_ASSIGN_OR_RETURN(const admin::v1::Replica old_member, MemberOf(*session_, log, from));
    std::vector<admin::v1::ReplicaChange> changes;
    if (one.votes) changes.push_back(ChangeOf(admin::v1::REPLICA_CHANGE_KIND_ADD_VOTER, to));
    if (old_member.role() == admin::v1::REPLICA_ROLE_LEADER) {
      // A leader that hands over first spares the clients an election.
      FULMAR_RETURN_IF_ERROR(Change(*session_, log, changes));
      admin::v1::TransferLeaderRequest request;
      request.set_shard(log);
      request.set_to(to);
      admin::v1::TransferLeaderResponse response;
      const auto context = session_->NewContext(kSilence);
      if (const grpc::Status asked = session_->admin().TransferLeader(context.get(), request, &response); !asked.ok())
        return session_->ToStatus(asked, *context);
    }
    // In one step, so that what is acknowledged is never on fewer replicas than before.
    changes.push_back(ChangeOf(admin::v1::REPLICA_CHANGE_KIND_REMOVE, from));
    changes.back().set_retires(true);
    return Change(*session_, log, changes);
  }

  static absl::Status TellToForget(Session& session, const std::string& registry) {
    members::v1::ForgetRegistryRequest request;
    request.set_address(registry);
    members::v1::ForgetRegistryResponse response;
    const auto context = session.NewContext();
    const grpc::Status asked =
        members::v1::MemberAdminService::NewStub(session.channel())->ForgetRegistry(context.get(), request, &response);
    return asked.ok() ? absl::OkStatus() : session.ToStatus(asked, *context);
  }

  // Ends when no broker misses a registry of the old machine any more.
  absl::Status ForgetRegistries() {
    FULMAR_ASSIGN_OR_RETURN(const admin::v1::GetClusterStatusResponse status, Survey());
    absl::Status missed;
    for (const admin::v1::ServiceStatus& process : status.services()) {
      if (process.role() != "registry" || !IsOnNode(process, machines_.old_node)) continue;
      FULMAR_RETURN_IF_ERROR(TellToForget(*session_, process.endpoint()));
      // The status cannot show when the new machine has heard of it, but a backup from there must know it.
      for (const Succession& one : replaced_) {
        if (!told_.insert({one.new_replica.endpoint(), process.endpoint()}).second) continue;
        SessionOptions options = session_->options();
        options.endpoint = one.new_replica.endpoint();
        Session successor(std::move(options));
        TellToForget(successor, process.endpoint()).IgnoreError();
      }
      if (process.presence() != admin::v1::PRESENCE_ANSWERS)
        missed = absl::UnavailableError(absl::StrCat("brokers still look for the registry at ", process.endpoint()));
    }
    return missed;
  }

  Session* session_;
  Session* other_session_ = nullptr;
  std::optional<Session> at_new_machine_;
  const Machines machines_;
  std::vector<Succession> plan_, replaced_;
  std::set<std::pair<std::string, std::string>> told_;  // which new process, and of which registry
};

absl::Status ReplaceNode(Session& session, const Machines& machines, bool json) {
  EndOnInterrupt();
  NodeReplacement replacement(session, machines);
  FULMAR_RETURN_IF_ERROR(replacement.Run());
  if (!json) {
    std::cout << (replacement.replaced().empty() ? "no replica is left at " : machines.new_node + " has replaced ")
              << machines.old_node << "; stop what still runs there\n";
    return absl::OkStatus();
  }
  nlohmann::ordered_json replaced = nlohmann::ordered_json::array();
  for (const Succession& one : replacement.replaced()) {
    replaced.push_back(
        {{"log", one.old_replica.log()}, {"old", one.old_replica.replica()}, {"new", one.new_replica.replica()}});
  }
  const nlohmann::ordered_json out = {{"old", machines.old_node}, {"new", machines.new_node}, {"replaced", replaced}};
  std::cout << out.dump() << "\n";
  return absl::OkStatus();
}

}  // namespace

void AddNodeReplaceCommand(CLI::App& node, Invocation& invocation) {
  CLI::App& replace = *node.add_subcommand(
      "replace",
      "Let the servers of a new machine take the place of an old one's, in every shard and in the offset service. "
      "After an interruption, run it again");
  Machines& machines = Runs(replace, invocation, ReplaceNode);
  replace
      .add_option("OLD", machines.old_node, "The old host as `cluster status` shows it, or HOST:PORT of one process")
      ->required();
  replace
      .add_option("NEW", machines.new_node,
                  "The new one, which was started with an empty folder and an id that none has had")
      ->required();
}

}  // namespace fulmar::ctl
