// `fulmar-archive`: what `fulmar archive` and `fulmarctl archive` start.
#include <grpcpp/grpcpp.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <iomanip>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/version.h"
#include "services/archive/archiver.h"
#include "services/archive/replay.h"
#include "services/common/files.h"
#include "services/common/log.h"
#include "services/common/metrics_server.h"
#include "services/common/posix_files.h"
#include "services/common/process_metrics.h"
#include "services/common/status.h"
#include "services/common/system_clock.h"
#include "services/common/thread_executor.h"
#include "services/fulmar/config.h"

namespace fulmar::archive {
namespace {

constexpr int kFailed = 1, kUsage = 2;

int Fail(const absl::Status& status, int code) {
  std::cerr << "fulmar-archive: " << status.message() << "\n";
  return code;
}

absl::StatusOr<ArchiveCalls::Options> CallOptionsOf(const ArchiveOptions& options) {
  common::PosixFiles files;
  ArchiveCalls::Options calls{.endpoints = options.endpoints,
                              .credentials = grpc::InsecureChannelCredentials(),
                              .group = options.group,
                              .access_key = options.access_key,
                              .secret = {}};
  if (calls.endpoints.empty()) return absl::InvalidArgumentError("archive.endpoints names no server");
  if (options.access_key.empty() != options.secret_file.empty()) {
    return absl::InvalidArgumentError("archive.access_key and archive.secret_file belong together: set both or none");
  }
  if (!options.secret_file.empty()) {
    FULMAR_ASSIGN_OR_RETURN(const std::string secret, common::ReadWholeFile(files, options.secret_file));
    calls.secret = std::string(absl::StripAsciiWhitespace(secret));
  }
  if (options.tls_mode == "on") {
    grpc::SslCredentialsOptions tls;
    if (!options.tls_authority.empty()) {
      FULMAR_ASSIGN_OR_RETURN(tls.pem_root_certs, common::ReadWholeFile(files, options.tls_authority));
    }
    calls.credentials = grpc::SslCredentials(tls);
  }
  return calls;
}

ArchiveStore::Options StoreOptionsOf(const ArchiveOptions& options) {
  return {.database = options.database, .table = options.table, .group = options.group};
}

pb::FilterExpression FilterOf(const ArchiveOptions& options) {
  pb::FilterExpression filter;
  filter.set_type(options.sql.empty() ? pb::TAG : pb::SQL);
  filter.set_expression(options.sql.empty() ? options.tags : options.sql);
  return filter;
}

// What every command works with.
struct Parts {
  explicit Parts(ArchiveCalls::Options options) : calls(std::move(options), executor, clock) {}
  ~Parts() {
    calls.Close();
    database.Stop();
    executor.Stop();
  }
  common::SystemClock clock;
  common::ThreadExecutor executor{"archive"}, database{"database"};
  ArchiveCalls calls;
};

// Until SIGTERM, SIGINT, or the end of the work.
void WaitForSignal() {
  sigset_t signals;
  sigemptyset(&signals);
  for (int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  int signal = 0;
  sigwait(&signals, &signal);
}

int Run(const Config& config) {
  const ProcessOptions& options = config.options();
  if (options.archive.topics.empty()) {
    return Fail(absl::InvalidArgumentError("archive.topics names no topic"), kUsage);
  }
  absl::StatusOr<ArchiveCalls::Options> call_options = CallOptionsOf(options.archive);
  if (!call_options.ok()) return Fail(call_options.status(), kUsage);
  common::StartLogging(
      {.json = options.logging.format == "json", .level = *common::ParseLogLevel(options.logging.level)});
  common::Metrics metrics;
  const std::vector<common::Metrics::Callback> process_metrics = common::AddProcessMetrics(metrics);
  absl::StatusOr<std::unique_ptr<common::MetricsServer>> page;
  {
    Parts parts(*std::move(call_options));
    const Archiver::Env env{.calls = parts.calls,
                            .executor = parts.executor,
                            .database = parts.database,
                            .clock = parts.clock,
                            .metrics = metrics};
    Archiver archiver({.store = StoreOptionsOf(options.archive),
                       .topics = options.archive.topics,
                       .reader = {.filter = FilterOf(options.archive),
                                  .older_than = options.archive.older_than,
                                  .once = options.archive.once},
                       .rows_per_second = options.archive.rows_per_second},
                      env, [] { kill(getpid(), SIGTERM); });
    if (!options.archive.metrics.empty()) {
      page = common::MetricsServer::Start(options.archive.metrics, metrics, [&archiver] { return archiver.health(); });
      if (!page.ok()) return Fail(page.status(), kFailed);
    }
    FULMAR_LOG(kInfo, "archive_started",
               {{"metrics_port", page.ok() ? (*page)->port() : 0}, {"version", std::string(Version())}});
    archiver.Start();
    WaitForSignal();
    if (page.ok()) page->reset();
    parts.executor.Stop();  // first, or it would warn of the calls that are cancelled now
    parts.calls.Close();
    parts.database.Stop();
  }
  FULMAR_LOG(kInfo, "archive_stopped", {});
  common::StopLogging();
  return 0;
}

// How many messages the queue has that are not archived; -1: its server does not say.
int64_t BehindOf(Parts& parts, const SourceRow& source) {
  const auto queues = WaitFor<std::vector<pb::MessageQueue>>(
      parts.executor, [&](ArchiveCalls::Done<std::vector<pb::MessageQueue>> done) {
        parts.calls.Queues(source.queue.topic, std::move(done));
      });
  if (!queues.ok()) return -1;
  for (const pb::MessageQueue& queue : *queues) {
    if (queue.broker().name() != source.queue.shard || queue.id() != source.queue.queue) continue;
    const auto end = WaitFor<int64_t>(
        parts.executor, [&](ArchiveCalls::Done<int64_t> done) { parts.calls.Offset(queue, pb::END, std::move(done)); });
    return end.ok() ? std::max<int64_t>(0, *end - source.place.next) : -1;
  }
  return -1;
}

int ShowStatus(const Config& config, bool json) {
  const ArchiveOptions& options = config.options().archive;
  absl::StatusOr<ArchiveCalls::Options> call_options = CallOptionsOf(options);
  if (!call_options.ok()) return Fail(call_options.status(), kUsage);
  auto store = ArchiveStore::OpenToRead(StoreOptionsOf(options));
  if (!store.ok()) return Fail(store.status(), kFailed);
  const auto sources = (*store)->Sources();
  if (!sources.ok()) return Fail(sources.status(), kFailed);
  Parts parts(*std::move(call_options));
  nlohmann::ordered_json rows = nlohmann::ordered_json::array();
  for (const SourceRow& source : *sources) {
    const int64_t behind = BehindOf(parts, source);
    rows.push_back({{"topic", source.queue.topic},
                    {"shard", source.queue.shard},
                    {"queue", source.queue.queue},
                    {"archivedTo", source.place.next},
                    {"behind", behind < 0 ? nlohmann::ordered_json(nullptr) : nlohmann::ordered_json(behind)},
                    {"rows", source.rows},
                    {"rejected", source.rejected},
                    {"updated", source.updated}});
  }
  if (json) {
    std::cout << rows.dump(2) << "\n";
    return 0;
  }
  const auto line = [](const std::vector<std::string>& cells) {
    constexpr int kWidths[] = {28, 12, 6, 12, 10, 12, 9, 20};
    for (size_t i = 0; i < cells.size(); ++i) std::cout << std::left << std::setw(kWidths[i]) << cells[i] << " ";
    std::cout << "\n";
  };
  line({"TOPIC", "SHARD", "QUEUE", "ARCHIVED TO", "BEHIND", "ROWS", "REJECTED", "UPDATED"});
  for (const auto& row : rows) {
    std::vector<std::string> cells;
    for (const auto& [name, value] : row.items()) {
      cells.push_back(value.is_null() ? "?" : value.is_string() ? value.get<std::string>() : value.dump());
    }
    line(cells);
  }
  return 0;
}

int RunReplay(const Config& config, const ReplayOptions& replay) {
  const ArchiveOptions& options = config.options().archive;
  absl::StatusOr<ArchiveCalls::Options> call_options = CallOptionsOf(options);
  if (!call_options.ok()) return Fail(call_options.status(), kUsage);
  auto store = ArchiveStore::OpenToRead(StoreOptionsOf(options));
  if (!store.ok()) return Fail(store.status(), kFailed);
  Parts parts(*std::move(call_options));
  const Replayed replayed = Replay(replay, **store, parts.calls, parts.executor, parts.clock);
  std::cout << "sent " << replayed.messages << " messages to topic " << replay.to << "\n";
  if (replayed.end.ok()) return 0;
  std::cerr << "fulmar-archive: " << replayed.end.message()
            << "\nTo go on behind the last message that was sent, add --after " << replayed.source << ":"
            << replayed.offset << "\n";
  return kFailed;
}

bool ParsePlace(const std::string& text, ArchiveStore::Selection& rows) {
  const size_t colon = text.find(':');
  return colon != std::string::npos && absl::SimpleAtoi(text.substr(0, colon), &rows.source) &&
         absl::SimpleAtoi(text.substr(colon + 1), &rows.offset);
}

int Main(int argc, char** argv) {
  CLI::App app{"Stores the messages of chosen topics in PostgreSQL, each exactly once.", "fulmar-archive"};
  app.set_version_flag("--version", absl::StrCat(Version(), " (", Revision(), ")"));
  app.require_subcommand(1);
  std::string file;
  const auto add = [&](const char* name, const char* help) {
    CLI::App* command = app.add_subcommand(name, help);
    command->add_option("--config", file, "YAML file; see fulmar config --describe")->check(CLI::ExistingFile);
    command->allow_extras();
    command->footer("Every key of the configuration is a flag too, such as --archive.topics=orders,payments.");
    return command;
  };
  CLI::App* run = add("run", "Archive messages until it is told to end");
  CLI::App* status = add("status", "How far each queue is archived");
  std::string output = "text";
  status->add_option("--output", output, "text or json")->check(CLI::IsMember({"text", "json"}));
  CLI::App* replay_command = add("replay", "Send archived messages to a topic again");
  ReplayOptions replay;
  std::string after;
  replay_command->add_option("--to", replay.to, "The topic")->required();
  replay_command
      ->add_option("--where", replay.rows.condition,
                   "SQL condition on the table's columns, such as \"topic = 'orders' AND stored_at > '2026-01-31'\"")
      ->required();
  replay_command->add_option("--rate", replay.rate, "At most so many messages a second")->check(CLI::NonNegativeNumber);
  replay_command->add_option("--after", after, "Begin behind this message: SOURCE:OFFSET, as an earlier run said it");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kUsage;
  }
  if (!after.empty() && !ParsePlace(after, replay.rows)) {
    return Fail(absl::InvalidArgumentError(absl::StrCat("--after '", after, "': expected SOURCE:OFFSET")), kUsage);
  }
  CLI::App* const command = app.get_subcommands().front();
  Config config(file, command->remaining());
  if (const absl::Status loaded = config.Load(); !loaded.ok()) return Fail(loaded, kUsage);
  if (command == run) return Run(config);
  return command == status ? ShowStatus(config, output == "json") : RunReplay(config, replay);
}

}  // namespace
}  // namespace fulmar::archive

int main(int argc, char** argv) {
  // The main thread alone takes signals.
  sigset_t signals;
  sigemptyset(&signals);
  for (int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  return fulmar::archive::Main(argc, argv);
}
