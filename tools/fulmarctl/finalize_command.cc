#include <iostream>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/admin/finalizing.h"
#include "services/common/base/format_version.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/commands.h"

namespace fulmar::ctl {
namespace {

absl::Status WaitForFormat(Session& session, uint32_t version) {
  const absl::Time end = absl::Now() + (session.options().timeout_given ? session.options().timeout : absl::Minutes(1));
  while (true) {
    FULMAR_ASSIGN_OR_RETURN(const auto status, CallAdmin(session, &admin::v1::AdminService::Stub::GetClusterStatus,
                                                         admin::v1::GetClusterStatusRequest()));
    const std::vector<std::string> behind = admin::LogsBelowFormat(status, version);
    if (behind.empty()) return absl::OkStatus();
    if (absl::Now() >= end) {
      return absl::DeadlineExceededError(
          absl::StrCat("the cluster has format version ", version, ", but no confirmation has come from ",
                       absl::StrJoin(behind, " and "),
                       "; they follow by themselves when they run, and you can repeat this command to wait for that"));
    }
    absl::SleepFor(absl::Milliseconds(100));
  }
}

absl::Status Finalize(Session& session, bool json) {
  const auto answer =
      CallAdmin(session, &admin::v1::AdminService::Stub::FinalizeCluster, admin::v1::FinalizeClusterRequest());
  FULMAR_RETURN_IF_ERROR(answer.status());
  // A server of version 0.4.0 raises an older cluster to format version 4, which is the first half of its upgrade.
  if (answer->format_version() < kNewestFormatVersion) {
    const std::string next =
        absl::StrCat(session.options().endpoint, " runs an older program, which knows only format version ",
                     answer->format_version(), ". For version ", kNewestFormatVersion,
                     ", upgrade the servers one by one, and then run this command again");
    if (!answer->raised()) return absl::FailedPreconditionError(next);
    std::cerr << "note: " << next << "\n";
  }
  FULMAR_RETURN_IF_ERROR(WaitForFormat(session, answer->format_version()));
  if (json) {
    const nlohmann::ordered_json out = {{"formatVersion", answer->format_version()}, {"raised", answer->raised()}};
    std::cout << out.dump() << "\n";
  } else {
    std::cout << "the cluster " << (answer->raised() ? "now" : "already") << " has format version "
              << answer->format_version() << "\n";
  }
  return absl::OkStatus();
}

}  // namespace

void AddFinalizeCommand(CLI::App& cluster, Invocation& invocation) {
  const char* const help =
      "End an upgrade: switch to the newest format version. Afterwards, older programs cannot open the data";
  cluster.add_subcommand("finalize", help)->callback([&invocation] {
    invocation.run = [&invocation](Session& session) { return Finalize(session, invocation.json); };
  });
}

}  // namespace fulmar::ctl
