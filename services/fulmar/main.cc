#include <sys/resource.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/version.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/options/command_line.h"
#include "services/common/options/option_values.h"
#include "services/common/system/descriptors.h"
#include "services/fulmar/commands/backup_command.h"
#include "services/fulmar/commands/backup_reports.h"
#include "services/fulmar/commands/check_bucket_command.h"
#include "services/fulmar/commands/folder_owner.h"
#include "services/fulmar/commands/health_command.h"
#include "services/fulmar/commands/index_command.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/commands/recover_command.h"
#include "services/fulmar/commands/restore_command.h"
#include "services/fulmar/commands/restore_topic_command.h"
#include "services/fulmar/commands/self_test_command.h"
#include "services/fulmar/config/config.h"
#include "services/fulmar/config/exposure.h"
#include "services/fulmar/config/peers.h"
#include "services/fulmar/config/rocketmq_settings.h"
#include "services/fulmar/config/exec_beside.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/nodes/old_data.h"
#include "services/fulmar/process/allocator.h"
#include "services/fulmar/process/last_words.h"
#include "services/fulmar/process/library_log.h"
#include "services/fulmar/process/roles.h"
#include "services/fulmar/process/rpc_rights.h"
#include "services/fulmar/process/temporary_folder.h"
#include "services/fulmar/roles/throwaway.h"
#include "services/fulmar/secure/secure_command.h"
#include "services/mirror/check/check_command.h"
#include "services/mirror/commands.h"

namespace fulmar {
namespace {

constexpr int kFailed = 1;
constexpr int kUsage = 2;

// The flags that every role has under a short name; all other keys are flags under their own (--broker.log.segment_bytes=64MiB).
struct RoleArguments {
  std::optional<std::string> listen, metrics, data, advertise, peers;  // an empty text is a value, too: --metrics ""
  std::string config;
  bool migrate = false;
};

void AddRoleOptions(CLI::App& role, const std::shared_ptr<RoleArguments>& arguments) {
  role.add_option("--listen", arguments->listen, "gRPC address, HOST:PORT (server.listen)");
  role.add_option("--metrics", arguments->metrics, "HTTP address of metrics and health, HOST:PORT (server.metrics)");
  role.add_option("--data", arguments->data, "Folder for all data (server.data)");
  role.add_option("--advertise", arguments->advertise, "Address at which clients and other servers reach this process, HOST:PORT (server.advertise)");
  role.add_option("--peers", arguments->peers, "All standalone servers of a cluster, 1@HOST:PORT,2@HOST:PORT,3@HOST:PORT (server.peers)");
  role.add_flag("--migrate", arguments->migrate, "Migrate data of a format version below 4; stop all servers first (server.migrate)");
  role.add_option("--config", arguments->config, "Configuration file (YAML), by default $FULMAR_CONFIG; see fulmar config --describe")->check(CLI::ExistingFile);
  role.allow_extras();
  role.footer("You can also set each key of the configuration as a flag, such as --broker.log.segment_bytes=64MiB, or as an environment\n"
              "variable, such as FULMAR_BROKER_LOG_SEGMENT_BYTES=64MiB. `fulmar config --describe` lists all keys.");
}

std::unique_ptr<Config> ConfigOf(const RoleArguments& arguments, std::vector<std::string> flags) {
  const auto add = [&](const char* key, const std::optional<std::string>& value) {
    if (value.has_value()) flags.push_back(std::string("--server.") + key + "=" + *value);
  };
  add("listen", arguments.listen);
  add("metrics", arguments.metrics);
  add("data", arguments.data);
  add("advertise", arguments.advertise);
  add("peers", arguments.peers);
  if (arguments.migrate) add("migrate", "true");
  const char* const named = std::getenv("FULMAR_CONFIG");
  return std::make_unique<Config>(arguments.config.empty() && named != nullptr ? named : arguments.config, std::move(flags));
}

// For commands that work on the folder of a stopped server.
absl::Status LoadWithPeers(Config& config) {
  FULMAR_RETURN_IF_ERROR(config.Load());
  SpreadPeers(config.options());
  return WriteAsOwnerOf(config.options().server.data);
}

// A name service may start later than this server, as after a power failure. Cancelled: the server was told to stop.
absl::Status AwaitItself(const std::string& role, ProcessOptions& options) {
  constexpr int kSecondsBetweenNotes = 10;
  sigset_t signals;
  sigemptyset(&signals);
  for (const int each : {SIGTERM, SIGINT}) sigaddset(&signals, each);
  for (int tries = 0;; ++tries) {
    absl::Status found = FindItself(role, options);
    if (!absl::IsUnavailable(found)) return found;
    if (tries % kSecondsBetweenNotes == 0) std::cerr << "fulmar: waiting, because " << found.message() << "\n";
    const timespec pause = {.tv_sec = 1, .tv_nsec = 0};
    if (sigtimedwait(&signals, nullptr, &pause) > 0) return absl::CancelledError();
  }
}

// For options that count seconds: "2m" is 120.
std::string AsSeconds(const std::string& text) {
  const absl::StatusOr<absl::Duration> duration = common::OptionValue<absl::Duration>::Parse(text, common::OptionFormat::kPlain);
  return duration.ok() ? std::to_string(absl::ToDoubleSeconds(*duration)) : text;
}

// One sentence on stderr: what start-up cannot use, and the remedy.
int Fail(const absl::Status& status, int code) {
  std::cerr << "fulmar: " << status.message() << "\n";
  return code;
}

// A core file holds all secrets and messages, and lies in the working folder for everybody who reads that. Where the system hands cores to a
// program, Linux does so with a limit of 0, too, but not with 1; a file of one byte is never written.
void ForbidCoreFiles() {
  rlimit limit = {};
  if (getrlimit(RLIMIT_CORE, &limit) != 0) return;
  limit.rlim_cur = std::min<rlim_t>(1, limit.rlim_max);
  setrlimit(RLIMIT_CORE, &limit);
}

int RunServer(const ProcessOptions& options, absl::FunctionRef<absl::Status()> run) {
  if (const absl::Status safe = CheckExposure(options); !safe.ok()) return Fail(safe, kUsage);
  common::StartLogging({.json = options.logging.format == "json", .level = *common::ParseLogLevel(options.logging.level)});
  TakeLibraryLogs();
  if (!options.server.core_files) ForbidCoreFiles();
  TuneAllocator();
  const absl::Status ended = run();
  common::StopLogging();
  return ended.ok() ? 0 : Fail(ended, kFailed);
}

int RunRoleOf(Role role, const RoleArguments& arguments, std::vector<std::string> flags) {
  const std::unique_ptr<Config> config = ConfigOf(arguments, std::move(flags));
  if (const absl::Status loaded = config->Load(); !loaded.ok()) return Fail(loaded, kUsage);
  if (role == Role::kStandalone) SpreadPeers(config->options());
  if (const absl::Status found = AwaitItself(NameOf(role), config->options()); !found.ok()) return absl::IsCancelled(found) ? 0 : Fail(found, kUsage);
  const DataDirs dirs(config->options().server.data);
  absl::Status restored;
  if (role == Role::kStandalone || role == Role::kBroker) restored.Update(CheckRestoreHasEnded(dirs.broker_log));
  if (role == Role::kStandalone || role == Role::kOffset) restored.Update(CheckRestoreHasEnded(dirs.offset_log));
  if (role == Role::kStandalone || role == Role::kBroker) restored.Update(CheckIsNotOnlyOffsetBackup(config->options().server.data));
  if (!restored.ok()) return Fail(restored, kFailed);
  common::PosixFiles files;
  if (const absl::Status admitted = AdmitData(files, LogsOf(role), config->options().server); !admitted.ok()) return Fail(admitted, kFailed);
  return RunServer(config->options(), [&] { return RunRole(role, *config); });
}

int RunThrowawayOf(const std::string& definitions, const std::vector<std::string>& flags) {
  const absl::StatusOr<std::unique_ptr<Config>> config = ThrowawayConfig(flags);
  if (!config.ok()) return Fail(config.status(), kUsage);
  const absl::StatusOr<std::unique_ptr<TemporaryFolder>> folder = TemporaryFolder::Make();
  if (!folder.ok()) return Fail(folder.status(), kFailed);
  (*config)->options().server.data = (*folder)->path();
  return RunServer((*config)->options(), [&] { return RunThrowaway(**config, definitions); });
}

// With `data_of`, it also checks whether a server of that role would take its data folder.
int CheckConfig(Config& config, std::optional<Role> data_of) {
  if (const absl::Status loaded = config.Load(); !loaded.ok()) return Fail(loaded, kUsage);
  ProcessOptions& options = config.options();
  if (const absl::Status safe = CheckExposure(options); !safe.ok()) return Fail(safe, kUsage);
  common::PosixFiles files;
  if (ServerOptions server = options.server; data_of.has_value()) {
    if (const absl::Status admitted = AdmitData(files, LogsOf(*data_of), server, Evidence::kIndexOrLog); !admitted.ok()) return Fail(admitted, kFailed);
  }
  // A password with a special character can end up in any part of the address, so nothing of it is shown.
  std::string& database = options.archive.database;
  if (database.contains('@') || database.contains("password")) database = "(hidden)";
  std::cout << config.set().EffectiveYaml();
  return 0;
}

void AddThrowawayCommand(CLI::App& app, int& exit_code) {
  const auto definitions = std::make_shared<std::string>();
  CLI::App* command = app.add_subcommand("throwaway", "A standalone server for tests, on free ports and in a temporary folder. It ends with the process that started it, and leaves nothing behind");
  command->add_option("--definitions", *definitions, "Topics, groups and subscriptions to create, in the format of `fulmarctl apply`")->check(CLI::ExistingFile);
  command->allow_extras();
  command->footer("When it is ready, it prints one line: the endpoint for clients, and then the URLs of its HTTP ports.\n"
                  "You can set keys of the configuration as flags, such as --logging.level=info. It does not read them from the environment.");
  command->callback([&exit_code, command, definitions] { exit_code = RunThrowawayOf(*definitions, command->remaining()); });
}

void AddMirrorCommand(CLI::App& app, int& exit_code) {
  struct Arguments {
    std::string config, output = "text";
    double wait_seconds = 0;
    mirror::StatusOptions how;
    mirror::CheckOptions check;
  };
  const auto arguments = std::make_shared<Arguments>();
  CLI::App* command = app.add_subcommand("mirror", "Copy a running RocketMQ cluster to Fulmar: topics, groups, messages, and how far each group is")->require_subcommand(0, 1);
  CLI::App* check = command->add_subcommand("check", "Say whether a RocketMQ cluster can move, and convert its settings and users. Exits with 0 only if nothing is left to decide");
  check->add_option("--broker-conf", arguments->check.broker_confs, "A broker.conf of RocketMQ, to compare with the running brokers")->check(CLI::ExistingFile);
  check->add_option("--plain-acl", arguments->check.plain_acls, "A plain_acl.yml of RocketMQ, whose users are converted")->check(CLI::ExistingFile);
  check->add_option("--write", arguments->check.folder, "Folder for fulmar.yaml, definitions.yaml and users.yaml");
  check->add_option("--accept", arguments->check.accepted, "A difference that you have decided on, by the name in its brackets; * stands for any text");
  check->add_option("--output", arguments->output, "text or json")->check(CLI::IsMember({"text", "json"}));
  CLI::App* status = command->add_subcommand("status", "Show how far the mirror is. Use the same mirror.data as for the mirror");
  status->add_option("--wait", arguments->wait_seconds, "Wait up to so many seconds until Fulmar has all that RocketMQ has now")->transform(AsSeconds)->check(CLI::PositiveNumber);
  CLI::Option* const final = status->add_flag("--final", arguments->how.final, "Succeed only if RocketMQ may be turned off");
  status->add_option("--group", arguments->how.group, "Count only the messages that this consumer group would lack or get again")->excludes(final);
  status->add_option("--accept-loss", arguments->how.accepted_loss, "Succeed although up to so many messages will not be copied")->check(CLI::NonNegativeNumber);
  status->add_option("--accept-repeats", arguments->how.accepted_repeats, "Succeed although groups would get up to so many messages again")->check(CLI::NonNegativeNumber)->excludes(final);
  status->add_option("--output", arguments->output, "text or json")->check(CLI::IsMember({"text", "json"}));
  for (CLI::App* const each : {command, check, status}) {
    each->add_option("--config", arguments->config, "Configuration file (YAML); see fulmar config --describe")->check(CLI::ExistingFile);
    each->allow_extras();
    each->footer("Each key of the configuration is a flag too: --mirror.source.endpoints=HOST:9876 --mirror.target.endpoints=HOST:8081 --mirror.data=FOLDER");
  }
  command->callback([&exit_code, command, check, status, arguments] {
    Config config(arguments->config, command->remaining(/*recurse=*/true));
    if (const absl::Status loaded = config.Load(); !loaded.ok()) {
      exit_code = Fail(loaded, kUsage);
      return;
    }
    const ProcessOptions& options = config.options();
    common::StartLogging({.json = options.logging.format == "json", .level = *common::ParseLogLevel(options.logging.level)});
    if (!options.server.core_files) ForbidCoreFiles();
    arguments->how.json = arguments->check.json = arguments->output == "json";
    arguments->how.wait = absl::Seconds(arguments->wait_seconds);
    const absl::Status ended = check->parsed()    ? mirror::RunCheck(options.mirror, arguments->check, AsRocketMqSettings(ProcessOptions()))
                               : status->parsed() ? mirror::ShowStatus(options.mirror, arguments->how)
                                                  : mirror::Run(options.mirror);
    common::StopLogging();
    if (!ended.ok()) exit_code = Fail(ended, absl::IsInvalidArgument(ended) ? kUsage : kFailed);
  });
}

void AddBackupReports(CLI::App& backup, int& exit_code) {
  struct Arguments {
    std::string from, output = "text";
    std::optional<int64_t> generation;
  };
  const auto arguments = std::make_shared<Arguments>();
  CLI::App* list = backup.add_subcommand("list", "Show the generations of a backup, with their time, size and extent");
  CLI::App* verify = backup.add_subcommand("verify", "Read and check one generation as a restore would, and exit with 0 if it is whole. It needs no server");
  for (CLI::App* const each : {list, verify}) each->add_option("--from", arguments->from, "Folder with the backups, or s3://BUCKET/FOLDER")->required();
  list->add_option("--output", arguments->output, "text or json")->check(CLI::IsMember({"text", "json"}));
  verify->add_option("--generation", arguments->generation, "Its number; the newest by default")->check(CLI::Range(0, 1'000'000'000));
  list->callback([&exit_code, arguments] {
    const absl::Status listed = ListBackups(arguments->from, arguments->output == "json" ? ListFormat::kJson : ListFormat::kText);
    if (!listed.ok()) exit_code = Fail(listed, kFailed);
  });
  verify->callback([&exit_code, arguments] {
    if (const absl::Status verified = VerifyBackup(arguments->from, arguments->generation); !verified.ok()) exit_code = Fail(verified, kFailed);
  });
}

void AddBackupCommand(CLI::App& app, int& exit_code) {
  const auto arguments = std::make_shared<BackupArguments>();
  CLI::App* backup = app.add_subcommand("backup", "Copy the logs of a data folder as a new generation, even while its server runs. It writes only what the target lacks");
  backup->require_subcommand(0, 1);
  const CLI::Option* data = backup->add_option("--data", arguments->data, "Data folder to copy (server.data); required")->check(CLI::ExistingDirectory);
  const CLI::Option* to = backup->add_option("--to", arguments->to, "Folder with the backups, or s3://BUCKET/FOLDER; required");
  backup->add_option("--keep", arguments->keep, "How many generations stay")->check(CLI::Range(1, 100'000))->capture_default_str();
  backup->add_option("--lock-wait", arguments->lock_wait_seconds, "Seconds to wait for another backup into the same target, or a duration such as 1h")
      ->transform(AsSeconds)->check(CLI::NonNegativeNumber)->capture_default_str();
  backup->add_flag("--no-verify", arguments->no_verify, "Do not read the pieces that the target has already, so damage in them goes unnoticed");
  backup->add_flag("--partial", arguments->partial, "Copy what is there although the log lacks its beginning or its end, or may be behind its leader");
  backup->add_option("--take-over", arguments->take_over, "Let a restored or recovered log go on in the target of its original. The value is the target's newest generation")
      ->check(CLI::Range(0, 1'000'000'000));
  AddBackupReports(*backup, exit_code);
  backup->callback([&exit_code, backup, data, to, arguments] {
    if (!backup->get_subcommands().empty()) return;
    if (data->empty() || arguments->to.empty()) throw CLI::RequiredError((data->empty() ? data : to)->get_name());
    if (const absl::Status copied = BackUp(*arguments); !copied.ok()) exit_code = Fail(copied, kFailed);
  });
}

void AddTimeOption(CLI::App& command, const std::string& name, absl::Time& time, const std::string& help) {
  const auto parse = [&time, name](const std::string& text) {
    if (!absl::ParseTime(absl::RFC3339_full, text, &time, nullptr)) throw CLI::ValidationError(name, "'" + text + "' is no time such as 2030-01-31T08:00:00Z");
  };
  command.add_option_function<std::string>(name, parse, help);
}

int RestoreServerOf(const std::string& role, const RoleArguments& server, std::vector<std::string> flags, const RestoreArguments& arguments) {
  const std::unique_ptr<Config> config = ConfigOf(server, std::move(flags));
  absl::Status loaded = config->Load();
  if (loaded.ok() && role == "standalone") SpreadPeers(config->options());
  if (loaded.ok()) loaded = FindItself(role, config->options());
  if (loaded.ok()) loaded = WriteAsOwnerOf(config->options().server.data);
  if (!loaded.ok()) return Fail(loaded, kUsage);
  const absl::Status restored = RestoreServer(role, config->options(), arguments);
  return restored.ok() ? 0 : Fail(restored, kFailed);
}

void AddRestoreCommand(CLI::App& app, int& exit_code) {
  const auto arguments = std::make_shared<RestoreArguments>();
  const auto server = std::make_shared<RoleArguments>();
  CLI::App* restore = app.add_subcommand("restore", "Make a server's data folder from a backup. In a cluster, run it on each machine with the server's role and options");
  CLI::Option* role = restore->add_option("ROLE", "standalone, broker or offset, with the server's options. Without it, --data gets all that one target has")
                          ->check(CLI::IsMember({"standalone", "broker", "offset"}));
  restore->add_option("--from", arguments->from, "Folder with the backups, or s3://BUCKET/FOLDER; with ROLE also the folder of all logs; without it also broker.tier.location followed by /SHARD")->required();
  AddTimeOption(*restore, "--at", arguments->at, "With ROLE: use no generation after this time, such as 2030-01-31T08:00:00Z");
  restore->add_option("--generation", arguments->generation, "Without ROLE: its number in `fulmar backup list`; the newest by default")->check(CLI::Range(0, 1'000'000'000))->excludes(role);
  restore->add_option("--log", arguments->log, "Restore only this log of a backup that has both")->check(CLI::IsMember({"broker", "offset"}));
  restore->add_option("--replica", arguments->replica, "The id of the replica that gets the data. By default 1, or with ROLE the lowest that the backup names")->check(CLI::PositiveNumber);
  restore->add_option("--tier-location", arguments->tier_location, "s3://BUCKET/FOLDER, usually broker.tier.location: put the shard's old segments there instead of on the disk");
  restore->add_flag("--partial", arguments->partial, "Restore what is there although a part is missing for good, with its messages, topics and groups");
  restore->add_flag("--replace", arguments->replace, "Move the logs that the data folder has into its subfolder replaced-TIME");
  restore->add_flag("--apply-retention", arguments->apply_retention, "Let the retention remove old messages at once, without `fulmarctl cluster resume-retention`");
  restore->add_flag("--dry-run", arguments->dry_run, "With ROLE: only say which generations would be used, and what would be lost or repeated")->needs(role);
  CLI::Option* const fence = restore->add_flag("--fence", arguments->fence, "With ROLE: this cluster replaces a lost one, and stops its servers if they return. Never use it for a drill");
  restore->add_option("--old-servers", arguments->old_servers, "With --fence: addresses of the lost servers that the backup does not name, HOST:PORT,HOST:PORT")->delimiter(',')->allow_extra_args(false)->needs(fence);
  AddRoleOptions(*restore, server);
  for (const char* const name : {"--at", "--listen", "--metrics", "--advertise", "--peers", "--config"}) restore->get_option(name)->needs(role);
  restore->callback([&exit_code, restore, role, server, arguments] {
    if (!role->empty()) {
      exit_code = RestoreServerOf(role->as<std::string>(), *server, restore->remaining(), *arguments);
      return;
    }
    if (!restore->remaining().empty()) throw CLI::ExtrasError(restore->remaining());
    if (!server->data) throw CLI::RequiredError("--data");
    arguments->data = *server->data;
    absl::Status restored = WriteAsOwnerOf(arguments->data);
    if (restored.ok()) restored = Restore(*arguments);
    if (!restored.ok()) exit_code = Fail(restored, kFailed);
  });
}

void AddRestoreTopicCommand(CLI::App& app, int& exit_code) {
  const auto arguments = std::make_shared<RestoreTopicArguments>();
  CLI::App* copy = app.add_subcommand("restore-topic", "Copy the messages of one topic from a backup into a running cluster");
  copy->add_option("TOPIC", arguments->selection.topic, "Its name in the backup")->required();
  copy->add_option("--from", arguments->from, "Folder of all logs, the backups of one, or a data folder; or s3://BUCKET/FOLDER")->required();
  copy->add_option("--endpoint", arguments->endpoint, "A registry or standalone server of the cluster, HOST:PORT")->required();
  copy->add_option("--to", arguments->to, "The topic that gets them; the same name by default. It is created if it is missing");
  AddTimeOption(*copy, "--at", arguments->at, "Use no generation after this time, such as 2030-01-31T08:00:00Z");
  AddTimeOption(*copy, "--since", arguments->selection.since, "Only messages that were stored at this time or later, and those that were still delayed");
  copy->add_flag("--append", arguments->append, "Copy although the topic has had messages; its groups get the old ones after these");
  copy->add_flag("--partial", arguments->partial, "Copy what is there although a backup is incomplete or damaged");
  copy->add_flag("--dry-run", arguments->dry_run, "Only say what would be copied, and what would be missing or repeated");
  CLI::Option* tls = copy->add_flag("--tls", arguments->tls, "Use TLS");
  copy->add_option("--ca", arguments->authority, "With --tls: trust these certificates (PEM) instead of the system's")->check(CLI::ExistingFile)->needs(tls);
  CLI::Option* key = copy->add_option("--access-key", arguments->access_key, "An administrator who may send to the topic, if the cluster has users");
  key->needs(copy->add_option("--secret-file", arguments->secret_file, "File with the secret of that user")->check(CLI::ExistingFile)->needs(key));
  copy->callback([&exit_code, arguments] {
    if (const absl::Status copied = RestoreTopic(*arguments); !copied.ok()) exit_code = Fail(copied, kFailed);
  });
}

void AddRecoverCommand(CLI::App& app, int& exit_code) {
  const auto server = std::make_shared<RoleArguments>();
  const auto arguments = std::make_shared<RecoverArguments>();
  CLI::App* recover = app.add_subcommand(
      "recover", "When a majority of the replicas is lost for good: let the rest go on. Run it on each stopped machine. Without --survivors or --confirm, it only says what would be lost");
  recover->add_option("ROLE", arguments->role, "standalone, broker or offset")->required()->check(CLI::IsMember({"standalone", "broker", "offset"}));
  CLI::Option* const survivors =
      recover->add_option("--survivors", arguments->survivors, "The ids of all replicas that still have their data, such as 1,4; the same on every machine")
          ->delimiter(',')->allow_extra_args(false)->check(CLI::PositiveNumber);
  recover->add_flag("--replace", arguments->replace, "If this replica is no survivor, move its data into the subfolder replaced-TIME")->needs(survivors);
  recover->add_option("--confirm", arguments->confirmation, "Let this replica go on alone. The value is what the same command asked for when it was called without")->excludes(survivors);
  AddRoleOptions(*recover, server);
  recover->callback([&exit_code, recover, server, arguments] {
    const std::unique_ptr<Config> config = ConfigOf(*server, recover->remaining());
    absl::Status loaded = LoadWithPeers(*config);
    if (loaded.ok()) loaded = FindItself(arguments->role, config->options());
    if (!loaded.ok()) {
      exit_code = Fail(loaded, kUsage);
    } else if (const absl::Status recovered = Recover(config->options(), *arguments); !recovered.ok()) {
      exit_code = Fail(recovered, kFailed);
    }
  });
}

void AddCheckBucketCommand(CLI::App& app, int& exit_code) {
  const auto location = std::make_shared<std::string>();
  CLI::App* check = app.add_subcommand("check-bucket", "Try everything that backups and tiered storage need from an object storage, and exit with 0 if it all works");
  check->add_option("LOCATION", *location, "s3://BUCKET/FOLDER; the check works in a new folder below it, and deletes that again")->required();
  check->callback([&exit_code, location] {
    if (const absl::Status checked = CheckBucket(*location); !checked.ok()) exit_code = Fail(checked, absl::IsInvalidArgument(checked) ? kUsage : kFailed);
  });
}

int Main(int argc, char** argv) {
  CLI::App app{"Fulmar is a message broker for RocketMQ's gRPC and classic clients.", "fulmar"};
  app.set_version_flag("--version", std::string(Version()) + " (" + Revision() + ")");
  app.set_help_all_flag("--help-all", "Print the help of every command");
  app.require_subcommand(1);
  int exit_code = 0;

  struct RoleRow {
    Role role;
    const char* name;
    const char* help;
  };
  static constexpr RoleRow kRoles[] = {
      {Role::kStandalone, "standalone", "Registry, broker and offset service in one process, on one port. With --peers, several of them are a cluster"},
      {Role::kRegistry, "registry", "Tells clients where the brokers are, or passes their calls on"},
      {Role::kBroker, "broker", "Stores and delivers messages"},
      {Role::kOffset, "offset", "Stores topics, consumer groups, and how far each group has read"},
  };
  for (const RoleRow& row : kRoles) {
    CLI::App* command = app.add_subcommand(row.name, row.help);
    auto arguments = std::make_shared<RoleArguments>();
    AddRoleOptions(*command, arguments);
    command->callback([&exit_code, role = row.role, command, arguments] {
      exit_code = RunRoleOf(role, *arguments, command->remaining());
    });
  }

  AddThrowawayCommand(app, exit_code);
  secure::AddSecureCommand(app, [&](const absl::Status& error) { exit_code = Fail(error, absl::IsInvalidArgument(error) ? kUsage : kFailed); });

  CLI::App* config_command = app.add_subcommand("config", "Describe or check the configuration");
  auto config_arguments = std::make_shared<RoleArguments>();
  bool describe = false, check = false, yaml = false, rights = false;
  config_command->add_flag("--describe", describe, "Print every key with its type, default and meaning");
  config_command->add_flag("--yaml", yaml, "With --describe: print a YAML file with all defaults and comments");
  CLI::Option* const check_flag = config_command->add_flag("--check", check, "Read file, environment and flags, and print the resulting values, or everything that is wrong");
  std::string data_of;
  config_command->add_option("--data-of", data_of, "With --check: also fail if a server of this role would refuse its data folder, which may be in use")
      ->check(CLI::IsMember({"standalone", "registry", "broker", "offset"}))->needs(check_flag);
  config_command->add_flag("--rights", rights, "Print which right each RPC needs");
  AddRoleOptions(*config_command, config_arguments);
  config_command->callback([&] {
    const std::unique_ptr<Config> config = ConfigOf(*config_arguments, config_command->remaining());
    if (describe + check + rights != 1) {
      exit_code = Fail(absl::InvalidArgumentError("config needs one of --describe, --check and --rights"), kUsage);
    } else if (rights) {
      std::cout << RightsMarkdown();
    } else if (describe) {
      std::cout << (yaml ? config->set().DescribeYaml() : config->set().DescribeMarkdown());
    } else {
      const auto row = std::ranges::find(kRoles, data_of, &RoleRow::name);
      exit_code = CheckConfig(*config, row == std::end(kRoles) ? std::nullopt : std::optional(row->role));
    }
  });

  CLI::App* health = app.add_subcommand("health", "Check whether the server on this machine works, and exit with 0 if it does. Use the same options as for the server");
  auto health_arguments = std::make_shared<RoleArguments>();
  AddRoleOptions(*health, health_arguments);
  std::string service;
  double timeout_seconds = 3;
  health->add_option("--service", service, "Check only this gRPC service; or \"live\": the process answers, or \"ready\": clients can use it");
  health->add_option("--timeout", timeout_seconds, "Seconds to wait for an answer, or a duration such as 500ms")->transform(AsSeconds)->check(CLI::PositiveNumber)->capture_default_str();
  health->callback([&exit_code, &service, &timeout_seconds, health, health_arguments] {
    const Interruption interruption("the server has not answered");
    const std::unique_ptr<Config> config = ConfigOf(*health_arguments, health->remaining());
    if (const absl::Status loaded = config->Load(); !loaded.ok()) {
      exit_code = Fail(loaded, kUsage);
    } else if (const absl::Status said = CheckHealth(config->options().server, service, absl::Seconds(timeout_seconds)); !said.ok()) {
      exit_code = Fail(said, kFailed);
    } else {
      std::cout << "serving\n";
    }
  });

  CLI::App* index_command = app.add_subcommand("index", "Work on the index of a stopped server")->require_subcommand(1);
  CLI::App* rebuild = index_command->add_subcommand("rebuild", "Delete the index and build it again from the log, on a replica at its next start; give it the server's configuration");
  auto rebuild_arguments = std::make_shared<RoleArguments>();
  AddRoleOptions(*rebuild, rebuild_arguments);
  auto rebuild_log = std::make_shared<std::string>();
  rebuild->add_option("--log", *rebuild_log, "Rebuild only the index of this log, in a data folder that has both")->check(CLI::IsMember({"broker", "offset"}));
  rebuild->callback([&exit_code, rebuild, rebuild_arguments, rebuild_log] {
    const Interruption interruption("nothing is lost; run the command again");
    const std::unique_ptr<Config> config = ConfigOf(*rebuild_arguments, rebuild->remaining());
    if (const absl::Status loaded = LoadWithPeers(*config); !loaded.ok()) {
      exit_code = Fail(loaded, kUsage);
    } else if (const absl::Status rebuilt = RebuildIndexes(config->options(), *rebuild_log); !rebuilt.ok()) {
      exit_code = Fail(rebuilt, kFailed);
    }
  });

  AddBackupCommand(app, exit_code);
  AddRestoreCommand(app, exit_code);
  AddRestoreTopicCommand(app, exit_code);
  AddCheckBucketCommand(app, exit_code);

  CLI::App* archive = app.add_subcommand("archive", "Store messages in PostgreSQL");
  archive->set_help_flag();  // the other program has its own
  archive->prefix_command();
  archive->callback([&exit_code, archive] {
    std::vector<std::string> arguments = archive->remaining();
    arguments.insert(arguments.begin(), "run");
    exit_code = Fail(ExecBeside("fulmar-archive", std::move(arguments)), kFailed);
  });

  AddMirrorCommand(app, exit_code);

  AddRecoverCommand(app, exit_code);

  CLI::App* self_test = app.add_subcommand("self-test", "Measure the disk and the network as a server of this role would use them. Use the same options as for the server");
  auto self_test_arguments = std::make_shared<RoleArguments>();
  std::string tested_role;
  self_test->add_option("ROLE", tested_role, "standalone, registry, broker or offset")->required()->check(CLI::IsMember({"standalone", "registry", "broker", "offset"}));
  AddRoleOptions(*self_test, self_test_arguments);
  self_test->callback([&exit_code, &tested_role, self_test, self_test_arguments] {
    const Interruption interruption("the test is not complete");
    const std::unique_ptr<Config> config = ConfigOf(*self_test_arguments, self_test->remaining());
    if (const absl::Status loaded = config->Load(); !loaded.ok()) {
      exit_code = Fail(loaded, kUsage);
    } else if (const absl::Status tested = SelfTest(config->options(), tested_role); !tested.ok()) {
      exit_code = Fail(tested, kFailed);
    }
  });

  try {
    app.parse(common::ArgumentsForCli11(argc, argv));
  } catch (const CLI::ParseError& error) {
    if (app.exit(error) == 0) return 0;
    std::vector<std::string> commands;
    for (const CLI::App* const command : app.get_subcommands([](const CLI::App*) { return true; })) commands.push_back(command->get_name());
    if (app.get_subcommands().empty() && argc > 1)
      if (const std::string meant = common::NearestName(argv[1], commands); !meant.empty()) std::cerr << "did you mean 'fulmar " << meant << "'?\n";
    return kUsage;
  }
  return exit_code;
}

}  // namespace
}  // namespace fulmar

int main(int argc, char** argv) {
  // Signals are taken by the main thread alone (roles.cc); threads made from here on inherit the mask.
  sigset_t signals;
  sigemptyset(&signals);
  for (int signal : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
  fulmar::common::RaiseDescriptorLimit();
  fulmar::NameFatalShortages();
  // Debian's Abseil looks for lock cycles at every lock of gRPC's; the sanitizer builds do that better.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  return fulmar::Main(argc, argv);
}
