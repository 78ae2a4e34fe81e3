#include "tools/fulmarctl/cluster_report.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace fulmar::ctl {
namespace {

using admin::v1::GetClusterStatusResponse;
using admin::v1::Replica;
using admin::v1::ServiceStatus;
using admin::v1::ShardReplicas;

constexpr char kOffsetLog[] = "offset";
constexpr uint64_t kSmallLag = 1000;    // entries; with more, a replica could not take over at once
constexpr uint64_t kNoSpace = 1 << 20;  // free bytes; a replica calls itself full only when it needs more

bool Answers(const ServiceStatus& process) {
  // An earlier server says only how it is.
  return process.presence() == admin::v1::PRESENCE_ANSWERS || process.presence() == admin::v1::PRESENCE_UNSPECIFIED;
}

std::string NameOfLog(const std::string& log) { return log == kOffsetLog ? "the offset service" : log; }

std::string ReplicasText(const std::vector<const ServiceStatus*>& replicas) {
  return absl::StrJoin(replicas, ", ", [](std::string* out, const ServiceStatus* replica) {
    absl::StrAppend(out, replica->replica(), replica->endpoint().empty() ? "" : " at ", replica->endpoint());
  });
}

// The voters of one log, and who of them answers.
struct Voters {
  Voters(const GetClusterStatusResponse& status, const ShardReplicas& replicas) {
    for (const Replica& replica : replicas.replicas()) {
      if (replica.role() == admin::v1::REPLICA_ROLE_LEARNER) continue;
      ++count;
      const auto process = std::find_if(status.services().begin(), status.services().end(), [&](const auto& one) {
        return one.log() == replicas.shard() && one.replica() == replica.id();
      });
      if (process == status.services().end()) continue;
      (Answers(*process) ? there : missing).push_back(&*process);
      if (replica.role() == admin::v1::REPLICA_ROLE_LEADER && Answers(*process)) has_leader = true;
    }
  }
  size_t majority() const { return count / 2 + 1; }

  size_t count = 0;
  std::vector<const ServiceStatus*> there, missing;
  bool has_leader = false;
};

Trouble WithoutLeader(const std::string& log, const Voters& voters) {
  const std::string effect = log == kOffsetLog
                                 ? "topics and groups cannot be made or changed, and no shard can change its leader"
                                 : "it neither takes nor delivers messages";
  if (voters.there.size() >= voters.majority()) {
    return {Severity::kDown, absl::StrCat(NameOfLog(log), " has no leader now: ", effect),
            "its replicas choose one within a few seconds; if not, their logs say why"};
  }
  return {Severity::kDown,
          absl::StrCat(NameOfLog(log), " has no leader: ", effect, ". Of its ", voters.count, " replicas, ",
                       voters.there.size(), voters.there.size() == 1 ? " answers" : " answer", ", and ",
                       voters.majority(), " must"),
          absl::StrCat("start replica ", ReplicasText(voters.missing),
                       ". Only if they are gone for good, with their disks: `fulmar recover --help`")};
}

// Logs whose replicas are too few; returns those.
void LookAtLogs(const GetClusterStatusResponse& status, std::vector<Trouble>& troubles) {
  for (const ShardReplicas& replicas : status.replicas()) {
    const Voters voters(status, replicas);
    if (!voters.has_leader) troubles.push_back(WithoutLeader(replicas.shard(), voters));
    if (voters.count == 2) {  // the third one may have ended while it was taken in anew
      troubles.push_back(
          {Severity::kNote,
           absl::StrCat(NameOfLog(replicas.shard()), " has only two replicas with a vote, and needs both"),
           "start the third one, unless it is being filled or you are removing replicas"});
    }
  }
}

bool HasReplicas(const GetClusterStatusResponse& status, const std::string& log) {
  return std::any_of(status.replicas().begin(), status.replicas().end(),
                     [&](const ShardReplicas& replicas) { return replicas.shard() == log; });
}

void LookAtShards(const GetClusterStatusResponse& status, std::vector<Trouble>& troubles) {
  for (const admin::v1::ShardStatus& shard : status.shards()) {
    if (shard.log().space_exhausted()) {
      troubles.push_back({Severity::kDown,
                          absl::StrCat(shard.name(), " refuses sends: the disk of ", shard.endpoint(), " is full"),
                          "make room or enlarge it; sends go on by themselves"});
    } else if (shard.serving() && !shard.problem().empty()) {
      troubles.push_back({Severity::kDegraded, absl::StrCat(shard.name(), ": ", shard.problem()), ""});
    } else if (!shard.serving() && shard.endpoint().empty() && !HasReplicas(status, shard.name())) {
      troubles.push_back({Severity::kDown, absl::StrCat(shard.name(), " is away: none of its brokers answers"),
                          "start them; to give up a shard, drain it first (`fulmarctl shard drain`)"});
    } else if (!shard.serving() && !shard.endpoint().empty()) {
      troubles.push_back({Severity::kDown,
                          absl::StrCat(shard.name(), " at ", shard.endpoint(), " does not serve",
                                       shard.problem().empty() ? "" : ": ", shard.problem()),
                          absl::StrCat("the log of ", shard.endpoint(), " says more")});
    }
  }
}

// Also of replicas that the others can do without.
void LookAtFreeSpace(const GetClusterStatusResponse& status, std::vector<Trouble>& troubles) {
  for (const ShardReplicas& replicas : status.replicas()) {
    for (const Replica& replica : replicas.replicas()) {
      const bool used_up = replica.has_free_disk_bytes() && replica.free_disk_bytes() < kNoSpace;
      if (!replica.disk_full() && !used_up) continue;
      troubles.push_back({Severity::kDegraded,
                          absl::StrCat("the disk of replica ", replica.id(), " of ", NameOfLog(replicas.shard()),
                                       " at ", replica.endpoint(), " is full"),
                          "make room or enlarge it; the replica goes on by itself"});
    }
  }
}

std::string RemedyForSilent(const ServiceStatus& process) {
  if (process.replica() == 0) return "start it, or look at its log";
  const std::string log = process.log().empty() ? kOffsetLog : process.log();
  return absl::StrCat(
      "start it, with an empty folder if its disk is lost; if it is gone for good, put a new replica in its place: "
      "fulmarctl shard replace ",
      log, " ", process.replica(), " NEW");
}

void LookAtProcesses(const GetClusterStatusResponse& status, std::vector<Trouble>& troubles) {
  for (const ServiceStatus& process : status.services()) {
    if (process.presence() == admin::v1::PRESENCE_NEVER_SEEN) {
      troubles.push_back({Severity::kNote,
                          absl::StrCat(NameOf(process), " is configured, and nobody has reached it yet"),
                          "start it, or correct broker.registries, unless it is to come later"});
    } else if (!Answers(process)) {
      troubles.push_back(
          {Severity::kDegraded, absl::StrCat(NameOf(process), " ", process.problem()), RemedyForSilent(process)});
    } else if (!process.serving()) {
      troubles.push_back({Severity::kDegraded, absl::StrCat(NameOf(process), " does not serve: ", process.problem()),
                          "its log says more"});
    } else if (!process.problem().empty()) {
      troubles.push_back({Severity::kDegraded, absl::StrCat(NameOf(process), ": ", process.problem()),
                          "correct the file; until then the process uses the one before"});
    }
  }
}

}  // namespace

std::string NameOf(const ServiceStatus& process) {
  const std::string at = process.endpoint().empty() ? "" : absl::StrCat(" at ", process.endpoint());
  if (process.log().empty())
    return absl::StrCat(process.role() == kOffsetLog ? "the offset service" : process.role(), at);
  if (process.replica() == 0) return absl::StrCat("a broker of ", process.log(), at);
  return absl::StrCat("replica ", process.replica(), " of ", NameOfLog(process.log()), at);
}

std::string StateOf(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  if (process.presence() == admin::v1::PRESENCE_SILENT) return "SILENT";
  if (process.presence() == admin::v1::PRESENCE_NEVER_SEEN) return "never seen";
  if (!process.serving()) return "NOT SERVING";
  for (const ShardReplicas& replicas : status.replicas()) {
    if (replicas.shard() != process.log()) continue;
    for (const Replica& replica : replicas.replicas()) {
      if (replica.id() != process.replica()) continue;
      if (replica.role() == admin::v1::REPLICA_ROLE_LEADER) return "leader";
      return replica.role() == admin::v1::REPLICA_ROLE_LEARNER ? "learner" : "follower";
    }
    return "waits to be added";
  }
  return "serving";
}

std::vector<Trouble> TroublesOf(const GetClusterStatusResponse& status) {
  std::vector<Trouble> troubles;
  LookAtLogs(status, troubles);
  LookAtShards(status, troubles);
  LookAtProcesses(status, troubles);
  LookAtFreeSpace(status, troubles);
  // An offset service alone knows of no shards.
  const bool alone = status.shards().empty() && std::all_of(status.services().begin(), status.services().end(),
                                                            [](const auto& one) { return one.role() == kOffsetLog; });
  if (status.shards().empty() && !alone) {
    troubles.push_back({Severity::kDown, "there is no broker: none has announced itself to this registry",
                        "start one, and name this registry in its broker.registries"});
  }
  std::stable_sort(troubles.begin(), troubles.end(),
                   [](const Trouble& left, const Trouble& right) { return left.severity > right.severity; });
  return troubles;
}

namespace {

// Of a replica that would go: why the others could not go on.
std::string NeededBy(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  for (const ShardReplicas& replicas : status.replicas()) {
    if (replicas.shard() != process.log()) continue;
    const Voters voters(status, replicas);
    size_t others = 0;
    bool votes = false;
    for (const ServiceStatus* other : voters.there) {
      if (other->replica() == process.replica()) {
        votes = true;
        continue;
      }
      const auto replica = std::find_if(replicas.replicas().begin(), replicas.replicas().end(),
                                        [&](const Replica& one) { return one.id() == other->replica(); });
      others += other->serving() && (!voters.has_leader || replica->lag() < kSmallLag) ? 1 : 0;
    }
    if (!votes) return "";  // a learner
    if (voters.count == 1) return absl::StrCat(NameOfLog(process.log()), " has no other replica");
    if (others >= voters.majority()) return "";
    return absl::StrCat(NameOfLog(process.log()), " needs it: of the other replicas, ", others,
                        others == 1 ? " is" : " are", " up to date, and ", voters.majority(), " must be");
  }
  return absl::StrCat("nobody knows the replicas of ", NameOfLog(process.log()));
}

}  // namespace

absl::StatusOr<std::vector<std::string>> NeededFor(const GetClusterStatusResponse& status, const std::string& node) {
  std::vector<std::string> reasons;
  bool found = false;
  for (const ServiceStatus& process : status.services()) {
    if (process.endpoint() != node) continue;
    found = true;
    if (!Answers(process)) continue;  // it is down already
    if (!process.log().empty()) {
      if (std::string needed = NeededBy(status, process); !needed.empty()) reasons.push_back(std::move(needed));
      continue;
    }
    const bool others =
        std::any_of(status.services().begin(), status.services().end(), [&](const ServiceStatus& other) {
          return other.role() == process.role() && other.endpoint() != node && Answers(other) && other.serving();
        });
    if (!others)
      reasons.push_back(
          absl::StrCat("there is no other ", process.role() == kOffsetLog ? "offset service" : process.role()));
  }
  for (const admin::v1::ShardStatus& shard : status.shards())  // standalone: the shard is the process
    if (shard.endpoint() == node && !found) reasons.push_back(absl::StrCat(shard.name(), " has no other replica"));
  if (!found && reasons.empty())
    return absl::NotFoundError(
        absl::StrCat("no process of this cluster has the address ", node, "; `fulmarctl cluster status` lists them"));
  return reasons;
}

}  // namespace fulmar::ctl
