#include <CLI/CLI.hpp>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "services/common/options/command_line.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/profile.h"
#include "tools/fulmarctl/suggestion.h"
#include "fulmar/version.h"

namespace fulmar::ctl {

namespace {

absl::Status ReadSecret(const std::string& file, SessionOptions& session) {
  if (session.access_key.empty()) return absl::OkStatus();
  if (!file.empty()) {
    std::ifstream in(file);
    std::getline(in, session.secret);
  } else if (const char* const secret = std::getenv("FULMAR_SECRET"); secret != nullptr) {
    session.secret = secret;
  }
  return session.secret.empty() ? absl::InvalidArgumentError("--access-key needs its secret: give --secret-file or set FULMAR_SECRET") : absl::OkStatus();
}

// The file is read for each call, so that a command which runs for long gets the next token.
absl::Status ChooseToken(const std::string& file, SessionOptions& session) {
  const char* const given = std::getenv("FULMAR_TOKEN");
  if (file.empty() && (given == nullptr || *given == '\0' || !session.access_key.empty())) return absl::OkStatus();
  if (!session.access_key.empty()) return absl::InvalidArgumentError("give either --token-file or --access-key");
  if (!session.tls) return absl::InvalidArgumentError("a token is sent only over TLS: add --tls");
  session.token = [file, given] {
    std::string text = file.empty() ? given : "";
    if (!file.empty()) std::getline(std::ifstream(file) >> std::ws, text);
    return std::string(absl::StripPrefix(absl::StripAsciiWhitespace(text), "Bearer "));
  };
  const std::string first = session.token();
  if (!first.empty() && client::internal::FitsHeader(first)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(file.empty() ? "FULMAR_TOKEN" : file, " does not hold a token"));
}

// The commands that could follow, if the command line has stopped before one of them.
std::string MissingCommands(const CLI::App& app) {
  if (!app.get_subcommands().empty()) return MissingCommands(*app.get_subcommands().front());
  std::string list;
  for (const CLI::App* command : app.get_subcommands([](const CLI::App*) { return true; })) {
    absl::StrAppendFormat(&list, "  %-16s%s\n", command->get_name(), command->get_description());
  }
  return app.get_require_subcommand_min() == 0 ? "" : "Commands:\n" + list;
}

constexpr char kFooter[] = R"(Exit codes: 0 done, 1 failed, 2 wrong usage or bad value, 3 not found, 4 exists with other settings or a
precondition does not hold, 5 no answer from the server, 6 not allowed. `cluster status` also has 7: everything
serves, but something is missing or wrong, and 8: a shard or the offset service does not serve. A list of messages
that lacks a shard prints the rest, and exits with 7.
Environment: FULMAR_ENDPOINT and FULMAR_ACCESS_KEY set the defaults of --endpoint and --access-key, FULMAR_SECRET is the secret,
FULMAR_TOKEN a token to use instead, FULMAR_PROFILE the default of --profile, and FULMAR_PROFILES another file of profiles.)";

int Main(int argc, char** argv) {
  CLI::App app{"Manages a Fulmar cluster and sends and receives messages through it.", "fulmarctl"};
  Invocation invocation;
  std::string output = "table";
  app.footer(kFooter);
  app.set_version_flag("--version", std::string(Version()) + " (" + Revision() + ")");
  app.set_help_all_flag("--help-all", "Print the help of every command");
  app.require_subcommand(1);
  app.fallthrough();  // global options may stand behind the command
  app.get_formatter()->column_width(34);
  app.add_option("-e,--endpoint", invocation.session.endpoint, "Registry, broker or standalone server, HOST:PORT. Of several, with commas between them, the first one that answers is used")
      ->envname("FULMAR_ENDPOINT")
      ->capture_default_str();
  std::string profile;
  app.add_option("--profile", profile, "Take the options that are not given from this profile in ~/.config/fulmar/profiles.yaml")->envname("FULMAR_PROFILE");
  app.add_option("-o,--output", output, "table for people, json for scripts")
      ->check(CLI::IsMember({"table", "json"}, CLI::ignore_case))
      ->capture_default_str();
  CLI::Option* const timeout = app.add_option("--timeout", invocation.timeout, "Time to wait for an answer, or for what a command waits for")->check(DurationText())->capture_default_str();
  app.add_option("--namespace", invocation.session.resource_namespace, "Resource namespace of the topics and groups that send and receive use");
  app.add_flag("--tls", invocation.session.tls, "Use TLS");
  app.add_option("--ca", invocation.session.ca_file, "With --tls: trust these certificates (PEM) instead of the system's")->check(CLI::ExistingFile);
  CLI::Option* const skip_verify =
      app.add_flag("--insecure-skip-verify", invocation.session.skip_verify, "With --tls: accept any certificate, such as the self-signed one of a standalone server");
  CLI::Option* const certificate =
      app.add_option("--certificate", invocation.session.certificate_file, "With --tls: your own certificate (PEM), if the server requires one")->check(CLI::ExistingFile);
  CLI::Option* const key = app.add_option("--certificate-key", invocation.session.key_file, "The private key of --certificate (PEM)")->check(CLI::ExistingFile);
  certificate->needs(key)->excludes(skip_verify);
  key->needs(certificate);
  std::string secret_file;
  app.add_option("--access-key", invocation.session.access_key, "Your access key, if the server has users")->envname("FULMAR_ACCESS_KEY");
  app.add_option("--secret-file", secret_file, "File with the secret of your access key. Without it, FULMAR_SECRET is used")
      ->check(CLI::ExistingFile);
  std::string token_file;
  app.add_option("--token-file", token_file, "With --tls, instead of an access key: file with a token (JWT). Without it, FULMAR_TOKEN is used")->check(CLI::ExistingFile);
  AddTopicCommands(app, invocation);
  AddGroupCommands(app, invocation);
  AddDeleteCommands(app, invocation);
  AddSubscriptionCommands(app, invocation);
  AddDeliveryCommands(app, invocation);
  AddChannelCommands(app, invocation);
  AddClientCommands(app, invocation);
  AddMessageCommands(app, invocation);
  AddHandleCommands(app, invocation);
  AddLookupCommands(app, invocation);
  AddLedgerCommands(app, invocation);
  AddDeadLetterCommands(app, invocation);
  AddTransactionCommands(app, invocation);
  AddClusterCommands(app, invocation);
  AddDoctorCommand(app, invocation);
  AddShardCommands(app, invocation);
  AddApplyCommand(app, invocation);
  AddAclCommands(app, invocation);
  AddInsightCommands(app, invocation);
  AddArchiveCommand(app);
  AddSupportCommand(app, invocation);
  AddCompletionCommand(app, invocation);

  try {
    app.parse(common::ArgumentsForCli11(argc, argv));
  } catch (const CLI::ParseError& error) {
    if (app.exit(error) == 0) return kOk;
    if (const std::string meant = Suggestion(app, {argv + 1, argv + argc}); !meant.empty()) std::cerr << meant << "\n";
    else std::cerr << MissingCommands(app);
    return kUsage;
  }
  invocation.session.timeout_given = timeout->count() > 0;
  // The environment overrides the profile, but not the command line.
  const bool takes_secret_variable = secret_file.empty() && !absl::NullSafeStringView(std::getenv("FULMAR_SECRET")).empty();
  if (const absl::Status applied = ApplyProfile(ProfilesPath(), profile, app); !applied.ok()) {
    std::cerr << "fulmarctl: " << applied.message() << "\n";
    return kUsage;
  }
  invocation.json = absl::EqualsIgnoreCase(output, "json");
  invocation.session.timeout = DurationOfText(invocation.timeout);
  absl::Status read = ChooseToken(token_file, invocation.session);
  read.Update(ReadSecret(takes_secret_variable ? "" : secret_file, invocation.session));
  if (!read.ok()) {
    std::cerr << "fulmarctl: " << read.message() << "\n";
    return kUsage;
  }
  invocation.session.other_endpoints = absl::StrSplit(invocation.session.endpoint, ',', absl::SkipWhitespace());
  invocation.session.endpoint = FirstThatAnswers(invocation.session);
  std::erase(invocation.session.other_endpoints, invocation.session.endpoint);
  Session session(invocation.session);
  absl::Status status = invocation.run(session);
  status.Update(FlushOutput());
  if (status.ok()) return invocation.exit_code;
  std::cerr << "fulmarctl: " << status.message() << "\n";
  return ExitCodeOf(status);
}

}  // namespace
}  // namespace fulmar::ctl

int main(int argc, char** argv) {
  std::signal(SIGPIPE, SIG_DFL);  // `fulmarctl ... | head` ends quietly
  try {
    return fulmar::ctl::Main(argc, argv);
  } catch (const fulmar::client::Error& error) {  // of a Session's options
    std::cerr << "fulmarctl: " << error.what() << "\n";
    return fulmar::ctl::kUsage;
  }
}
