// `fulmar-archive`: what `fulmar archive` and `fulmarctl archive` start.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <csignal>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "fulmar/version.h"
#include "services/archive/archive_status.h"
#include "services/archive/archiver.h"
#include "services/archive/replay.h"
#include "services/archive/tables.h"
#include "services/common/base/status.h"
#include "services/common/files/files.h"
#include "services/common/files/posix_files.h"
#include "services/common/monitoring/log.h"
#include "services/common/monitoring/process_metrics.h"
#include "services/common/system/system_clock.h"
#include "services/common/threads/thread_executor.h"
#include "services/fulmar/config/config.h"
#include "services/http1/metrics_server.h"

namespace fulmar::archive {
namespace {

constexpr int kFailed = 1, kUsage = 2, kNotAllStored = 3;

std::atomic<bool> stopping = false;

// The first signal asks the command to stop; a second one ends it at once.
void StopOnSignal() {
  struct sigaction action = {};
  action.sa_handler = [](int) { stopping = true; };
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
  for (const int signal : {SIGTERM, SIGINT}) sigaction(signal, &action, nullptr);
}

// `fulmar archive` starts this program with both blocked.
void UnblockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
}

int Fail(const absl::Status& status, int code) {
  std::cerr << "fulmar-archive: " << status.message() << "\n";
  return code;
}

absl::StatusOr<ArchiveCalls::Options> CallOptionsOf(const ArchiveOptions& options) {
  common::PosixFiles files;
  client::ConnectionOptions calls{.endpoints = options.endpoints, .credentials = {options.access_key}};
  if (calls.endpoints.empty()) return absl::InvalidArgumentError("archive.endpoints names no server");
  if (options.access_key.empty() != options.secret_file.empty()) {
    return absl::InvalidArgumentError("archive.access_key and archive.secret_file belong together: set both or none");
  }
  if (!options.secret_file.empty()) {
    FULMAR_ASSIGN_OR_RETURN(const std::string secret, common::ReadWholeFile(files, options.secret_file));
    calls.credentials.secret = std::string(absl::StripAsciiWhitespace(secret));
  }
  if (options.tls_mode == "on") calls.tls = client::TlsOptions{.ca_file = options.tls_authority};
  return ArchiveCalls::OptionsFor(std::move(calls), options.group);
}

pb::FilterExpression FilterOf(const ArchiveOptions& options) {
  pb::FilterExpression filter;
  filter.set_type(options.sql.empty() ? pb::TAG : pb::SQL);
  filter.set_expression(options.sql.empty() ? options.tags : options.sql);
  return filter;
}

ArchiveStore::Options StoreOptionsOf(const ArchiveOptions& options) {
  return {.database = options.database,
          .table = options.table,
          .group = options.group,
          .timeout = options.timeout,
          .stop = &stopping,
          .filter = FilterOf(options).expression()};
}

// What every command works with.
struct Parts {
  explicit Parts(ArchiveCalls::Options options) : calls(std::move(options), executor) {}
  ~Parts() {
    calls.Close();
    database.Stop();
    executor.Stop();
  }
  common::SystemClock clock;
  common::ThreadExecutor executor{"archive"}, database{"database"};
  ArchiveCalls calls;
};

Archiver::Options ArchiverOptionsOf(const ArchiveOptions& options) {
  QueueReader::Options reader{.filter = FilterOf(options), .older_than = options.older_than, .once = options.once};
  if (options.rows_per_second > 0) reader.at_once = std::min(reader.at_once, options.rows_per_second);
  return {.writer = {.store = StoreOptionsOf(options),
                     .rows_per_second = options.rows_per_second,
                     .max_rejected = options.max_rejected,
                     .once = options.once},
          .topics = options.topics,
          .reader = reader};
}

// Until a signal comes, or the end of the work.
absl::StatusOr<Writer::Totals> Archive(const ArchiveOptions& options, Parts& parts) {
  common::Metrics metrics;
  const std::vector<common::Metrics::Callback> process_metrics = common::AddProcessMetrics(metrics);
  absl::Status end =
      options.once ? absl::CancelledError("interrupted; the next run goes on from here") : absl::OkStatus();
  absl::Notification ended;
  const Archiver::Env env{.calls = parts.calls,
                          .executor = parts.executor,
                          .database = parts.database,
                          .clock = parts.clock,
                          .metrics = metrics};
  Archiver archiver(ArchiverOptionsOf(options), env, [&](absl::Status how) {
    end = std::move(how);
    ended.Notify();
  });
  std::unique_ptr<http1::MetricsServer> page;
  if (!options.metrics.empty()) {
    FULMAR_ASSIGN_OR_RETURN(
        page, http1::MetricsServer::Start(options.metrics, metrics, [&archiver] { return archiver.health(); }));
  }
  FULMAR_LOG(kInfo, "archive_started",
             {{"metrics_port", page == nullptr ? 0 : page->port()}, {"version", std::string(Version())}});
  archiver.Start();
  while (!stopping) {
    if (ended.WaitForNotificationWithTimeout(absl::Milliseconds(50))) stopping = true;
  }
  parts.executor.Stop();  // first, or it would warn of the calls that are cancelled now
  parts.calls.Close();
  parts.database.Stop();
  const Writer::Totals totals = archiver.totals();
  FULMAR_LOG(kInfo, "archive_stopped",
             {{"rows", totals.rows}, {"rejected", totals.rejected}, {"missed", totals.missed}});
  FULMAR_RETURN_IF_ERROR(end);
  return totals;
}

int Run(const ProcessOptions& options, Parts& parts) {
  if (options.archive.topics.empty()) return Fail(absl::InvalidArgumentError("archive.topics names no topic"), kUsage);
  common::StartLogging(
      {.json = options.logging.format == "json", .level = *common::ParseLogLevel(options.logging.level)});
  const absl::StatusOr<Writer::Totals> totals = Archive(options.archive, parts);
  common::StopLogging();
  if (!totals.ok()) return Fail(totals.status(), kFailed);
  if (!options.archive.once || totals->missed + totals->rejected == 0) return 0;
  return Fail(absl::DataLossError(absl::StrCat(totals->rows, " messages were stored, ", totals->missed,
                                               " were deleted before they could be archived, and ", totals->rejected,
                                               " were rejected by the database")),
              kNotAllStored);
}

int Prepare(const ArchiveOptions& options) {
  const auto store = ArchiveStore::Connect(StoreOptionsOf(options));
  const absl::Status prepared = store.ok() ? (*store)->Prepare() : store.status();
  if (!prepared.ok()) return Fail(prepared, kFailed);
  std::cout << "the tables of " << options.table << " are ready\n";
  return 0;
}

int ShowStatus(const ArchiveOptions& options, Parts& parts, bool json) {
  ArchiveStore::Options reading = StoreOptionsOf(options);
  reading.only_reads = true;
  const auto store = ArchiveStore::Connect(reading);
  if (!store.ok()) return Fail(store.status(), kFailed);
  const auto status = ArchiveStatus::Read({**store, parts.calls, parts.executor}, options.topics, FilterOf(options));
  if (!status.ok()) return Fail(status.status(), kFailed);
  std::cout << (json ? status->ToJson() : status->ToText());
  return status->problem.ok() ? 0 : Fail(status->problem, kFailed);
}

int RunReplay(const ArchiveOptions& options, Parts& parts, ReplayOptions replay) {
  ArchiveStore::Options reading = StoreOptionsOf(options);
  reading.only_reads = true;
  reading.timeout = absl::InfiniteDuration();  // the condition may need a scan of the whole table
  const auto store = ArchiveStore::Connect(reading);
  if (!store.ok()) return Fail(store.status(), kFailed);
  replay.stop = &stopping;
  replay.progress = [](int64_t messages) { std::cerr << messages << " messages so far\n"; };
  const Replayed replayed = Replay(replay, **store, parts.calls, parts.executor, parts.clock);
  std::cout << "sent " << replayed.messages << " messages to topic " << replay.to << "\n";
  if (replayed.end.ok()) return 0;
  std::cerr << "fulmar-archive: " << replayed.end.message()
            << "\nTo go on after the last message that was sent, add --after " << replayed.rest.source << ":"
            << replayed.rest.offset << ":" << replayed.rest.until_us << ":" << replayed.rest.sent.stored_us << ":"
            << replayed.rest.sent.source << ":" << replayed.rest.sent.offset << "\n";
  return kFailed;
}

// SOURCE:OFFSET, then perhaps the time at which the first run began, and then perhaps the last row that was sent.
bool ParsePlace(const std::string& text, ArchiveStore::Selection& rows) {
  const std::vector<std::string> parts = absl::StrSplit(text, ':');
  int64_t* const numbers[] = {&rows.source,         &rows.offset,      &rows.until_us,
                              &rows.sent.stored_us, &rows.sent.source, &rows.sent.offset};
  if (parts.size() != 2 && parts.size() != 3 && parts.size() != std::size(numbers)) return false;
  for (size_t i = 0; i < parts.size(); ++i) {
    if (!absl::SimpleAtoi(parts[i], numbers[i])) return false;
  }
  return true;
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
  CLI::App* prepare = add("prepare", "Create or migrate the tables, for an archive that may not do so itself");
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
  replay_command->add_option("--after", after, "Go on where an earlier run said it stopped, or after SOURCE:OFFSET");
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
  const ArchiveOptions& options = config.options().archive;
  if (const absl::Status named = CheckTableName(options.table); !named.ok()) return Fail(named, kUsage);
  if (command == run || command == replay_command) StopOnSignal();
  UnblockSignals();
  if (command == prepare) return Prepare(options);
  absl::StatusOr<ArchiveCalls::Options> calls = CallOptionsOf(options);
  if (!calls.ok()) return Fail(calls.status(), kUsage);
  Parts parts(*std::move(calls));
  if (command == run) return Run(config.options(), parts);
  return command == status ? ShowStatus(options, parts, output == "json") : RunReplay(options, parts, replay);
}

}  // namespace
}  // namespace fulmar::archive

int main(int argc, char** argv) {
  std::signal(SIGPIPE, SIG_IGN);
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  return fulmar::archive::Main(argc, argv);
}
