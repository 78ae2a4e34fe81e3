// One file with everything that the administration of a cluster says, for whoever helps from afar. The API holds no
// secrets and no messages.

#include <google/protobuf/util/json_util.h>
#include <sys/stat.h>

#include <fstream>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/str_cat.h"
#include "fulmar/version.h"
#include "services/common/grpc/json_options.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/cluster_report.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using nlohmann::ordered_json;

constexpr int kMostGroups = 500;  // that are described, too

// What the server answers, or why it does not. `failed` keeps the first error.
template <class Request, class Response>
ordered_json Answer(Session& session, absl::Status& failed,
                    grpc::Status (AdminService::Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                    const Request& request, Response* answer = nullptr) {
  const absl::StatusOr<Response> said = CallAdmin(session, method, request);
  failed.Update(said.status());
  if (!said.ok()) return ordered_json::object({{"error", std::string(said.status().message())}});
  if (answer != nullptr) *answer = *said;
  std::string text;
  if (!google::protobuf::util::MessageToJsonString(*said, &text, common::JsonWithAllFields()).ok())
    return ordered_json::object({{"error", "the answer cannot be written as JSON"}});
  return ordered_json::parse(text, nullptr, /*allow_exceptions=*/false);
}

ordered_json Collect(Session& session, absl::Status& failed) {
  admin::v1::GetClusterStatusResponse status;
  admin::v1::ListGroupsResponse groups;
  ordered_json out = {{"made", TimeText(absl::Now())},
                      {"fulmarctl", absl::StrCat(Version(), " (", Revision(), ")")},
                      {"endpoint", session.options().endpoint}};
  out["status"] =
      Answer(session, failed, &AdminService::Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest(), &status);
  out["troubles"] = ordered_json::array();
  for (const admin::Problem& problem : AllProblems(session, status))
    out["troubles"].push_back({{"what", problem.text}, {"remedy", problem.remedy}, {"code", problem.code}});
  out["replicas"] = Answer(session, failed, &AdminService::Stub::ListReplicas, admin::v1::ListReplicasRequest());
  out["topics"] = Answer(session, failed, &AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest());
  out["groups"] = Answer(session, failed, &AdminService::Stub::ListGroups, admin::v1::ListGroupsRequest(), &groups);
  absl::Status described;  // a shard that is away would let each group wait
  out["groupStates"] = ordered_json::object();
  common::ProgressLines progress("support-bundle");
  for (const admin::v1::Group& group : groups.groups()) {
    progress.Count(static_cast<int64_t>(out["groupStates"].size()), "groups described");
    if (out["groupStates"].size() == kMostGroups || absl::IsUnavailable(described) ||
        absl::IsDeadlineExceeded(described))
      break;
    admin::v1::DescribeGroupRequest request;
    request.set_name(group.name());
    out["groupStates"][group.name()] = Answer(session, described, &AdminService::Stub::DescribeGroup, request);
  }
  failed.Update(described);
  return out;
}

// Events of servers only: any other file might have anything in it.
absl::Status AddLog(const std::string& path, ordered_json& out) {
  std::ifstream file(path);
  if (!file) return absl::NotFoundError(absl::StrCat("cannot read ", path));
  ordered_json lines = ordered_json::array();
  for (std::string line; std::getline(file, line);) {
    ordered_json event = ordered_json::parse(line, nullptr, /*allow_exceptions=*/false);
    if (event.is_object() && event.contains("event")) lines.push_back(std::move(event));
  }
  out["logs"][path] = std::move(lines);
  return absl::OkStatus();
}

struct BundleArguments {
  std::string path;
  std::vector<std::string> logs;
};

absl::Status MakeBundle(Session& session, const BundleArguments& arguments, bool json) {
  absl::Status failed;
  ordered_json bundle = Collect(session, failed);
  for (const std::string& log : arguments.logs)
    if (absl::Status added = AddLog(log, bundle); !added.ok()) return added;
  umask(077);  // names of topics and clients are not everybody's business
  std::ofstream file(arguments.path);
  file << bundle.dump(1) << "\n";
  file.close();
  if (!file) return absl::UnknownError(absl::StrCat("cannot write ", arguments.path));
  if (!failed.ok()) {
    const char* const state =
        bundle["status"].contains("error") ? " lacks the status of the cluster: " : " was written, but is incomplete: ";
    return absl::Status(failed.code(), absl::StrCat(arguments.path, state, failed.message()));
  }
  if (json)
    std::cout << ordered_json::object({{"file", arguments.path}}).dump() << "\n";
  else
    std::cout << arguments.path
              << " has names of topics, groups, clients and servers, but no messages and no secrets\n";
  return absl::OkStatus();
}

}  // namespace

void AddSupportCommand(CLI::App& app, Invocation& invocation) {
  auto arguments = std::make_shared<BundleArguments>();
  CLI::App* support = app.add_subcommand(
      "support-bundle",
      "Write the state of the cluster into one file for those who help you: without messages and secrets");
  support->add_option("FILE", arguments->path, "The file to write")->required();
  support->add_option("--log", arguments->logs, "Add the events of this server log (may be repeated)")
      ->check(CLI::ExistingFile);
  support->callback([&invocation, arguments] {
    invocation.run = [&invocation, arguments](Session& session) {
      return MakeBundle(session, *arguments, invocation.json);
    };
  });
}

}  // namespace fulmar::ctl
