#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/finalizing.h"
#include "tools/fulmarctl/cluster_report.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::Problem;
using admin::Severity;
using admin::v1::AdminService;
using nlohmann::ordered_json;

ordered_json JsonOf(const admin::v1::ShardStatus& shard) {
  return {{"name", shard.name()},
          {"endpoint", shard.endpoint()},
          {"serving", shard.serving()},
          {"problem", shard.problem()},
          {"term", shard.term()},
          {"version", shard.version()},
          {"formatVersion", shard.format_version()},
          {"log",
           {{"firstIndex", shard.log().first_index()},
            {"lastIndex", shard.log().last_index()},
            {"committed", shard.log().committed()},
            {"applied", shard.log().applied()},
            {"bytes", shard.log().end_position() - shard.log().begin_position()},
            {"segmentFiles", shard.log().segment_files()},
            {"diskBytes", shard.log().disk_bytes()},
            {"pendingBytes", shard.log().pending_bytes()},
            {"spaceExhausted", shard.log().space_exhausted()}}},
          {"indexDiskBytes", shard.index_disk_bytes()},
          {"topics", shard.topics()},
          {"groups", shard.groups()},
          {"queues", shard.queues()},
          {"parkedReceives", shard.parked_receives()},
          {"inFlight", shard.in_flight()},
          {"clients", shard.clients()},
          {"undecidedTransactions", shard.undecided_transactions()},
          {"parkedTransactions", shard.parked_transactions()}};
}

void PrintJson(const admin::v1::GetClusterStatusResponse& status, const std::vector<Problem>& troubles, bool healthy) {
  ordered_json out = {{"healthy", healthy}, {"shards", ordered_json::array()}, {"services", ordered_json::array()}, {"troubles", ordered_json::array()}};
  for (const admin::v1::ShardStatus& shard : status.shards()) out["shards"].push_back(JsonOf(shard));
  for (const admin::v1::ServiceStatus& service : status.services()) {
    out["services"].push_back({{"role", service.role()},
                               {"endpoint", service.endpoint()},
                               {"serving", service.serving()},
                               {"problem", service.problem()},
                               {"version", service.version()},
                               {"formatVersion", service.format_version()},
                               {"newestFormatVersion", service.newest_format_version()},
                               {"zone", service.zone()},
                               {"log", service.log()},
                               {"replica", service.replica()},
                               {"state", admin::StateOf(status, service)}});
  }
  for (const Problem& trouble : troubles)
    out["troubles"].push_back({{"severity", SeverityText(trouble.severity)}, {"what", trouble.text}, {"remedy", trouble.remedy}, {"code", trouble.code}, {"arguments", trouble.arguments}});
  out["formatVersion"] = admin::FormatVersionOfCluster(status);
  std::cout << out.dump() << "\n";
}

void PrintShards(const admin::v1::GetClusterStatusResponse& status) {
  std::vector<std::vector<std::string>> rows;
  int64_t parked = 0;
  for (const admin::v1::ShardStatus& shard : status.shards()) {
    parked += shard.parked_transactions();
    rows.push_back({shard.name(), shard.endpoint().empty() ? "-" : shard.endpoint(), shard.serving() ? "serving" : "NOT SERVING", absl::StrCat(shard.term()),
                    absl::StrCat(shard.topics()), absl::StrCat(shard.groups()), absl::StrCat(shard.clients()),
                    absl::StrCat(shard.in_flight()), BytesText(shard.log().end_position() - shard.log().begin_position()),
                    BytesText(shard.log().disk_bytes() + shard.index_disk_bytes())});
  }
  if (!rows.empty()) std::cout << Table({"SHARD", "LEADER", "STATE", "TERM", "TOPICS", "GROUPS", "CLIENTS", "IN FLIGHT", "LOG", "DISK"}, rows) << "\n";
  if (parked > 0) std::cout << parked << " transactions wait for a decision: see fulmarctl transaction list --parked\n\n";
}

void PrintProcesses(const admin::v1::GetClusterStatusResponse& status) {
  std::vector<std::vector<std::string>> rows;
  const auto text = [](const std::string& value) { return value.empty() ? "-" : value; };
  std::vector<std::string> titles = {"PROCESS", "ENDPOINT", "SHARD", "REPLICA", "STATE", "VERSION", "KNOWS FORMAT"};
  const bool has_zones = std::ranges::any_of(status.services(), [](const auto& service) { return !service.zone().empty(); });
  if (has_zones) titles.emplace_back("ZONE");
  for (const admin::v1::ServiceStatus& service : status.services()) {
    rows.push_back({service.role(), text(service.endpoint()), service.role() == "broker" ? text(service.log()) : "-",
                    service.replica() == 0 ? "-" : absl::StrCat(service.replica()), admin::StateOf(status, service), text(service.version()),
                    service.newest_format_version() == 0 ? "-" : absl::StrCat(service.newest_format_version())});
    if (has_zones) rows.back().push_back(text(service.zone()));
  }
  if (!rows.empty()) std::cout << Table(titles, rows);
  if (const uint32_t version = admin::FormatVersionOfCluster(status); version != 0) std::cout << "\nformat version " << version << "\n";
}

absl::Status ClusterStatus(Session& session, Invocation& invocation) {
  const absl::StatusOr<ClusterReport> report = ReportOfCluster(session);
  if (!report.ok()) return report.status();
  const auto& [status, troubles] = *report;
  const Severity worst = troubles.empty() ? Severity::kNote : troubles.front().severity;
  invocation.exit_code = worst == Severity::kDown ? kDown : worst == Severity::kDegraded ? kDegraded : kOk;
  if (invocation.json) {
    PrintJson(status, troubles, worst == Severity::kNote);
    return absl::OkStatus();
  }
  PrintShards(status);
  PrintProcesses(status);
  std::cout << "\n";
  for (const Problem& trouble : troubles) {
    std::cout << (trouble.severity == Severity::kNote ? "note     " : trouble.severity == Severity::kDegraded ? "PROBLEM  " : "DOWN     ") << trouble.text << "\n";
    if (!trouble.remedy.empty()) std::cout << "         " << trouble.remedy << "\n";
  }
  if (worst == Severity::kNote) std::cout << "everything serves\n";
  return absl::OkStatus();
}

// Beyond the timeout: what is under way may take the grace of the server, 10 s unless it was told otherwise.
constexpr absl::Duration kDrainTime = absl::Minutes(1);

absl::Status Drain(Session& session, const std::string& node, bool json) {
  const std::unique_ptr<admin::v1::AdminService::Stub> stub = AdminService::NewStub(session.channel(node));
  admin::v1::DrainNodeRequest request;
  request.set_node(node);
  admin::v1::DrainNodeResponse response;
  const auto context = session.NewContext(kDrainTime);
  if (const grpc::Status status = stub->DrainNode(context.get(), request, &response); !status.ok()) return session.ToStatus(status, *context, node);
  if (json) std::cout << ordered_json({{"node", node}, {"drained", true}}).dump() << "\n";
  else std::cout << node << " has handed over its work, and is stopping\n";
  return absl::OkStatus();
}

absl::Status CheckNode(Session& session, const std::string& node, bool json) {
  const auto status = CallAdmin(session, &AdminService::Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest());
  if (!status.ok()) return status.status();
  const absl::StatusOr<std::vector<std::string>> reasons = admin::NeededFor(*status, node);
  if (!reasons.ok()) return reasons.status();
  if (json) std::cout << ordered_json({{"node", node}, {"mayStop", reasons->empty()}, {"reasons", *reasons}}).dump() << "\n";
  if (!reasons->empty()) return absl::FailedPreconditionError(absl::StrCat(node, " must not be stopped now: ", absl::StrJoin(*reasons, "; ")));
  if (!json) std::cout << node << " may be stopped: the others go on without it\n";
  return absl::OkStatus();
}

}  // namespace

void AddClusterCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* cluster = app.add_subcommand("cluster", "Show and test the cluster")->require_subcommand(1);
  CLI::App* status = cluster->add_subcommand("status", "Show every process that the cluster should have, what is wrong, and what to do about it. Exit code 7: everything serves, but something is missing or wrong; 8: a part does not serve");
  status->callback([&invocation] {
    invocation.run = [&invocation](Session& session) { return ClusterStatus(session, invocation); };
  });
  AddCheckCommand(*cluster, invocation);
  AddFinalizeCommand(*cluster, invocation);
  CLI::App* resume = cluster->add_subcommand("resume-retention", "After a restore, let the retention remove messages again, whether they were consumed or not");
  resume->callback([&invocation] {
    invocation.run = [&invocation](Session& session) {
      absl::Status resumed = CallAdmin(session, &AdminService::Stub::ResumeRetention, admin::v1::ResumeRetentionRequest()).status();
      if (resumed.ok()) std::cout << (invocation.json ? R"({"resumed":true})" : "the retention applies on every shard") << "\n";
      return resumed;
    };
  });

  CLI::App* node = app.add_subcommand("node", "Work on one process or machine of the cluster")->require_subcommand(1);
  AddNodeReplaceCommand(*node, invocation);
  CLI::App* drain = node->add_subcommand("drain", "Stop a process without interrupting clients: it hands over leadership, finishes what is under way, and exits. Its supervisor may start it again");
  auto address = std::make_shared<std::string>();
  drain->add_option("NODE", *address, "The address of the process, as `shard list` and `cluster status` show it. It is called there directly, not through --endpoint")->required();
  drain->callback([&invocation, address] {
    invocation.run = [&invocation, address](Session& session) { return Drain(session, *address, invocation.json); };
  });

  CLI::App* check = node->add_subcommand("check", "Tell whether everything goes on if this process is stopped now. Exit code 0: yes; 4: no");
  auto checked = std::make_shared<std::string>();
  check->add_option("NODE", *checked, "Its address, as `cluster status` shows it")->required();
  check->callback([&invocation, checked] {
    invocation.run = [&invocation, checked](Session& session) { return CheckNode(session, *checked, invocation.json); };
  });

  CLI::App* log_level = app.add_subcommand("log-level", "Change how much the server at --endpoint logs, until it restarts");
  auto level = std::make_shared<std::string>();
  log_level->add_option("LEVEL", *level, "debug, info, warn or error")->required()->check(CLI::IsMember({"debug", "info", "warn", "error"}));
  log_level->callback([&invocation, level] {
    invocation.run = [&invocation, level](Session& session) -> absl::Status {
      admin::v1::SetLogLevelRequest request;
      request.set_level(*level);
      const auto answer = CallAdmin(session, &AdminService::Stub::SetLogLevel, request);
      if (!answer.ok()) return answer.status();
      if (invocation.json) {
        std::cout << ordered_json({{"level", *level}, {"previous", answer->previous()}}).dump() << "\n";
      } else {
        std::cout << "log level " << *level << " (was " << answer->previous() << ")\n";
      }
      return absl::OkStatus();
    };
  });
}

}  // namespace fulmar::ctl
