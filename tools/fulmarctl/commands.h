#ifndef FULMAR_TOOLS_FULMARCTL_COMMANDS_H_
#define FULMAR_TOOLS_FULMARCTL_COMMANDS_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

// What every command gets. `run` is set by the command that was chosen while the command line is parsed; main() then runs it.
struct Invocation {
  SessionOptions session;
  std::string timeout = "5s";
  bool json = false;
  std::function<absl::Status(Session&)> run;
  ExitCode exit_code = kOk;  // if `run` succeeds
};

// Makes `command` call `run`. Returns the arguments, for its options to fill; they live as long as the command.
template <class Arguments>
Arguments& Runs(CLI::App& command, Invocation& invocation, absl::Status (*run)(Session&, const Arguments&, bool json)) {
  const auto arguments = std::make_shared<Arguments>();
  command.callback([&invocation, run, arguments] {
    invocation.run = [&invocation, run, arguments](Session& session) { return run(session, *arguments, invocation.json); };
  });
  return *arguments;
}

// Each adds its commands to `app`.
void AddTopicCommands(CLI::App& app, Invocation& invocation);
void AddGroupCommands(CLI::App& app, Invocation& invocation);
void AddDeleteCommands(CLI::App& app, Invocation& invocation);  // after the commands for topics and groups
void AddMergeCommand(CLI::App& topic, Invocation& invocation);
void AddSubscriptionCommands(CLI::App& app, Invocation& invocation);
void AddDeliveryCommands(CLI::App& app, Invocation& invocation);  // after the commands for groups
void AddChannelCommands(CLI::App& app, Invocation& invocation);
void AddClientCommands(CLI::App& app, Invocation& invocation);
void AddMessageCommands(CLI::App& app, Invocation& invocation);
void AddHandleCommands(CLI::App& app, Invocation& invocation);
void AddLookupCommands(CLI::App& app, Invocation& invocation);
void AddLedgerCommands(CLI::App& app, Invocation& invocation);
void AddDeadLetterCommands(CLI::App& app, Invocation& invocation);
void AddTransactionCommands(CLI::App& app, Invocation& invocation);
void AddClusterCommands(CLI::App& app, Invocation& invocation);
void AddDoctorCommand(CLI::App& app, Invocation& invocation);
void AddShardCommands(CLI::App& app, Invocation& invocation);
void AddCheckCommand(CLI::App& cluster, Invocation& invocation);
void AddNodeReplaceCommand(CLI::App& node, Invocation& invocation);
void AddFinalizeCommand(CLI::App& cluster, Invocation& invocation);
void AddApplyCommand(CLI::App& app, Invocation& invocation);
void AddAclCommands(CLI::App& app, Invocation& invocation);
void AddInsightCommands(CLI::App& app, Invocation& invocation);  // after the commands for topics, groups and the cluster
void AddArchiveCommand(CLI::App& app);
void AddSupportCommand(CLI::App& app, Invocation& invocation);
void AddCompletionCommand(CLI::App& app, Invocation& invocation);

// For transform(): turns "60Gi" into a number of bytes.
CLI::Validator SizeText();
// For options where an empty text would mean something else, such as all messages. An unset variable of a script gives one.
CLI::Validator NotBlank();
// A validator for options like "30s", "1h30m", "7d".
CLI::Validator DurationText();
// Of a text that it let pass.
absl::Duration DurationOfText(const std::string& text);
google::protobuf::Duration DurationProto(const std::string& text);
google::protobuf::Timestamp TimeProto(absl::Time time);
// "2026-01-31T12:00:00Z", or an age such as "2h". Errors: InvalidArgument.
absl::StatusOr<google::protobuf::Timestamp> MomentProto(const std::string& text);

// --replace of `topic update` and `group update`.
void AddReplaceFlag(CLI::App& update, bool& replace, const std::string& exceptions);

// --quota-messages and --quota-bytes of topics and groups; not given: unchanged.
struct QuotaArguments {
  std::optional<uint64_t> messages, bytes;
};
void AddQuotaOptions(CLI::App& command, QuotaArguments& arguments, const std::string& what /* "stored", "delivered" */);
void FillQuota(const QuotaArguments& arguments, admin::v1::RateQuota& out);
std::string QuotaText(const admin::v1::RateQuota& quota);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_COMMANDS_H_
