#include "services/admin/survey_merge.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "services/admin/cluster_problems.h"
#include "services/admin/problem_causes.h"
#include "services/common/base/history.h"
#include "services/log/api/ailment.h"

namespace fulmar::admin {
namespace {

// A write of this length explains why a leader no longer hears its follower.
constexpr absl::Duration kStallingWrite = absl::Seconds(1);

// Without the gRPC library's account of its attempts to connect.
std::string_view CauseOf(std::string_view text) {
  constexpr std::string_view kBeforeCause = "Failed to connect to remote host: ";
  const size_t at = text.rfind(kBeforeCause);
  return at == std::string_view::npos ? text : text.substr(at + kBeforeCause.size());
}

using admin::v1::GetClusterStatusResponse;
using admin::v1::ServiceStatus;
using admin::v1::ShardReplicas;
using admin::v1::ShardStatus;

void AddEmptyLog(ServiceStatus& row) {
  *row.add_causes() = MakeCause(Reason::kLogEmpty, "");
  row.set_problem(absl::StrCat("its log is empty: ", row.problem()));
}

// An address to listen on, which everybody's may be.
bool IsNoAddress(const std::string& endpoint) {
  return endpoint.empty() || absl::StartsWith(endpoint, "0.0.0.0:") || absl::StartsWith(endpoint, "[::]:");
}

// Of two replicas, who says more of their log: a replica tells its own address only, so this is the leader speaking.
bool IsByLeader(const ShardReplicas& replicas) {
  return std::any_of(replicas.replicas().begin(), replicas.replicas().end(), [](const admin::v1::Replica& replica) {
    return replica.role() == admin::v1::REPLICA_ROLE_LEADER && !replica.endpoint().empty();
  });
}

// `own`: as this replica sees them.
bool HasNoEntry(const ShardReplicas& own, uint64_t id) {
  return std::none_of(own.replicas().begin(), own.replicas().end(),
                      [&](const auto& one) { return one.id() == id && one.matched() > 0; });
}

// The leader does not hear this replica, and has entries for it.
bool IsStalled(const admin::v1::Replica& replica) {
  return !replica.active() && (replica.lag() > 0 || replica.lag_unknown());
}

// Somebody knows that the shard exists, but none of its brokers.
bool IsOnlyAShard(const ServiceStatus& asked) {
  return asked.role() == "broker" && asked.endpoint().empty() && asked.replica() == 0;
}

class MergedSurvey {
 public:
  explicit MergedSurvey(const std::vector<SurveyAnswer>& answers) {
    for (const SurveyAnswer& answer : answers) {
      if (!answer.said.ok()) continue;
      reached_.insert(answer.asked.endpoint());
      has_offset_ = has_offset_ || answer.asked.role() == "offset";
    }
    for (const SurveyAnswer& answer : answers)
      if (answer.asked.replica() != 0) named_[answer.asked.log()].insert(answer.asked.replica());
    for (const SurveyAnswer& answer : answers)
      if (answer.said.ok()) TakeAnswer(answer.asked, *answer.said);
    for (const SurveyAnswer& answer : answers)
      if (!answer.said.ok() && !IsOnlyAShard(answer.asked)) TakeSilent(answer.asked, answer.said.status());
    // The offset service names all shards in use, but only a registry knows whether they are there.
    for (const SurveyAnswer& answer : answers) {
      if (IsOnlyAShard(answer.asked) && !shards_.contains(answer.asked.log()) &&
          (Answered("registry") || !Answered("offset")))
        TakeSilent(answer.asked, answer.said.status());
    }
    DropAliases();
    AddMembersWithoutAddress();
    FillReplicaEndpoints();
    FillAilments();
    for (const SurveyAnswer& answer : answers)
      if (answer.said.ok()) TakeCopies(*answer.said);
    for (ServiceStatus& row : *out_.mutable_services()) NoteStall(row);
  }

  GetClusterStatusResponse Result() {
    for (auto& [name, shard] : shards_) {
      ShardStatus& row = *out_.add_shards();
      row = std::move(shard.row);
      if (row.serving() || shard.by_leader) continue;
      row.clear_endpoint();  // it is a follower's
      row.set_problem("has no leader");
    }
    for (auto& [name, replicas] : replicas_) *out_.add_replicas() = std::move(replicas);
    std::stable_sort(
        out_.mutable_services()->begin(), out_.mutable_services()->end(), [](const auto& left, const auto& right) {
          const auto key = [](const ServiceStatus& row) {
            const int role = row.role() == "registry" ? 0 : row.role() == "offset" ? 1 : 2;
            return std::tuple(role, std::string_view(row.log()), row.replica(), std::string_view(row.endpoint()));
          };
          return key(left) < key(right);
        });
    return std::move(out_);
  }

 private:
  struct KnownShard {
    ShardStatus row;
    bool by_leader = false;
  };

  void TakeAnswer(const ServiceStatus& asked, const GetClusterStatusResponse& said) {
    if (!processes_.insert(said.process()).second) return;
    for (const ShardReplicas& replicas : said.replicas()) TakeReplicas(replicas);
    for (const ShardStatus& shard : said.shards())
      TakeShard(shard, said.replicas().empty() || IsByLeader(said.replicas(0)));
    for (const ServiceStatus& service : said.services()) {
      ServiceStatus& row = *out_.add_services();
      row = service;
      row.set_presence(admin::v1::PRESENCE_ANSWERS);
      if (IsNoAddress(row.endpoint())) row.set_endpoint(asked.endpoint());
      if (row.replica() != 0) named_[row.log()].insert(row.replica());
      if (!row.serving() && said.replicas_size() == 1 && HasNoEntry(said.replicas(0), row.replica())) AddEmptyLog(row);
      if (row.serving()) AddUnreached(said, row);
    }
  }

  // A process that is silent for everybody has a row of its own, so it is left out here.
  void AddUnreached(const GetClusterStatusResponse& said, ServiceStatus& row) const {
    const bool has_lost_offset =
        has_offset_ && row.role() != "offset" && std::ranges::none_of(said.known(), [](const auto& one) {
          return one.role() == "offset" && one.problem().empty();
        });
    for (const ServiceStatus& other : said.known()) {
      if (other.problem().empty()) continue;
      if (!reached_.contains(other.endpoint()) && !(has_lost_offset && other.role() == "offset")) continue;
      admin::v1::ProblemCause& cause = *row.add_causes();
      cause.set_reason(kCannotReach);
      cause.set_detail(absl::StrCat(admin::NameOf(other), ": ", CauseOf(other.problem())));
      row.set_problem(
          absl::StrCat(row.problem(), row.problem().empty() ? "" : "\n", "it cannot reach ", cause.detail()));
    }
  }

  // The leader knows most of the others; of two, the one with the higher term.
  void TakeReplicas(const ShardReplicas& replicas) {
    for (const admin::v1::Replica& replica : replicas.replicas()) {
      if (!replica.endpoint().empty()) own_views_[{replicas.shard(), replica.id()}] = replica;
    }
    const auto [known, is_new] = replicas_.try_emplace(replicas.shard(), replicas);
    if (is_new) return;
    const auto rank = [](const ShardReplicas& one) { return std::pair(IsByLeader(one), one.term()); };
    if (rank(known->second) < rank(replicas)) known->second = replicas;
  }

  void TakeShard(const ShardStatus& shard, bool by_leader) {
    KnownShard& known = shards_[shard.name()];
    const auto rank = [](const KnownShard& one) {
      return std::tuple(one.row.serving(), one.by_leader, one.row.term());
    };
    const KnownShard heard{shard, by_leader};
    if (known.row.name().empty() || rank(known) < rank(heard)) known = heard;
  }

  void TakeSilent(const ServiceStatus& asked, const absl::Status& why) {
    if (!asked.log().empty() && Answers(asked.log(), asked.replica())) return;
    if (const auto replicas = replicas_.find(asked.log()); asked.replica() != 0 && replicas != replicas_.end()) {
      const auto& members = replicas->second.replicas();
      const bool member =
          std::any_of(members.begin(), members.end(), [&](const auto& one) { return one.id() == asked.replica(); });
      if (!member && !AwaitsReplicas(replicas->second)) return;  // it was removed
    }
    for (ServiceStatus& row : *out_.mutable_services()) {
      const bool same = row.role() == asked.role() && row.endpoint() == asked.endpoint() && !IsOnlyAShard(asked);
      const bool same_replica = asked.replica() != 0 && row.log() == asked.log() && row.replica() == asked.replica();
      if (!same && !same_replica) continue;
      // Others may know more of it.
      if (row.replica() == 0 && asked.replica() != 0) {
        row.set_log(asked.log());
        row.set_replica(asked.replica());
      }
      if (asked.has_certificate_expiry()) *row.mutable_certificate_expiry() = asked.certificate_expiry();
      if (asked.presence() != admin::v1::PRESENCE_NEVER_SEEN && row.presence() == admin::v1::PRESENCE_NEVER_SEEN)
        row.set_presence(admin::v1::PRESENCE_SILENT);
      return;
    }
    ServiceStatus& row = *out_.add_services();
    row = asked;
    row.clear_copies();
    row.set_serving(false);
    if (row.presence() != admin::v1::PRESENCE_NEVER_SEEN) row.set_presence(admin::v1::PRESENCE_SILENT);
    row.set_problem(absl::StrCat("does not answer: ", CauseOf(why.message())));
    if (!row.log().empty() && row.role() == "broker") AddShardOf(row);
  }

  // A server that has run alone is a single member. So is what `fulmar recover` and `fulmar restore` leave. Of an even
  // number of named replicas, one has been replaced.
  bool AwaitsReplicas(const ShardReplicas& replicas) {
    const auto named = static_cast<int>(named_[replicas.shard()].size());
    const bool may_grow = replicas.replicas_size() < 3 || IsRestored({.term = {static_cast<int64_t>(replicas.term())}});
    return may_grow && replicas.replicas_size() < (named % 2 == 0 ? named - 1 : named);
  }

  bool Answered(std::string_view role) const {
    return std::any_of(out_.services().begin(), out_.services().end(), [role](const ServiceStatus& row) {
      return row.role() == role && row.presence() == admin::v1::PRESENCE_ANSWERS;
    });
  }

  void AddShardOf(const ServiceStatus& row) {
    ShardStatus& shard = shards_[row.log()].row;
    shard.set_name(row.log());
  }

  bool Answers(const std::string& log, uint64_t replica) const {
    return std::any_of(out_.services().begin(), out_.services().end(), [&](const ServiceStatus& row) {
      return row.log() == log && (replica == 0 || row.replica() == replica) &&
             row.presence() == admin::v1::PRESENCE_ANSWERS;
    });
  }

  // Members that nobody could name an address of.
  void AddMembersWithoutAddress() {
    for (const auto& [name, replicas] : replicas_) {
      for (const admin::v1::Replica& replica : replicas.replicas()) {
        const auto& rows = out_.services();
        if (std::any_of(rows.begin(), rows.end(),
                        [&, log = name](const auto& row) { return row.log() == log && row.replica() == replica.id(); }))
          continue;
        ServiceStatus& row = *out_.add_services();
        row.set_role(name == "offset" ? "offset" : "broker");
        row.set_log(name);
        row.set_replica(replica.id());
        row.set_presence(admin::v1::PRESENCE_SILENT);
        row.set_problem("has not been heard of, and nobody knows its address");
      }
    }
  }

  // A silent offset service may be named by two addresses, only one of which says which replica it is.
  void DropAliases() {
    if (!replicas_.contains("offset")) return;
    auto& rows = *out_.mutable_services();
    const auto is_alias = [](const ServiceStatus& row) {
      return row.role() == "offset" && row.replica() == 0 && row.presence() != admin::v1::PRESENCE_ANSWERS;
    };
    rows.erase(std::remove_if(rows.begin(), rows.end(), is_alias), rows.end());
  }

  void FillReplicaEndpoints() {
    for (auto& [name, replicas] : replicas_) {
      for (admin::v1::Replica& replica : *replicas.mutable_replicas())
        for (const ServiceStatus& row : out_.services())
          if (row.log() == name && row.replica() == replica.id()) replica.set_endpoint(row.endpoint());
    }
  }

  // A replica with a bad network or a frozen disk may be unable to tell its leader. Only the leader can compare disks,
  // so a follower knows how long its write takes, but does not call that an ailment.
  void FillAilments() {
    for (auto& [name, replicas] : replicas_) {
      for (admin::v1::Replica& replica : *replicas.mutable_replicas()) {
        const admin::v1::Replica& own = own_views_[{name, replica.id()}];
        if (own.has_write_micros()) replica.set_write_micros(std::max(own.write_micros(), replica.write_micros()));
        if (replica.ailment().empty()) replica.set_ailment(own.ailment());
        if (replica.ailment().empty() && IsStalled(replica) && absl::Microseconds(own.write_micros()) >= kStallingWrite)
          replica.set_ailment(std::string(log::NameOf(log::Ailment::kSlowDisk)));
      }
    }
  }

  // Only the other replicas notice a copy, because it calls them.
  void TakeCopies(const GetClusterStatusResponse& said) {
    for (const ServiceStatus& other : said.known()) {
      for (ServiceStatus& row : *out_.mutable_services()) {
        if (row.log() != other.log() || row.replica() != other.replica()) continue;
        for (const std::string& copy : other.copies())
          if (row.endpoint() == other.endpoint() && std::ranges::count(row.copies(), copy) == 0) row.add_copies(copy);
      }
    }
  }

  // A follower believes that it is well as long as it hears heartbeats. Only the leader knows whether it takes entries.
  void NoteStall(ServiceStatus& row) const {
    const auto replicas = replicas_.find(row.log());
    if (!row.serving() || replicas == replicas_.end()) return;
    for (const admin::v1::Replica& replica : replicas->second.replicas()) {
      if (replica.id() != row.replica() || !IsStalled(replica)) continue;
      row.set_serving(false);
      const std::string cause = replica.ailment().empty()
                                    ? ". Check its disk, the network and the leader's log; if they are well, move its "
                                      "folder away, keep that, and start it empty"
                                    : absl::StrCat(" (", AilmentText(replica), ")");
      row.set_problem(absl::StrCat("it takes no entries from its leader", cause));
    }
  }

  GetClusterStatusResponse out_;
  std::set<uint64_t> processes_;
  std::set<std::string> reached_;                    // the addresses that have answered
  bool has_offset_ = false;                          // one of them is the offset service's
  std::map<std::string, std::set<uint64_t>> named_;  // by log: the replicas that anybody knows
  std::map<std::string, KnownShard> shards_;
  std::map<std::string, ShardReplicas> replicas_;
  std::map<std::pair<std::string, uint64_t>, admin::v1::Replica> own_views_;  // by log and id, as each says itself
};

}  // namespace

GetClusterStatusResponse MergeSurvey(const std::vector<SurveyAnswer>& answers) {
  return MergedSurvey(answers).Result();
}

}  // namespace fulmar::admin
