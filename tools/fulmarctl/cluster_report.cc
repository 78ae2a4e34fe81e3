#include "tools/fulmarctl/cluster_report.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/insight/findings.h"
#include "tools/fulmarctl/insight_commands.h"

namespace fulmar::ctl {
namespace {

absl::Status LookAtArchives(Session& session, std::vector<admin::Problem>& problems) {
  using Stub = admin::v1::AdminService::Stub;
  FULMAR_ASSIGN_OR_RETURN(const auto groups, CallAdmin(session, &Stub::ListGroups, admin::v1::ListGroupsRequest()));
  for (const admin::v1::Group& group : groups.groups()) {
    if (!admin::IsArchiveGroup(group.name())) continue;
    admin::v1::DescribeGroupRequest request;
    request.set_name(group.name());
    FULMAR_ASSIGN_OR_RETURN(const auto described, CallAdmin(session, &Stub::DescribeGroup, request));
    for (admin::Problem& problem : admin::ProblemsOfArchive(described, absl::Now()))
      problems.push_back(std::move(problem));
  }
  return absl::OkStatus();
}

absl::StatusOr<ClusterReport> AskForReport(Session& session) {
  FULMAR_ASSIGN_OR_RETURN(const auto status, CallAdmin(session, &admin::v1::AdminService::Stub::GetClusterStatus,
                                                       admin::v1::GetClusterStatusRequest()));
  return ClusterReport{status, AllProblems(session, status)};
}

absl::StatusOr<admin::v1::GetHealthResponse> AskForHealth(Session& session) {
  return CallInsight(session, &InsightStub::GetHealth, admin::v1::GetHealthRequest());
}

// A problem has the same code and arguments in a status and in the health.
struct Subject {
  std::string_view code, endpoint;
};
Subject SubjectOf(const admin::Problem& problem) {
  const auto endpoint = problem.arguments.find("endpoint");
  return {problem.code, endpoint == problem.arguments.end() ? std::string_view() : endpoint->second};
}
Subject SubjectOf(const admin::v1::Finding& finding) {
  return {finding.code(), insight::ArgumentOf(finding, "endpoint")};
}

auto MissedParts(const ClusterReport& report) {
  return std::ranges::count_if(report.problems, admin::MayComeOfBeingCutOff, &admin::Problem::code);
}
auto MissedParts(const admin::v1::GetHealthResponse& health) {
  return std::ranges::count_if(health.problems(), admin::MayComeOfBeingCutOff, &admin::v1::Finding::code);
}

// Returns the best answer of the other endpoints, if it misses less of the cluster than `first` does.
template <class Answer>
std::optional<Answer> AskOthers(const Session& session, absl::StatusOr<Answer> (*ask)(Session&), const Answer& first) {
  std::optional<Answer> best;
  SessionOptions options = session.options();
  for (const std::string& endpoint : session.options().other_endpoints) {
    const auto missed = MissedParts(best ? *best : first);
    if (missed == 0 || !EndpointAnswers(options, endpoint)) continue;
    options.endpoint = endpoint;
    Session other(options);
    absl::StatusOr<Answer> answer = ask(other);
    if (answer.ok() && MissedParts(*answer) < missed) best = *std::move(answer);
  }
  return best;
}

// Removes the problems that only come of these servers being cut off, and returns one for each server in their place.
template <class Problems>
std::vector<admin::Problem> TakeCutOff(const std::set<std::string>& endpoints, Problems& problems) {
  std::vector<admin::Problem> cut_off;
  for (const std::string& endpoint : endpoints) {
    const auto is_symptom = [&endpoint](const auto& problem) {
      const auto [code, at] = SubjectOf(problem);
      return at == endpoint && (code == "process_silent" || code == "replica_silent" || code == "cannot_reach");
    };
    // Without a symptom, the answer names the cause already, such as an expired certificate.
    if (std::ranges::none_of(problems, is_symptom)) continue;
    problems.erase(std::remove_if(problems.begin(), problems.end(), is_symptom), problems.end());
    cut_off.push_back(admin::MakeProblem("cut_off", {{"endpoint", endpoint}}));
  }
  return cut_off;
}

}  // namespace

std::vector<admin::Problem> AllProblems(Session& session, const admin::v1::GetClusterStatusResponse& status) {
  std::vector<admin::Problem> problems = admin::ProblemsOf(status);
  // While a part is down, further questions would only wait for it.
  if (status.shards().empty() || (!problems.empty() && problems.front().severity == admin::Severity::kDown))
    return problems;
  if (const absl::Status looked = LookAtArchives(session, problems); !looked.ok())
    problems.push_back(admin::MakeProblem("archives_unknown", {{"detail", std::string(looked.message())}}));
  admin::SortWorstFirst(problems);
  return problems;
}

absl::StatusOr<ClusterReport> ReportOfCluster(Session& session) {
  FULMAR_ASSIGN_OR_RETURN(ClusterReport first, AskForReport(session));
  std::optional<ClusterReport> whole = AskOthers(session, AskForReport, first);
  if (!whole) return first;
  const auto cut_off = TakeCutOff(admin::CutOffEndpoints(first.status, whole->status), whole->problems);
  whole->problems.insert(whole->problems.begin(), cut_off.begin(), cut_off.end());
  admin::SortWorstFirst(whole->problems);
  return *std::move(whole);
}

absl::StatusOr<admin::v1::GetHealthResponse> HealthOfCluster(Session& session) {
  FULMAR_ASSIGN_OR_RETURN(admin::v1::GetHealthResponse first, AskForHealth(session));
  std::optional<admin::v1::GetHealthResponse> whole = AskOthers(session, AskForHealth, first);
  if (!whole) return first;
  insight::Findings& problems = *whole->mutable_problems();
  for (const admin::Problem& problem : TakeCutOff(admin::CutOffEndpoints(first.status(), whole->status()), problems))
    *problems.Add() = insight::FindingOf(problem);
  for (admin::v1::Finding& problem : problems) problem.clear_part_of();  // The places have changed.
  insight::SortAndFold(problems);
  return *std::move(whole);
}

}  // namespace fulmar::ctl
