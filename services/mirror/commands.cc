#include "services/mirror/commands.h"

#include <algorithm>
#include <csignal>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/common/monitoring/log.h"
#include "services/common/monitoring/process_metrics.h"
#include "services/common/system/system_clock.h"
#include "services/http1/metrics_server.h"
#include "services/mirror/mirror.h"
#include "services/mirror/verdict.h"

namespace fulmar::mirror {
namespace {

constexpr absl::Duration kBetweenReports = absl::Milliseconds(500), kStaleReport = absl::Seconds(10);
constexpr absl::Duration kBetweenProgress = absl::Seconds(10), kForAnAnswer = absl::Seconds(90);

std::string ReportPath(const MirrorOptions& options) { return options.data + "/status.json"; }

bool IsToldToEnd(absl::Duration within) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  const timespec time = absl::ToTimespec(within);
  return sigtimedwait(&signals, nullptr, &time) > 0;
}

// `side`: "mirror.source" or "mirror.target".
absl::Status CompleteSide(std::string_view side, const std::string& secret_file, common::Files& files,
                          Caller::Options& options) {
  if (options.name_servers.empty()) return absl::InvalidArgumentError(absl::StrCat(side, ".endpoints names no server"));
  if (options.access_key.empty() != secret_file.empty())
    return absl::InvalidArgumentError(
        absl::StrCat(side, ".access_key and ", side, ".secret_file belong together: set both or none"));
  if (secret_file.empty()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(options.secret, common::ReadWholeFile(files, secret_file));
  absl::StripAsciiWhitespace(&options.secret);
  return absl::OkStatus();
}

absl::StatusOr<Mirror::Options> OptionsOf(const MirrorOptions& given, common::Files& files, absl::Time now) {
  absl::Time from = absl::UnixEpoch();
  if (!given.from.empty() &&
      (!absl::ParseTime(absl::RFC3339_full, given.from, &from, nullptr) || from > now || from < absl::UnixEpoch()))
    return absl::InvalidArgumentError(
        absl::StrCat("mirror.from is '", given.from, "', expected a time in the past such as 2020-01-31T08:00:00Z"));
  Mirror::Options options{
      .source = {},
      .target = {given.target_endpoints, given.target_tls == "on", given.authority, given.target_access_key, ""},
      .topics = given.topics,
      .from_ms = absl::ToUnixMillis(from),
      .dir = given.data + "/topics",
      .moved_dir = given.data + "/moved",
      .threads = static_cast<size_t>(given.threads),
      .skip = {}};
  for (const std::string& text : given.skip) {
    const std::optional<Origin> origin = Origin::Parse(text);
    if (!origin)
      return absl::InvalidArgumentError(
          absl::StrCat("mirror.skip has '", text,
                       "', expected TOPIC/BROKER/QUEUE/OFFSET/STORE-TIME, as the status names a message"));
    options.skip.push_back(*origin);
  }
  FULMAR_ASSIGN_OR_RETURN(options.source, SourceOf(given));
  FULMAR_RETURN_IF_ERROR(CompleteSide("mirror.target", given.target_secret_file, files, options.target));
  return options;
}

std::vector<common::Metrics::Callback> AddMetrics(common::Metrics& metrics, const Mirror& mirror) {
  const auto sum = [&mirror](int64_t TopicProgress::*count) {
    return [&mirror, count] { return static_cast<double>(mirror.MakeReport().Sum(count)); };
  };
  std::vector<common::Metrics::Callback> added = common::AddProcessMetrics(metrics);
  added.push_back(metrics.AddCounterCallback("fulmar_mirror_copied_total", "Messages that were copied from RocketMQ.",
                                             {}, sum(&TopicProgress::copied)));
  added.push_back(metrics.AddCounterCallback("fulmar_mirror_missed_total",
                                             "Messages that RocketMQ deleted before they were copied.", {},
                                             sum(&TopicProgress::missed)));
  added.push_back(metrics.AddGaugeCallback("fulmar_mirror_behind_messages",
                                           "Messages of RocketMQ that are still to be copied.", {},
                                           sum(&TopicProgress::behind)));
  return added;
}

void LogReport(const Report& report) {
  FULMAR_LOG_EVERY(absl::Seconds(30), kInfo, "mirror_progress",
                   {{"topics", report.topics.size()},
                    {"copied", report.Sum(&TopicProgress::copied)},
                    {"behind", report.Sum(&TopicProgress::behind)}});
  if (!report.differences.empty())
    FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "mirror_settings_differ",
                     {{"differences", absl::StrJoin(report.differences, ". ")}});
  if (const absl::Status health = report.Health(); !health.ok())
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "mirror_held_up", {{"error", health}, {"effect", "it is tried again"}});
}

absl::StatusOr<Report> ReadReport(const MirrorOptions& options) {
  common::PosixFiles files;
  const absl::StatusOr<std::string> text = common::ReadWholeFile(files, ReportPath(options));
  if (absl::IsNotFound(text.status()))
    return absl::NotFoundError(absl::StrCat("no mirror has run with the folder '", options.data, "' (mirror.data)"));
  return text.ok() ? Report::Parse(*text) : text.status();
}

// Reads reports until the answer is yes. Without a time to wait, a no ends it, too.
absl::Status AwaitVerdict(const MirrorOptions& options, const StatusOptions& how, const common::Clock& clock,
                          absl::StatusOr<Report>& report) {
  const bool waits = how.wait > absl::ZeroDuration();
  const absl::Time asked = clock.Now(), until = asked + (waits ? how.wait : kForAnAnswer);
  Verdict verdict(how, asked);
  for (absl::Time told = asked;; report = ReadReport(options)) {
    absl::Status answer = report.ok() ? verdict.Judge(*report) : report.status();
    if (answer.ok() || clock.Now() >= until) return answer;
    if (!waits && (!absl::IsDeadlineExceeded(answer) || report->written < clock.Now() - kStaleReport)) return answer;
    if (clock.Now() >= told + kBetweenProgress) {
      told = clock.Now();
      std::cerr << "waiting: " << answer.message() << "\n";
    }
    if (IsToldToEnd(kBetweenReports / 2)) return absl::CancelledError(absl::StrCat("interrupted; ", answer.message()));
  }
}

}  // namespace

absl::StatusOr<Caller::Options> SourceOf(const MirrorOptions& options) {
  common::PosixFiles files;
  Caller::Options source{options.source_endpoints, options.source_tls == "on", options.authority,
                         options.source_access_key, ""};
  FULMAR_RETURN_IF_ERROR(CompleteSide("mirror.source", options.source_secret_file, files, source));
  return source;
}

absl::Status Run(const MirrorOptions& options) {
  common::PosixFiles files;
  const common::SystemClock clock;
  FULMAR_ASSIGN_OR_RETURN(Mirror::Options checked, OptionsOf(options, files, clock.Now()));
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(checked.dir));
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(checked.moved_dir));
  const auto lock = files.Lock(options.data + "/lock");
  if (absl::IsUnavailable(lock.status()))
    return absl::UnavailableError(
        absl::StrCat("another mirror runs with the folder '", options.data, "' (mirror.data)"));
  FULMAR_RETURN_IF_ERROR(lock.status());
  const Mirror mirror(std::move(checked), files, clock);
  common::Metrics metrics;
  const std::vector<common::Metrics::Callback> shown = AddMetrics(metrics, mirror);
  std::unique_ptr<http1::MetricsServer> page;
  if (!options.metrics.empty()) {
    FULMAR_ASSIGN_OR_RETURN(page, http1::MetricsServer::Start(options.metrics, metrics,
                                                              [&mirror] { return mirror.MakeReport().Health(); }));
  }
  FULMAR_LOG(kInfo, "mirror_started", {{"data", options.data}, {"metrics_port", page == nullptr ? 0 : page->port()}});
  while (!IsToldToEnd(kBetweenReports)) {
    Report report = mirror.MakeReport();
    report.problem.Update(common::ReplaceFile(files, ReportPath(options), report.ToJson()));
    LogReport(report);
  }
  return absl::OkStatus();
}

absl::Status ShowStatus(const MirrorOptions& options, const StatusOptions& how) {
  const common::SystemClock clock;
  absl::StatusOr<Report> report = ReadReport(options);
  const bool only_shows = how.wait == absl::ZeroDuration() && !how.final && how.group.empty();
  absl::Status answer = only_shows ? absl::OkStatus() : AwaitVerdict(options, how, clock, report);
  FULMAR_RETURN_IF_ERROR(report.status());
  std::cout << (how.json ? report->ToJson() : report->ToText(clock.Now()));
  if (report->written < clock.Now() - kStaleReport)
    return absl::UnavailableError(
        absl::StrCat("the mirror does not run; this is what it said at ",
                     absl::FormatTime(absl::RFC3339_sec, report->written, absl::UTCTimeZone())));
  FULMAR_RETURN_IF_ERROR(report->Health());
  if (answer.ok() && !only_shows && !how.json)
    std::cout << (how.final ? "\nRocketMQ may be turned off.\n"
                            : "\nClients may be switched. Keep RocketMQ and the mirror running until `fulmar mirror "
                              "status --final` succeeds.\n");
  return answer;
}

}  // namespace fulmar::mirror
