#include "tools/fulmarctl/production_checks.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tools/fulmarctl/commands.h"

namespace fulmar::ctl::doctor {
namespace {

using admin::v1::GetClusterStatusResponse;
using Names = std::set<std::string>;
using Stub = admin::v1::AdminService::Stub;

constexpr int kLeastVoters = 3;

// `lacking` names the logs that miss the item.
Finding FindingOf(const Names& lacking, std::string_view good, std::string_view bad, std::string advice) {
  if (lacking.empty()) return {Verdict::kGood, std::string(good)};
  return {Verdict::kBad, absl::StrCat(bad, ": ", absl::StrJoin(lacking, ", ")), std::move(advice)};
}

Finding CheckReplicas(const GetClusterStatusResponse& status, Names logs) {
  const auto votes = [](const admin::v1::Replica& one) { return one.role() != admin::v1::REPLICA_ROLE_LEARNER; };
  for (const admin::v1::ShardReplicas& log : status.replicas()) {
    if (std::ranges::count_if(log.replicas(), votes) >= kLeastVoters) logs.erase(log.shard());
  }
  return FindingOf(logs, "every log has three replicas or more", "these logs have fewer than three replicas",
                   "run three peers, or set the chart's replicas to 3 (docs/deploy.md)");
}

Finding CheckBackups(const GetClusterStatusResponse& status, Names logs) {
  for (const admin::v1::ServiceStatus& process : status.services()) {
    if (process.backed_up()) logs.erase(process.log());
  }
  return FindingOf(logs, "every log has been backed up", "no backup is known of these logs",
                   "run `fulmar backup`, and schedule it (docs/backup.md)");
}

// A shard tells its limit when one of its topics is described.
Finding CheckBounds(Session& session, const GetClusterStatusResponse& status) {
  Names unasked, unbounded;
  for (const admin::v1::ShardStatus& shard : status.shards()) unasked.insert(shard.name());
  const auto listed = CallAdmin(session, &Stub::ListTopics, admin::v1::ListTopicsRequest());
  for (int i = 0; listed.ok() && i < listed->topics_size(); ++i) {
    const admin::v1::Topic& topic = listed->topics(i);
    if (std::ranges::none_of(topic.shards(), [&](const std::string& one) { return unasked.contains(one); })) continue;
    admin::v1::DescribeTopicRequest request;
    request.set_name(topic.name());
    const auto described = CallAdmin(session, &Stub::DescribeTopic, request);
    if (!described.ok()) continue;
    for (const admin::v1::ShardRetention& retention : described->shard_retentions()) {
      unasked.erase(retention.shard());
      if (retention.server_bytes() == 0) unbounded.insert(retention.shard());
    }
  }
  if (unbounded.empty() && !unasked.empty())
    return FindingOf(unasked, "", "the size limits of these shards are not known",
                     "run `fulmarctl cluster check` first");
  return FindingOf(unbounded, "every shard has a size limit", "these shards can fill their disks",
                   "set broker.retention.bytes to two thirds of the volume");
}

Finding CheckUsers(SessionOptions options) {
  options.access_key.clear();
  options.token = nullptr;
  Session stranger(std::move(options));
  const absl::Status answer = CallAdmin(stranger, &Stub::ListTopics, admin::v1::ListTopicsRequest()).status();
  if (absl::IsUnauthenticated(answer) || absl::IsPermissionDenied(answer))
    return {Verdict::kGood, "administration needs credentials"};
  if (!answer.ok()) return {Verdict::kBad, absl::StrCat("a call without credentials has failed: ", answer.message())};
  return {Verdict::kBad, "callers without credentials may look into the cluster",
          "set security.acl, and give `anonymous` neither `view` nor `admin` (docs/security.md)"};
}

}  // namespace

std::vector<Finding> CheckForProduction(Session& session, bool takes_plaintext) {
  const auto status = CallAdmin(session, &Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest());
  if (!status.ok())
    return {{Verdict::kBad, absl::StrCat("the cluster does not say how it is set up: ", status.status().message())}};
  Names logs = {"offset"};
  for (const admin::v1::ShardStatus& shard : status->shards()) logs.insert(shard.name());
  const Finding tls = takes_plaintext ? Finding{Verdict::kBad, "the endpoint accepts plaintext",
                                                "set a certificate, and server.tls.mode to only (docs/security.md)"}
                                      : Finding{Verdict::kGood, "the endpoint accepts only TLS"};
  return {CheckReplicas(*status, logs), tls, CheckUsers(session.options()), CheckBounds(session, *status),
          CheckBackups(*status, logs)};
}

}  // namespace fulmar::ctl::doctor
