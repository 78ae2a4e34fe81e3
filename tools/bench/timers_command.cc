#include <algorithm>
#include <cmath>
#include <iostream>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "tools/bench/commands.h"
#include "tools/bench/own_server.h"
#include "tools/bench/receiver.h"
#include "tools/bench/sender.h"

namespace fulmar::bench {
namespace {

constexpr int kTimerConnections = 4;
constexpr int kTimerBatch = 32;
constexpr absl::Duration kSettle = absl::Seconds(3);
// What the slowest machine here stores in a second, with room to spare: messages must lie at the server before their time.
constexpr double kSureRate = 10'000;

struct TimersOptions : OwnServerOptions {
  int64_t waiting = 1'000'000;
  std::vector<double> due_rates = {1000};
  absl::Duration duration = absl::Seconds(10);
  int body_bytes = 1024;
};

absl::Status Sent(const Sender& sender, int64_t wanted) {
  if (sender.counts().messages >= static_cast<uint64_t>(wanted)) return absl::OkStatus();
  const auto& refused = sender.counts().refused;
  return absl::UnavailableError(absl::StrCat("only ", sender.counts().messages, " of ", wanted, " messages were taken",
                                             refused.empty() ? "" : absl::StrCat(": ", refused.begin()->first)));
}

// Messages that wait for hours, a day's worth of them.
absl::Status Fill(const TimersOptions& options, const LoadOptions& load, Report& report) {
  Engine engine(load.endpoint, kTimerConnections);
  const absl::Time first = absl::Now() + absl::Hours(2);
  const absl::Duration step = absl::Hours(24) / options.waiting;
  Sender sender(engine, {.topic = load.topic,
                         .in_flight = 16,
                         .batch = kTimerBatch,
                         .body_bytes = options.body_bytes,
                         .total = options.waiting,
                         .kind = MessageKind::kDelayed,
                         .vary = [&](SendTemplate& request, int64_t number) {
                           for (int i = 0; i < request.messages(); ++i) request.SetDelivery(i, first + step * (number + i));
                         }});
  sender.BeginMeasuring();
  const absl::Duration begin = Now();
  sender.Begin();
  sender.Finish();
  report.Number("fill_per_second", "waiting messages taken per second", static_cast<double>(options.waiting) / absl::ToDoubleSeconds(Now() - begin), 0);
  sender.Stop();
  return Sent(sender, options.waiting);
}

// All messages of one span are sent before the first is due.
absl::Status Measure(const TimersOptions& options, const LoadOptions& load, const std::string& group, double rate, int pid, Report& report) {
  Engine engine(load.endpoint, kTimerConnections);
  const auto total = static_cast<int64_t>(std::ceil(rate * absl::ToDoubleSeconds(options.duration) / kTimerBatch)) * kTimerBatch;
  const absl::Time first = absl::Now() + kSettle + absl::Seconds(static_cast<double>(total) / kSureRate);
  Sender sender(engine, {.topic = load.topic,
                         .in_flight = 16,
                         .batch = kTimerBatch,
                         .body_bytes = options.body_bytes,
                         .total = total,
                         .kind = MessageKind::kDelayed,
                         .vary = [&](SendTemplate& request, int64_t number) {
                           for (int i = 0; i < request.messages(); ++i) {
                             const absl::Duration after = absl::Seconds(static_cast<double>(number + i) / rate);
                             request.SetDelivery(i, absl::FromUnixMillis(absl::ToUnixMillis(first + after)));
                           }
                         }});
  sender.BeginMeasuring();
  sender.Begin();
  sender.Finish();
  sender.Stop();
  if (absl::Status sent = Sent(sender, total); !sent.ok()) return sent;
  if (absl::Now() >= first) return absl::DeadlineExceededError("the server takes messages too slowly: the first were due before the last was sent");

  Receiver receiver(engine, {.topic = load.topic, .group = group, .receives = 8, .clock = WallNow});
  receiver.BeginMeasuring();
  receiver.Begin();
  SleepUntil(Now() + (first - absl::Now()));
  ServerMeter meter(pid);
  if (absl::Status status = meter.Begin(); !status.ok()) return status;
  SleepUntil(Now() + options.duration);
  if (absl::Status status = meter.End(); !status.ok()) return status;
  for (int i = 0; i < 100 && receiver.total_received() < static_cast<uint64_t>(total); ++i) SleepUntil(Now() + absl::Milliseconds(100));
  receiver.Stop();

  const ReceiveCounts& counts = receiver.counts();
  const std::string key = absl::StrFormat("late_%.0f", rate), label = absl::StrFormat("%.0f due a second: late", rate);
  report.Latency(key, label, counts.latency);
  report.Number(absl::StrCat(key, "_early"), absl::StrFormat("%.0f due a second: early", rate), static_cast<double>(counts.early), 0);
  report.Number(absl::StrCat(key, "_cpu_us"), absl::StrFormat("%.0f due a second: server CPU per message", rate),
                absl::ToDoubleMicroseconds(meter.cpu()) / static_cast<double>(total), 1, "µs");
  report.Counts(absl::StrCat(key, "_failures"), "failed", counts.failures);
  if (counts.early > 0) return absl::InternalError(absl::StrCat(counts.early, " messages came before their time"));
  if (counts.received != static_cast<uint64_t>(total)) return absl::DataLossError(absl::StrCat(counts.received, " of ", total, " messages came"));
  return absl::OkStatus();
}

absl::Status RunTimers(const TimersOptions& options, Report& report) {
  TempDir dir(options.parent);
  ServerProcess server(options.binary, dir.path(), options.server_arguments);
  if (absl::StatusOr<StartTimes> times = TimeStart(server, "bench-start"); !times.ok()) return times.status();
  LoadOptions load;
  load.endpoint = server.endpoint();
  load.topic = "bench-timers";
  load.kind = MessageKind::kDelayed;
  const std::string group = "bench-timers";
  {
    Engine engine(load.endpoint, 1);
    if (absl::Status ready = PrepareNames(engine, load, group); !ready.ok()) return ready;
  }
  SleepUntil(Now() + kSettle);
  const absl::StatusOr<uint64_t> empty = ResidentBytes(server.pid());
  if (!empty.ok()) return empty.status();
  const std::string log = dir.path() + "/data/broker/log", index = dir.path() + "/data/broker/index";
  const uint64_t empty_log = DiskBytes(log), empty_index = DiskBytes(index);

  report.Number("waiting", "waiting messages", static_cast<double>(options.waiting), 0);
  if (absl::Status filled = Fill(options, load, report); !filled.ok()) return filled;
  SleepUntil(Now() + kSettle);
  const absl::StatusOr<uint64_t> full = ResidentBytes(server.pid());
  if (!full.ok()) return full.status();
  const auto each = [&](uint64_t now, uint64_t before) {
    return (static_cast<double>(now) - static_cast<double>(before)) / static_cast<double>(options.waiting);
  };

  // A new process has nothing in its memory but what waiting messages need.
  server.Kill();
  const absl::StatusOr<StartTimes> again = TimeStart(server, "bench-start");
  if (!again.ok()) return again.status();
  SleepUntil(Now() + kSettle);
  const absl::StatusOr<uint64_t> restarted = ResidentBytes(server.pid());
  if (!restarted.ok()) return restarted.status();
  report.Bytes("resident_empty_bytes", "server memory (RSS) before", static_cast<double>(*empty));
  report.Bytes("resident_filled_bytes", "server memory after they were sent", static_cast<double>(*full));
  report.Bytes("resident_restarted_bytes", "server memory after kill -9 and restart", static_cast<double>(*restarted));
  report.Time("restart_ms", "restart until a send is acknowledged", again->acknowledged);
  report.Bytes("log_bytes_each", "disk for each, log", each(DiskBytes(log), empty_log));
  report.Bytes("index_bytes_each", "disk for each, index", each(DiskBytes(index), empty_index));

  for (const double rate : options.due_rates) {
    if (absl::Status measured = Measure(options, load, group, rate, server.pid(), report); !measured.ok()) return measured;
  }
  const absl::StatusOr<uint64_t> after = ResidentBytes(server.pid());
  if (!after.ok()) return after.status();
  report.Bytes("resident_after_bytes", "server memory at the end", static_cast<double>(*after));
  return absl::OkStatus();
}

}  // namespace

void AddTimersCommand(CLI::App& app, Invocation& invocation) {
  auto options = std::make_shared<TimersOptions>();
  CLI::App* command = app.add_subcommand("timers", "A server of its own that holds many delayed messages: how late those come that are due, memory and disk of the others");
  AddOwnServerOptions(command, *options);
  command->add_option("--waiting", options->waiting, "Messages that wait for hours")->check(CLI::Range(1, 1'000'000'000))->capture_default_str();
  command->add_option("--due-rate", options->due_rates, "Messages that come due in a second; several are measured one after the other")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  AddDuration(command, "--duration", options->duration, "How long to measure at each rate");
  command->add_option("--body-bytes", options->body_bytes, "Size of a body")->check(CLI::Range(kStampBytes, 4 << 20))->capture_default_str();
  command->callback([options, &invocation] { invocation.run = [options](Report& report) { return RunTimers(*options, report); }; });
}

}  // namespace fulmar::bench
