#include "services/admin/cluster_problems.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/finalizing.h"
#include "services/admin/problem_causes.h"
#include "services/common/base/client_roles.h"
#include "services/log/api/ailment.h"

namespace fulmar::admin {
namespace {

using v1::GetClusterStatusResponse;
using v1::Replica;
using v1::ServiceStatus;
using v1::ShardReplicas;
using Arguments = std::map<std::string, std::string>;

constexpr char kOffsetLog[] = "offset";
constexpr uint64_t kSmallLag = 1000;    // entries; with more, a replica could not take over at once
constexpr uint64_t kNoSpace = 1 << 20;  // free bytes; a replica calls itself full only when it needs more
constexpr absl::Duration kArchiveIsBehind = absl::Minutes(10);
constexpr absl::Duration kExpiresSoon = absl::Hours(7 * 24);  // as in the alert FulmarCertificateExpires
constexpr char kNoEndpoint[] = "the one that answers";        // A single server need not know its address.

bool Answers(const ServiceStatus& process) { return process.presence() == v1::PRESENCE_ANSWERS; }

std::string NameOfLog(const std::string& log) { return log == kOffsetLog ? "the offset service" : log; }

std::string ReplicasText(const std::vector<const ServiceStatus*>& replicas) {
  return absl::StrJoin(replicas, ", ", [](std::string* out, const ServiceStatus* replica) {
    absl::StrAppend(out, replica->replica(), replica->endpoint().empty() ? "" : " at ", replica->endpoint());
  });
}

std::string TimeText(int64_t seconds) {
  return absl::FormatTime("%FT%TZ", absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
}

// Null: nobody knows them.
const ShardReplicas* ReplicasOf(const GetClusterStatusResponse& status, const std::string& log) {
  for (const ShardReplicas& replicas : status.replicas())
    if (replicas.shard() == log) return &replicas;
  return nullptr;
}

const Replica* MemberOf(const ShardReplicas& replicas, uint64_t id) {
  for (const Replica& replica : replicas.replicas())
    if (replica.id() == id) return &replica;
  return nullptr;
}

// The voters of one log, and who of them answers.
struct Voters {
  Voters(const GetClusterStatusResponse& status, const ShardReplicas& replicas) {
    for (const Replica& replica : replicas.replicas()) {
      if (replica.role() == v1::REPLICA_ROLE_LEARNER) continue;
      ++count;
      const auto process = std::find_if(status.services().begin(), status.services().end(), [&](const auto& one) {
        return one.log() == replicas.shard() && one.replica() == replica.id();
      });
      if (process == status.services().end()) continue;
      (Answers(*process) ? there : missing).push_back(&*process);
      if (!Answers(*process)) continue;
      if (HasCause(*process, Reason::kLogEmpty)) ++empty;
      if (replica.disk_full()) ++full;
      if (HasCause(*process, Reason::kLogContradicted)) ++contradicted;
      if (HasCause(*process, Reason::kLogSetBack)) ++set_back;
      if (replica.role() == v1::REPLICA_ROLE_LEADER) has_leader = true;
    }
  }
  size_t majority() const { return count / 2 + 1; }

  size_t count = 0;
  std::vector<const ServiceStatus*> there, missing;
  size_t empty = 0, full = 0, contradicted = 0, set_back = 0;  // of those that are there
  bool has_leader = false;
};

Problem OfLog(std::string_view code, const std::string& log, Arguments arguments = {}) {
  arguments.insert({{"log", log}, {"log_name", NameOfLog(log)}});
  return MakeProblem(code, std::move(arguments));
}

Problem OfVoters(std::string_view code, const std::string& log, const Voters& voters, Arguments arguments) {
  arguments.insert({{"voters", absl::StrCat(voters.count)}, {"majority", absl::StrCat(voters.majority())}});
  return OfLog(code, log, std::move(arguments));
}

Problem OfProcess(std::string_view code, const ServiceStatus& process, std::string_view detail) {
  return MakeProblem(code, {{"process", NameOf(process)},
                            {"role", process.role()},
                            {"log", process.role() == kOffsetLog ? kOffsetLog : process.log()},
                            {"replica", absl::StrCat(process.replica())},
                            {"endpoint", process.endpoint()},
                            {"detail", std::string(detail)}});
}

Problem WithoutLeader(const std::string& log, const Voters& voters) {
  if (voters.count == 0) return OfLog("log_without_data", log);
  if (voters.contradicted > 0 && voters.there.size() - voters.contradicted < voters.majority())
    return OfVoters("histories_differ", log, voters, {{"stopped", absl::StrCat(voters.contradicted)}});
  const bool is_new = voters.empty == voters.there.size();  // as far as anybody can tell
  if (!is_new && voters.count - voters.empty < voters.majority())
    return OfVoters("majority_lost", log, voters, {{"empty", absl::StrCat(voters.empty)}});
  const size_t voting =
      voters.there.size() - std::min(voters.there.size(), (is_new ? 0 : voters.empty) + voters.set_back);
  if (voting >= voters.majority()) return OfLog(log == kOffsetLog ? "offset_electing" : "shard_electing", log);
  return OfVoters(log == kOffsetLog ? "offset_without_majority" : "shard_without_majority", log, voters,
                  {{"answering", absl::StrCat(voting)},
                   {"answer", voting == 1 ? "answers" : "answer"},
                   {"missing", ReplicasText(voters.missing)}});
}

void LookAtLogs(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const ShardReplicas& replicas : status.replicas()) {
    const Voters voters(status, replicas);
    const size_t able = voters.there.size() - voters.full;
    // A leader needs time to notice.
    if (!voters.has_leader || voters.there.size() - voters.contradicted < voters.majority()) {
      problems.push_back(WithoutLeader(replicas.shard(), voters));
    } else if (able < voters.majority()) {
      problems.push_back(OfVoters("majority_full", replicas.shard(), voters, {{"able", absl::StrCat(able)}}));
    }
    // The third one may have ended while it was taken in anew.
    if (voters.count == 2) problems.push_back(OfLog("two_voters", replicas.shard()));
    if (voters.count > 2 && voters.count % 2 == 0)
      problems.push_back(OfVoters("even_voters", replicas.shard(), voters, {}));
  }
}

// A shard and each of its replicas may all say so.
void LookForMigrations(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  std::map<std::string, std::string> waiting;  // the refusal of each log
  for (const v1::ShardStatus& shard : status.shards()) {
    if (ReasonOfProblem(shard) == Reason::kAwaitsMigration) waiting.emplace(shard.name(), shard.problem());
  }
  for (const ServiceStatus& process : status.services()) {
    if (!process.log().empty() && HasCause(process, Reason::kAwaitsMigration))
      waiting.emplace(process.log(), process.problem());
  }
  for (const auto& [log, refusal] : waiting) problems.push_back(OfLog("awaits_migration", log, {{"detail", refusal}}));
}

// Empty: nothing is wrong, or its replicas tell more.
std::string_view CodeOfShard(const GetClusterStatusResponse& status, const v1::ShardStatus& shard) {
  if (ReasonOfProblem(shard) == Reason::kAwaitsMigration) return "";
  if (shard.log().space_exhausted() || ReasonOfProblem(shard) == Reason::kDiskBelowLimit) return "leader_full";
  if (ReasonOfProblem(shard) == Reason::kShortage) return "leader_short";
  if (shard.serving()) return shard.problem().empty() ? "" : "shard_unhealthy";
  if (!shard.endpoint().empty()) return "shard_not_serving";
  return ReplicasOf(status, shard.name()) == nullptr ? "shard_away" : "";
}

void LookAtShards(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const v1::ShardStatus& shard : status.shards()) {
    if (const std::string_view code = CodeOfShard(status, shard); !code.empty())
      problems.push_back(OfLog(code, shard.name(), {{"endpoint", shard.endpoint()}, {"detail", shard.problem()}}));
    if (shard.retention_waits()) problems.push_back(OfLog("retention_waits", shard.name()));
    if (shard.future_time() != 0) {
      const Arguments arguments = {{"time", TimeText(shard.future_time())},
                                   {"seconds", absl::StrCat(shard.future_time())}};
      problems.push_back(OfLog("store_times_ahead", shard.name(), arguments));
    }
  }
  // An offset service alone knows of no shards.
  const auto is_offset = [](const ServiceStatus& one) { return one.role() == kOffsetLog; };
  if (status.shards().empty() && !std::all_of(status.services().begin(), status.services().end(), is_offset))
    problems.push_back(MakeProblem("no_broker", {}));
}

// Also of replicas that the others can do without.
void LookAtFreeSpace(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const ShardReplicas& replicas : status.replicas()) {
    for (const Replica& replica : replicas.replicas()) {
      if (!IsFull(replica)) continue;
      problems.push_back(OfLog("replica_full", replicas.shard(),
                               {{"replica", absl::StrCat(replica.id())}, {"endpoint", replica.endpoint()}}));
    }
  }
}

bool Has(const Replica& replica, log::Ailment ailment) { return replica.ailment() == log::NameOf(ailment); }

std::string WriteTimeText(const Replica& replica) {
  return absl::FormatDuration(absl::Trunc(absl::Microseconds(replica.write_micros()), absl::Milliseconds(1)));
}

// A peer has a row for each of its services, but one certificate. The keys are the endpoints.
std::map<std::string, Problem> ProblemsOfCertificates(const GetClusterStatusResponse& status) {
  std::map<std::string, Problem> problems;
  for (const ServiceStatus& process : status.services()) {
    if (!process.has_certificate_expiry() || !status.has_time()) continue;
    std::optional<Problem> problem = ProblemOfCertificate(process.endpoint().empty() ? kNoEndpoint : process.endpoint(),
                                                          absl::FromUnixSeconds(process.certificate_expiry().seconds()),
                                                          absl::FromUnixSeconds(status.time().seconds()));
    if (problem) problems.emplace(process.endpoint(), *std::move(problem));
  }
  return problems;
}

std::set<std::string> EndpointsWithExpiredCertificate(const GetClusterStatusResponse& status) {
  std::set<std::string> expired;
  for (const auto& [endpoint, problem] : ProblemsOfCertificates(status)) {
    if (problem.code == "certificate_expired") expired.insert(endpoint);
  }
  return expired;
}

// The other ailments have problems of their own, because they also befall a log that has one replica.
void LookAtAilments(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  const std::set<std::string> expired = EndpointsWithExpiredCertificate(status);
  for (const ShardReplicas& replicas : status.replicas()) {
    for (const Replica& replica : replicas.replicas()) {
      Arguments arguments = {{"replica", absl::StrCat(replica.id())}, {"endpoint", replica.endpoint()}};
      if (Has(replica, log::Ailment::kSlowDisk)) {
        arguments["amount"] = WriteTimeText(replica);
        problems.push_back(OfLog("replica_slow_disk", replicas.shard(), std::move(arguments)));
      } else if (Has(replica, log::Ailment::kNetwork) && !expired.contains(replica.endpoint())) {
        problems.push_back(OfLog("replica_bad_network", replicas.shard(), std::move(arguments)));
      }
    }
  }
}

// When no replica of the offset service answers, none reports the others.
void LookForOffsetService(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  if (ReplicasOf(status, kOffsetLog) != nullptr) return;
  bool named = false;
  for (const ServiceStatus& process : status.services()) {
    if (process.role() != kOffsetLog) continue;
    if (process.serving()) return;
    named = true;
  }
  if (named) problems.push_back(OfLog("offset_away", kOffsetLog));
}

// Only a leader can fill or replace a replica, so without one that is no advice.
std::string_view CodeOfSilent(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  const ShardReplicas* const replicas = ReplicasOf(status, process.log());
  if (process.replica() == 0 || replicas == nullptr || !Voters(status, *replicas).has_leader) return "process_silent";
  return MemberOf(*replicas, process.replica()) == nullptr ? "replica_not_back" : "replica_silent";
}

// It has some entries, so it has found its leader.
bool IsCopying(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  const ShardReplicas* const replicas = ReplicasOf(status, process.log());
  const Replica* const member = replicas == nullptr ? nullptr : MemberOf(*replicas, process.replica());
  return member != nullptr && member->role() == v1::REPLICA_ROLE_LEARNER && member->active() && member->matched() > 0 &&
         member->lag() > 0 && !IsFull(*member);
}

std::string_view CodeOfNotServing(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  if (HasCause(process, Reason::kLogContradicted)) return "replica_contradicted";
  if (HasCause(process, Reason::kLogSetBack)) return "replica_set_back";
  return IsCopying(status, process) ? "replica_copying" : "process_not_serving";
}

// Empty for other reasons.
std::string_view CodeOfLack(Reason reason) {
  if (reason == Reason::kShortage) return "short_of_resources";
  return reason == Reason::kCrowded ? "too_many_connections" : "";
}

// Whether the process serves or not. A peer has a row for each of its services, but one set of limits.
void LookAtLimits(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  std::set<std::string> named;
  for (const ServiceStatus& process : status.services()) {
    for (const v1::ProblemCause& cause : process.causes()) {
      const std::string_view code = CodeOfLack(ReasonOfCause(cause));
      if (!code.empty() && named.insert(process.endpoint()).second)
        problems.push_back(MakeProblem(code, {{"endpoint", process.endpoint()}, {"detail", cause.detail()}}));
    }
  }
  // A process without descriptors may be unable to answer, but its leader has heard it.
  for (const ShardReplicas& replicas : status.replicas()) {
    for (const Replica& replica : replicas.replicas()) {
      if (!Has(replica, log::Ailment::kShortage) || !named.insert(replica.endpoint()).second) continue;
      const std::string detail = absl::StrCat("a write of ", NameOfLog(replicas.shard()), " waits for them");
      problems.push_back(MakeProblem("short_of_resources", {{"endpoint", replica.endpoint()}, {"detail", detail}}));
    }
  }
}

void LookAtServing(const ServiceStatus& process, std::vector<Problem>& problems) {
  for (const v1::ProblemCause& cause : process.causes()) {
    const Reason reason = ReasonOfCause(cause);
    if (reason == Reason::kStorageFails) {
      problems.push_back(OfProcess("object_storage_fails", process, cause.detail()));
    } else if (reason == Reason::kLogDamaged) {
      problems.push_back(OfProcess("log_damaged", process, cause.detail()));
    } else if (IsUnreached(cause)) {
      problems.push_back(OfProcess("cannot_reach", process, cause.detail()));
    } else if (reason == Reason::kIssuerAway) {
      Arguments arguments = OfProcess("issuer_away", process, cause.detail()).arguments;
      arguments["issuer"] = cause.issuer();
      problems.push_back(MakeProblem("issuer_away", std::move(arguments)));
    } else if (reason == Reason::kRightsDoubtful) {
      Problem doubt = MakeProblem("rights_doubtful", {{"detail", cause.detail()}});
      // All processes have the same file.
      if (std::ranges::count(problems, doubt.text, &Problem::text) == 0) problems.push_back(std::move(doubt));
    } else if (CodeOfLack(reason).empty()) {
      problems.push_back(OfProcess("file_refused", process, cause.detail()));
    }
  }
}

void LookAtProcesses(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const auto& [endpoint, problem] : ProblemsOfCertificates(status)) problems.push_back(problem);
  const std::set<std::string> expired = EndpointsWithExpiredCertificate(status);
  for (const ServiceStatus& process : status.services()) {
    // The advice for a silent process is to start or replace it, but this one runs.
    if (!Answers(process) && expired.contains(process.endpoint())) continue;
    if (process.presence() == v1::PRESENCE_NEVER_SEEN) {
      problems.push_back(OfProcess("never_seen", process, ""));
    } else if (!Answers(process)) {
      problems.push_back(OfProcess(CodeOfSilent(status, process), process, process.problem()));
    } else if (process.serving()) {
      LookAtServing(process, problems);
    } else if (!HasCause(process, Reason::kAwaitsMigration)) {
      problems.push_back(OfProcess(CodeOfNotServing(status, process), process, process.problem()));
    }
    if (!process.copies().empty())
      problems.push_back(OfProcess("replica_copied", process, absl::StrJoin(process.copies(), " and ")));
  }
}

void LookAtAccess(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  std::set<std::string> open;
  for (const ServiceStatus& process : status.services()) {
    if (process.open()) open.insert(process.endpoint().empty() ? kNoEndpoint : process.endpoint());
  }
  if (!open.empty()) problems.push_back(MakeProblem("open_to_everybody", {{"endpoints", absl::StrJoin(open, ", ")}}));
}

// A peer has a row for each of its logs, but one clock.
void LookAtClocks(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  std::map<std::string, int64_t> ahead;
  for (const ServiceStatus& process : status.services()) {
    if (process.clock_ahead_seconds() != 0) ahead.emplace(process.endpoint(), process.clock_ahead_seconds());
  }
  for (const auto& [endpoint, seconds] : ahead) {
    problems.push_back(
        MakeProblem("clock_differs", {{"endpoint", endpoint},
                                      {"seconds", absl::StrCat(seconds)},
                                      {"amount", absl::FormatDuration(absl::AbsDuration(absl::Seconds(seconds)))},
                                      {"direction", seconds > 0 ? "ahead of" : "behind"}}));
  }
}

// Accepting the loss of a shard that is there would give up what it is about to say.
Problem WaitFor(const GetClusterStatusResponse& status, std::string_view code, const std::string& shard,
                Arguments arguments = {}) {
  Problem problem = OfLog(code, shard, std::move(arguments));
  if (std::ranges::any_of(status.services(), [&shard](const auto& one) { return one.log() == shard && Answers(one); }))
    problem.remedy =
        "that shard is there, and answers within seconds once it serves; if it does not serve, see its problem";
  return problem;
}

Problem SetAside(const v1::Deleted& deleted, const Arguments& arguments) {
  Problem problem = MakeProblem("set_aside", arguments);
  if (deleted.is_group() || deleted.has_channels()) return problem;
  absl::StrAppend(&problem.remedy, ". To give its waiting messages to the present topic, run `fulmarctl topic merge ",
                  deleted.name(), " --id ", deleted.id(), "`");
  return problem;
}

void LookAtLosses(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const ServiceStatus& process : status.services()) {
    const std::map<std::string, google::protobuf::Timestamp> lost(process.lost_data().begin(),
                                                                  process.lost_data().end());  // in a steady order
    for (const auto& [log, noticed] : lost)
      problems.push_back(OfLog("data_lost", log, {{"time", TimeText(noticed.seconds())}}));
    for (const std::string& shard : process.awaited_shards())
      problems.push_back(WaitFor(status, "offset_recovering", shard));
    for (const v1::Deleted& deleted : process.stuck_deletions()) {
      const Arguments arguments = {{"kind", deleted.is_group() ? "group" : "topic"},
                                   {"name", deleted.name()},
                                   {"id", absl::StrCat(deleted.id())}};
      problems.push_back(deleted.awaited_shards().empty()
                             ? SetAside(deleted, arguments)
                             : WaitFor(status, "name_reserved", deleted.awaited_shards(0), arguments));
    }
  }
}

// One replica of a log is backed up, and that may be one that does not answer.
void LookAtBackups(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  if (std::ranges::none_of(status.services(), &ServiceStatus::backed_up)) return;
  std::map<std::string, bool> may_have_one;
  for (const ServiceStatus& process : status.services()) {
    if (!process.log().empty()) may_have_one[process.log()] |= !process.has_backed_up() || process.backed_up();
  }
  for (const auto& [log, has] : may_have_one) {
    if (!has) problems.push_back(OfLog("never_backed_up", log));
  }
}

// A log with one replica and a single registry are left out: whoever runs those does not count on surviving a failure.
void LookAtZones(const GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  for (const ShardReplicas& replicas : status.replicas()) {
    const Voters voters(status, replicas);
    std::map<std::string, size_t> zones;
    for (const ServiceStatus* const voter : voters.there) ++zones[voter->zone()];
    for (const auto& [zone, there] : zones) {
      if (zone.empty() || voters.count < 2 || voters.count - there >= voters.majority()) continue;
      problems.push_back(
          OfVoters("zone_stops_log", replicas.shard(), voters, {{"zone", zone}, {"there", absl::StrCat(there)}}));
    }
  }
  std::map<std::string, size_t> of_registries;
  const bool has_zones = std::ranges::any_of(status.services(), [](const auto& one) { return !one.zone().empty(); });
  for (const ServiceStatus& process : status.services()) {
    if (process.role() == "registry") ++of_registries[process.zone()];
    if (has_zones && Answers(process) && process.zone().empty())
      problems.push_back(OfProcess("zone_unknown", process, ""));
  }
  if (of_registries.size() != 1) return;
  if (const auto& [zone, there] = *of_registries.begin(); !zone.empty() && there > 1)
    problems.push_back(MakeProblem("zone_has_all_registries", {{"zone", zone}, {"there", absl::StrCat(there)}}));
}

// Of a replica that would go: why the others could not go on.
std::string NeededBy(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  const std::string log = NameOfLog(process.log());
  const ShardReplicas* const replicas = ReplicasOf(status, process.log());
  if (replicas == nullptr) return absl::StrCat("nobody knows the replicas of ", log);
  const Voters voters(status, *replicas);
  if (std::find(voters.there.begin(), voters.there.end(), &process) == voters.there.end()) return "";  // a learner
  if (voters.count == 1) return absl::StrCat(log, " has no other replica");
  if (replicas->changing()) return absl::StrCat("the replicas of ", log, " are being changed");
  size_t others = 0;
  std::string unfit;
  for (const ServiceStatus* other : voters.there) {
    if (other == &process) continue;
    const Replica& replica = *MemberOf(*replicas, other->replica());
    if (IsFull(replica)) {
      absl::StrAppend(&unfit, "; the disk of replica ", replica.id(), " is full");
    } else if (Has(replica, log::Ailment::kNetwork)) {
      absl::StrAppend(&unfit, "; the others cannot rely on reaching replica ", replica.id());
    } else if (other->serving() && !replica.lag_unknown() && (!voters.has_leader || replica.lag() < kSmallLag)) {
      ++others;
    }
  }
  if (others >= voters.majority()) return "";
  return absl::StrCat(log, " needs it: of the other replicas, ", others, others == 1 ? " is" : " are",
                      " up to date, and ", voters.majority(), " must be", unfit);
}

}  // namespace

bool IsFull(const Replica& replica) {
  return replica.disk_full() || (replica.has_free_disk_bytes() && replica.free_disk_bytes() < kNoSpace);
}

std::string AilmentText(const Replica& replica) {
  if (Has(replica, log::Ailment::kSlowDisk)) return "slow disk: a write takes up to " + WriteTimeText(replica);
  if (Has(replica, log::Ailment::kNetwork))
    return "bad network: large messages get lost, or its certificate has expired";
  if (Has(replica, log::Ailment::kDamage)) return "its log is damaged";
  if (Has(replica, log::Ailment::kNoRoom)) return "too little disk space to lead";
  if (Has(replica, log::Ailment::kClock)) return "its clock is wrong";
  if (Has(replica, log::Ailment::kShortage)) return "it lacks file descriptors or memory";
  return replica.ailment();
}

std::string NameOf(const ServiceStatus& process) {
  const std::string at = process.endpoint().empty() ? "" : absl::StrCat(" at ", process.endpoint());
  if (process.log().empty())
    return absl::StrCat(process.role() == kOffsetLog ? "the offset service" : process.role(), at);
  if (process.replica() == 0) return absl::StrCat("a broker of ", process.log(), at);
  return absl::StrCat("replica ", process.replica(), " of ", NameOfLog(process.log()), at);
}

std::string StateOf(const GetClusterStatusResponse& status, const ServiceStatus& process) {
  if (process.presence() == v1::PRESENCE_SILENT) return "SILENT";
  if (process.presence() == v1::PRESENCE_NEVER_SEEN) return "never seen";
  if (!process.serving()) return "NOT SERVING";
  for (const ShardReplicas& replicas : status.replicas()) {
    if (replicas.shard() != process.log()) continue;
    for (const Replica& replica : replicas.replicas()) {
      if (replica.id() != process.replica()) continue;
      if (replica.role() == v1::REPLICA_ROLE_LEADER) return "leader";
      return replica.role() == v1::REPLICA_ROLE_LEARNER ? "learner" : "follower";
    }
    return "waits to be added";
  }
  return "serving";
}

void SortWorstFirst(std::vector<Problem>& problems) {
  std::stable_sort(problems.begin(), problems.end(),
                   [](const Problem& left, const Problem& right) { return left.severity > right.severity; });
}

std::vector<Problem> ProblemsOf(const GetClusterStatusResponse& status) {
  std::vector<Problem> problems;
  LookForMigrations(status, problems);
  LookAtLogs(status, problems);
  LookAtShards(status, problems);
  LookForOffsetService(status, problems);
  LookAtLosses(status, problems);
  LookAtLimits(status, problems);
  LookAtAilments(status, problems);
  LookAtProcesses(status, problems);
  LookAtFreeSpace(status, problems);
  LookAtClocks(status, problems);
  LookAtAccess(status, problems);
  LookAtFormatVersions(status, problems);
  LookAtZones(status, problems);
  LookAtBackups(status, problems);
  SortWorstFirst(problems);
  return problems;
}

std::optional<Problem> ProblemOfCertificate(const std::string& endpoint, absl::Time expiry, absl::Time now) {
  if (expiry - now > kExpiresSoon) return std::nullopt;
  return MakeProblem(expiry <= now ? "certificate_expired" : "certificate_expires",
                     {{"endpoint", endpoint}, {"time", TimeText(absl::ToUnixSeconds(expiry))}});
}

bool MayComeOfBeingCutOff(std::string_view code) {
  return code == "shard_without_majority" || code == "offset_without_majority" || code == "shard_away" ||
         code == "offset_away" || code == "no_broker";
}

std::set<std::string> CutOffEndpoints(const GetClusterStatusResponse& isolated, const GetClusterStatusResponse& whole) {
  std::set<std::string> running, cut_off;
  for (const ServiceStatus& process : isolated.services()) {
    if (Answers(process)) running.insert(process.endpoint());
  }
  for (const ServiceStatus& process : whole.services()) {
    const bool is_apart = !Answers(process) || std::ranges::any_of(process.causes(), IsUnreached);
    if (is_apart && running.contains(process.endpoint())) cut_off.insert(process.endpoint());
  }
  return cut_off;
}

bool IsArchiveGroup(std::string_view name) { return name.starts_with("fulmar-archive"); }

std::vector<Problem> ProblemsOfArchive(const v1::DescribeGroupResponse& group, absl::Time now) {
  const std::string& name = group.group().name();
  std::set<std::string> hosts;
  for (const std::string& client : group.client_ids())
    if (RoleOfClient(client) == ClientRole::kStalledArchive) hosts.emplace(HostOfClient(client));
  if (!hosts.empty()) return {MakeProblem("archive_stalled", {{"group", name}, {"host", absl::StrJoin(hosts, ", ")}})};
  int64_t lag = 0;
  absl::Duration age;
  for (const v1::GroupQueueState& queue : group.queues()) {
    lag += queue.lag();
    if (queue.has_oldest_unconsumed())
      age = std::max(age, now - absl::FromUnixSeconds(queue.oldest_unconsumed().seconds()));
  }
  if (age < kArchiveIsBehind) return {};
  return {MakeProblem("archive_behind", {{"group", name},
                                         {"lag", absl::StrCat(lag)},
                                         {"age", absl::FormatDuration(absl::Trunc(age, absl::Minutes(1)))}})};
}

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
  for (const v1::ShardStatus& shard : status.shards())  // standalone: the shard is the process
    if (shard.endpoint() == node && !found) reasons.push_back(absl::StrCat(shard.name(), " has no other replica"));
  if (!found && reasons.empty())
    return absl::NotFoundError(
        absl::StrCat("no process of this cluster has the address ", node, "; `fulmarctl cluster status` lists them"));
  return reasons;
}

}  // namespace fulmar::admin
