#include "services/admin/finalizing.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/cluster_problems.h"
#include "services/common/base/format_version.h"

namespace fulmar::admin {
namespace {

bool HasAnswered(const v1::ServiceStatus& process) {
  return process.presence() != v1::PRESENCE_SILENT && process.presence() != v1::PRESENCE_NEVER_SEEN;
}

}  // namespace

uint32_t FormatVersionOfCluster(const v1::GetClusterStatusResponse& status) {
  uint32_t version = 0;
  for (const v1::ShardStatus& shard : status.shards()) {
    if (shard.serving()) version = std::max(version, shard.format_version());
  }
  for (const v1::ServiceStatus& process : status.services()) {
    if (process.role() == "offset") version = std::max(version, process.format_version());
  }
  return version;
}

absl::Status CheckAllKnowFormat(const v1::GetClusterStatusResponse& status, uint32_t version) {
  if (const uint32_t now = FormatVersionOfCluster(status); now != 0 && now < kOldestRunningFormat) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster has format version ", now, ", and needs version ", kOldestRunningFormat,
        " first. Either run version 0.4.0 on all servers and finalise there, or stop all servers and start this "
        "program on them with --migrate"));
  }
  std::vector<std::string> reasons;
  for (const v1::ServiceStatus& process : status.services()) {
    // A registry that nobody has ever reached may be one that is to come later, and it keeps no data.
    if (process.presence() == v1::PRESENCE_SILENT) reasons.push_back(absl::StrCat(NameOf(process), " does not answer"));
    if (HasAnswered(process) && process.newest_format_version() < version)
      reasons.push_back(absl::StrCat(NameOf(process), " runs an older program"));
  }
  for (const v1::ShardStatus& shard : status.shards()) {
    if (!shard.serving()) reasons.push_back(absl::StrCat(shard.name(), " does not serve"));
    if (shard.serving() && shard.format_version() < version && !shard.problem().empty())
      reasons.push_back(absl::StrCat(shard.name(), " has a problem to end first: ", shard.problem()));
  }
  if (status.shards().empty()) reasons.emplace_back("this server knows no shard, so ask a registry or a broker");
  if (reasons.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the cluster gets format version ", version,
                   " only while all its processes run a program that knows it: ", absl::StrJoin(reasons, "; ")));
}

std::vector<std::string> LogsBelowFormat(const v1::GetClusterStatusResponse& status, uint32_t version) {
  std::vector<std::string> names;
  for (const v1::ShardStatus& shard : status.shards()) {
    if (shard.format_version() < version) names.push_back(shard.name());
  }
  for (const v1::ServiceStatus& process : status.services()) {
    if (HasAnswered(process) && !process.log().empty() && process.format_version() < version)
      names.push_back(NameOf(process));
  }
  return names;
}

void LookAtFormatVersions(const v1::GetClusterStatusResponse& status, std::vector<Problem>& problems) {
  const uint32_t version = FormatVersionOfCluster(status);
  if (version == 0) return;
  uint32_t all_know = UINT32_MAX;
  for (const v1::ServiceStatus& process : status.services()) {
    if (!HasAnswered(process)) continue;
    all_know = std::min(all_know, process.newest_format_version());
    if (process.newest_format_version() >= version) continue;
    problems.push_back(MakeProblem("process_too_old", {{"process", NameOf(process)},
                                                       {"role", process.role()},
                                                       {"endpoint", process.endpoint()},
                                                       {"version", absl::StrCat(version)}}));
  }
  if (all_know == UINT32_MAX || all_know <= version) return;
  // These programs cannot finalise an old format, and the status says that it awaits its migration.
  if (version < kOldestRunningFormat && all_know > kOldestRunningFormat) return;
  problems.push_back(
      MakeProblem("upgrade_not_finalized", {{"version", absl::StrCat(version)}, {"newest", absl::StrCat(all_know)}}));
}

}  // namespace fulmar::admin
