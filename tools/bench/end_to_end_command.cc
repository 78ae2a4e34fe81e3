#include <unistd.h>

#include <fstream>
#include <functional>
#include <iostream>
#include <limits>
#include <memory>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/common/http2/tls_context.h"
#include "tools/bench/commands.h"
#include "tools/bench/ledger.h"
#include "tools/bench/library_load.h"
#include "tools/bench/process.h"
#include "tools/bench/receiver.h"
#include "tools/bench/sender.h"

namespace fulmar::bench {
namespace {

struct EndToEndOptions : LoadOptions {
  std::string type = "normal";
  int message_groups = 1000;
  absl::Duration delay = absl::Milliseconds(100);
  std::string group;  // empty: a new one
  int receives = 4;
  int receive_batch = 32;
  int64_t max_ahead = 20000;
  int slow_groups = 0;
  absl::Duration linger = absl::Milliseconds(5);
  bool stream = false, library = false, check = false, no_send = false, push = false, numbered_clients = false, until_eof = false;
  std::string ca;  // empty: plaintext
};

using Tls = std::shared_ptr<const common::TlsContext>;

// After so long without one of the missing messages, they count as lost.
constexpr absl::Duration kLossPatience = absl::Seconds(3);

// Groups on the same topic that take what they get and never acknowledge it. Their answers are handled by a thread of their own.
class SlowGroups {
 public:
  SlowGroups(const EndToEndOptions& options, const Tls& tls) : engine_(options.endpoint, 1, tls) {
    for (int i = 0; i < options.slow_groups; ++i) {
      receivers_.push_back(std::make_unique<Receiver>(
          engine_, ReceiveOptions{.topic = options.topic, .group = absl::StrCat(options.group, "-slow-", i), .receives = 2, .acknowledge = false}));
    }
  }
  void Begin() {
    for (const auto& receiver : receivers_) receiver->Begin();
  }
  void Stop() {
    for (const auto& receiver : receivers_) receiver->Stop();
  }
  // What each of them holds.
  double Held() const {
    uint64_t received = 0;
    for (const auto& receiver : receivers_) received += receiver->total_received();
    return static_cast<double>(received) / static_cast<double>(receivers_.size());
  }

 private:
  Engine engine_;
  std::vector<std::unique_ptr<Receiver>> receivers_;
};

std::function<void(SendTemplate&, int64_t)> Variation(const EndToEndOptions& options) {
  switch (options.kind) {
    case MessageKind::kNormal: return nullptr;
    case MessageKind::kFifo:
    case MessageKind::kLite:
      return [groups = options.message_groups](SendTemplate& request, int64_t number) {
        for (int i = 0; i < request.messages(); ++i) request.SetGroup(i, (number + i) % groups);
      };
    case MessageKind::kDelayed:
      return [delay = options.delay](SendTemplate& request, int64_t) {
        const absl::Time due = absl::FromUnixMillis(absl::ToUnixMillis(absl::Now() + delay));
        for (int i = 0; i < request.messages(); ++i) request.SetDelivery(i, due);
      };
  }
  return nullptr;
}

absl::Status SubscribeToChannels(Engine& engine, const EndToEndOptions& options) {
  const std::string request = SubscribeRequest(options.topic, options.group, 0, options.message_groups).SerializeAsString();
  std::string answer;
  FULMAR_RETURN_IF_ERROR(CallAndWait(engine, 0, kSyncLiteSubscription, request, absl::Seconds(30), answer));
  v2::SyncLiteSubscriptionResponse response;
  if (Parse(answer, response) && response.status().code() == v2::OK) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("cannot subscribe: ", response.status().message()));
}

// Null without a file.
absl::StatusOr<Tls> TlsTrusting(const std::string& file) {
  if (file.empty()) return Tls();
  std::ostringstream pem;
  pem << std::ifstream(file).rdbuf();
  auto context = common::TlsContext::Create({.certificate_chain = "", .private_key = "", .authority = pem.str()});
  if (!context.ok()) return Annotate(context.status(), absl::StrCat("--ca ", file));
  return Tls(*std::move(context));
}

// Returns when all that was sent has arrived, or none of it for `patience`.
template <class Load>
void AwaitMissing(Load& load, absl::Duration patience) {
  uint64_t missing = 0, before = 0;
  for (absl::Duration end = absl::InfiniteDuration(); Now() < end; SleepUntil(Now() + absl::Milliseconds(5))) {
    missing = load.totals().missing;
    if (missing == 0) return;
    if (std::exchange(before, missing) != missing) end = Now() + patience;
  }
}

absl::Status ReportLosses(const Ledger::Totals& totals, Report& report) {
  report.Number("total_sent", "sent, with the warm-up", static_cast<double>(totals.sent), 0);
  report.Number("lost", "lost", static_cast<double>(totals.missing), 0);
  report.Number("repeated", "repeated", static_cast<double>(totals.repeated), 0);
  if (totals.missing == 0) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("lost ", totals.missing, " of ", totals.sent, " acknowledged messages"));
}

// The bench's own lean callers, with the methods of LibraryLoad.
struct LeanLoad {
  Engine& engine;
  Sender& sender;
  Receiver& receiver;
  const Ledger& ledger;
  bool sends;

  absl::Status Begin() {
    receiver.Begin();
    if (sends) sender.Begin();
    return absl::OkStatus();
  }
  void BeginMeasuring() {
    sender.BeginMeasuring();
    receiver.BeginMeasuring();
  }
  void EndMeasuring() {
    sender.EndMeasuring();
    receiver.EndMeasuring();
  }
  void StopSending() { sender.Stop(); }
  void StopReceiving() { receiver.Stop(); }
  Ledger::Totals totals() {
    Ledger::Totals now;
    engine.Run([&] { now = ledger.totals(); });
    return now;
  }
  const SendCounts& sent() const { return sender.counts(); }
  const ReceiveCounts& received() const { return receiver.counts(); }
};

template <class Load>
absl::Status MeasureLoad(Load& load, const EndToEndOptions& options, const Tls& tls, Report& report) {
  const bool delayed = options.kind == MessageKind::kDelayed;
  std::optional<SlowGroups> slow;
  if (options.slow_groups > 0) slow.emplace(options, tls);
  ServerMeter meter(options.server_pid), own_meter(getpid());
  if (slow) slow->Begin();
  if (options.warm_up == absl::ZeroDuration()) load.BeginMeasuring();  // or a small backlog could be gone by then
  FULMAR_RETURN_IF_ERROR(load.Begin());
  SleepUntil(Now() + options.warm_up);
  if (absl::Status status = meter.Begin(); !status.ok()) return status;
  FULMAR_RETURN_IF_ERROR(own_meter.Begin());
  if (options.warm_up > absl::ZeroDuration()) load.BeginMeasuring();
  if (options.until_eof) {
    std::cin.ignore(std::numeric_limits<std::streamsize>::max());
    load.StopSending();
    AwaitMissing(load, options.duration);  // The latest messages must not escape the latencies.
  } else {
    SleepUntil(Now() + options.duration);
  }
  load.EndMeasuring();
  if (absl::Status status = meter.End(); !status.ok()) return status;
  FULMAR_RETURN_IF_ERROR(own_meter.End());
  load.StopSending();
  if (options.check) AwaitMissing(load, kLossPatience + (delayed ? options.delay : absl::ZeroDuration()));
  load.StopReceiving();
  if (slow) slow->Stop();

  const SendCounts& sent = load.sent();
  const ReceiveCounts& received = load.received();
  const double seconds = absl::ToDoubleSeconds(meter.wall());
  report.Text("topic", "topic", options.topic);
  report.Number("sent_per_second", "sent per second", static_cast<double>(sent.messages) / seconds, 0);
  report.Number("received_per_second", "received per second", static_cast<double>(received.received) / seconds, 0);
  report.Number("acknowledged_per_second", "acknowledged per second", static_cast<double>(received.acknowledged) / seconds, 0);
  report.Number("redelivered", "redelivered", static_cast<double>(received.redelivered), 0);
  report.Latency("latency", delayed ? "delivery time → listener" : "send → listener", received.latency);
  report.Latency("send_latency", "send", sent.latency);
  if (slow) report.Number("held_by_slow_groups", "held by each slow group", slow->Held(), 0);
  meter.Add(report, received.acknowledged);
  if (received.acknowledged > 0) {
    report.Number("client_cpu_us_per_message", "client CPU per message",
                  absl::ToDoubleMicroseconds(own_meter.cpu()) / static_cast<double>(received.acknowledged), 2, "µs");
  }
  report.Counts("refused", "refused", sent.refused);
  report.Counts("failures", "failed", received.failures);
  if (options.check) FULMAR_RETURN_IF_ERROR(ReportLosses(load.totals(), report));
  if (received.acknowledged == 0) return absl::UnavailableError("no message came through");
  return absl::OkStatus();
}

absl::Status RunEndToEnd(EndToEndOptions options, Report& report) {
  options.kind = options.type == "fifo" ? MessageKind::kFifo
                 : options.type == "lite" ? MessageKind::kLite
                 : options.type == "delay" ? MessageKind::kDelayed : MessageKind::kNormal;
  if (options.library && options.kind == MessageKind::kLite) return absl::InvalidArgumentError("--type lite excludes --library");
  if (options.group.empty()) options.group = absl::StrCat("bench-", absl::Hex(absl::ToUnixMillis(absl::Now())));
  FULMAR_ASSIGN_OR_RETURN(const Tls tls, TlsTrusting(options.ca));
  Engine engine(options.endpoint, options.connections, tls);
  if (!options.no_send) FULMAR_RETURN_IF_ERROR(PrepareNames(engine, options, options.group));
  if (options.kind == MessageKind::kLite) FULMAR_RETURN_IF_ERROR(SubscribeToChannels(engine, options));
  if (options.library) {
    LibraryLoad load({.load = options,
                      .group = options.group,
                      .ca_file = options.ca,
                      .listeners = options.receives,
                      .receive_batch = options.receive_batch,
                      .message_groups = options.message_groups,
                      .max_ahead = options.max_ahead,
                      .delay = options.delay,
                      .linger = options.linger});
    return MeasureLoad(load, options, tls, report);
  }
  const bool delayed = options.kind == MessageKind::kDelayed;
  Ledger ledger;
  Sender sender(engine, {.topic = options.topic,
                         .in_flight = options.in_flight,
                         .batch = options.batch,
                         .body_bytes = options.body_bytes,
                         .rate = options.rate,
                         .max_ahead = options.rate == 0 ? options.max_ahead : 0,
                         .kind = options.kind,
                         .vary = Variation(options),
                         .streams = options.stream ? options.connections : 0,
                         .ledger = options.check ? &ledger : nullptr});
  Receiver receiver(engine, {.topic = options.topic,
                             .group = options.group,
                             .receives = options.receives,
                             .batch = options.receive_batch,
                             .clock = delayed ? WallNow : Now,
                             .stream = options.stream,
                             .push = options.push,
                             .numbered_clients = options.numbered_clients,
                             .ledger = options.check ? &ledger : nullptr,
                             .id_prefix = sender.IdPrefix()});
  receiver.OnReceived([&sender](int64_t messages) { sender.Consumed(messages); });
  LeanLoad load{.engine = engine, .sender = sender, .receiver = receiver, .ledger = ledger, .sends = !options.no_send};
  return MeasureLoad(load, options, tls, report);
}

}  // namespace

void AddEndToEndCommand(CLI::App& app, Invocation& invocation) {
  auto options = std::make_shared<EndToEndOptions>();
  CLI::App* command = app.add_subcommand("end-to-end", "Send, receive and acknowledge: rates, and latency from the send to the listener");
  AddLoadOptions(command, *options);
  command->add_option("--type", options->type, "What to send")->check(CLI::IsMember({"normal", "fifo", "lite", "delay"}))->capture_default_str();
  command->add_option("--message-groups,--channels", options->message_groups, "With --type fifo or lite: message groups or subscribed channels, which are sent to in turn")
      ->check(CLI::Range(1, 10'000'000))
      ->capture_default_str();
  AddDuration(command, "--delay", options->delay, "With --type delay: from the send to the delivery time");
  command->add_option("--group", options->group, "Consumer group; without it a new one is made");
  command->add_option("--receives", options->receives, "ReceiveMessage or Consume streams kept open")->check(CLI::Range(1, 10000))->capture_default_str();
  command->add_option("--receive-batch", options->receive_batch, "Messages asked for by one of them")->check(CLI::Range(1, 1024))->capture_default_str();
  command->add_option("--max-ahead", options->max_ahead, "Without --rate: senders wait when so many messages are not yet received; 0: never")
      ->capture_default_str();
  command->add_option("--slow-groups", options->slow_groups, "Further groups on the topic that receive everything and acknowledge nothing")
      ->check(CLI::Range(0, 1000));
  command->add_flag("--stream", options->stream, "Use fulmar.stream.v1, with one Publish stream for each connection; implies --batch 128 --receive-batch 1024 unless given");
  command->add_flag("--check", options->check, "At the end, wait for every message that was sent; count repeats, and fail if one is lost");
  command->add_flag("--until-eof", options->until_eof, "Send until standard input ends, and then measure for up to --duration until all has arrived")->needs("--check");
  command->add_flag("--no-send", options->no_send, "Only receive and acknowledge, from a topic and group that exist")->needs("--topic", "--group");
  command->add_option("--ca", options->ca, "Use TLS, and trust the certificates of this PEM file")->check(CLI::ExistingFile);
  command->add_flag("--library", options->library,
                    "Use the C++ client: single SendAsync calls, and a listener on --receives threads. --batch and --receive-batch as for --stream; "
                    "the buffer holds --in-flight batches")->excludes("--stream", "--no-send");
  command->add_flag("--push", options->push, "Receive as push consumers do: the server renews, and each message gets its own AckMessage")
      ->excludes("--stream", "--library");
  command->add_flag("--numbered-clients", options->numbered_clients, "Each of --receives is one of the clients of `fill --clients`")
      ->excludes("--stream", "--library");
  AddDuration(command, "--linger", options->linger, "With --library: how long a send may wait for others");
  command->callback([command, options, &invocation] {
    const bool streams = options->stream || options->library;
    if (streams && command->count("--batch") == 0) options->batch = 128;
    if (streams && command->count("--receive-batch") == 0) options->receive_batch = 1024;
    invocation.run = [options](Report& report) { return RunEndToEnd(*options, report); };
  });
}

}  // namespace fulmar::bench
