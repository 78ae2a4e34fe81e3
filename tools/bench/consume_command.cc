// Receives a fixed number of messages through one of the interfaces, and acknowledges or fails them.
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fulmar/client.h"
#include "fulmar/ledger/v1/ledger.pb.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "services/common/base/status.h"
#include "tools/bench/blocking_call.h"
#include "tools/bench/commands.h"
#include "tools/bench/process.h"

namespace fulmar::bench {
namespace {

// A consumer without messages looks so often whether the others have finished.
constexpr absl::Duration kConsumeWait = absl::Milliseconds(50);
// Over the official protocol, messages stay invisible for so long, also after a failure. Streams hold their messages.
constexpr absl::Duration kConsumeInvisible = absl::Minutes(30);

struct ConsumeOptions {
  std::string endpoint = "127.0.0.1:8081", via = "official", topic, group, tag = "*", sql, outcome = "ack";
  int64_t messages = 0;
  int batch = 32, callers = 4;
  bool ledger = false, push = false;
  absl::Duration patience = absl::Seconds(30);
};

// Counts the messages that all consumers have settled. Threads: any.
class ConsumeTally {
 public:
  explicit ConsumeTally(const ConsumeOptions& options) : options_(options) { Add(0); }
  void Add(int64_t messages) {
    settled_ += messages;
    give_up_at_ns_ = absl::ToInt64Nanoseconds(Now() + options_.patience);
  }
  void GiveUp() { has_failed_ = true; }
  bool WantsMore() const {
    return !has_failed_ && settled_ < options_.messages && absl::ToInt64Nanoseconds(Now()) < give_up_at_ns_;
  }
  int64_t settled() const { return settled_; }

 private:
  const ConsumeOptions& options_;
  std::atomic<int64_t> settled_ = 0, give_up_at_ns_ = 0;
  std::atomic<bool> has_failed_ = false;
};

using Delivered = google::protobuf::RepeatedPtrField<v2::Message>;

void PutFilter(const ConsumeOptions& options, v2::FilterExpression& filter) {
  filter.set_type(options.sql.empty() ? v2::TAG : v2::SQL);
  filter.set_expression(options.sql.empty() ? options.tag : options.sql);
}

absl::Status PassLedger(const ConsumeOptions& options, Caller caller, const Delivered& messages) {
  if (!options.ledger) return absl::OkStatus();
  std::vector<ledger::v1::BeginRequest> begins;
  for (const v2::Message& message : messages) {
    ledger::v1::BeginRequest& begin = begins.emplace_back();
    begin.set_group(options.group);
    begin.set_key(message.system_properties().message_id());
    begin.set_holder(NumberedClient(caller.number));
  }
  FULMAR_ASSIGN_OR_RETURN(const auto begun,
                          CallAll<ledger::v1::BeginResponse>(caller, "/fulmar.ledger.v1.LedgerService/Begin", begins));
  std::vector<ledger::v1::CompleteRequest> completes;
  for (const ledger::v1::BeginResponse& one : begun) {
    if (one.outcome() != ledger::v1::BeginResponse::STARTED) continue;
    ledger::v1::CompleteRequest& complete = completes.emplace_back();
    complete.set_group(options.group);
    complete.set_key(one.entry().key());
    complete.set_token(one.entry().token());
  }
  return CallAll<ledger::v1::CompleteResponse>(caller, "/fulmar.ledger.v1.LedgerService/Complete", completes).status();
}

// Makes the official call that settles one message, for each of them.
template <class Response, class Request>
absl::Status SettleEach(Caller caller, const char* path, Request request, const v2::AckMessageRequest& all) {
  *request.mutable_group() = all.group();
  *request.mutable_topic() = all.topic();
  std::vector<Request> requests;
  for (const v2::AckMessageEntry& entry : all.entries()) {
    request.set_message_id(entry.message_id());
    request.set_receipt_handle(entry.receipt_handle());
    requests.push_back(request);
  }
  return CallAll<Response>(caller, path, requests).status();
}

absl::Status SettleOfficially(const ConsumeOptions& options, Caller caller, const Delivered& messages) {
  std::vector<v2::AckMessageRequest> ack(1);
  ack[0].mutable_group()->set_name(options.group);
  ack[0].mutable_topic()->set_name(options.topic);
  for (const v2::Message& message : messages) {
    v2::AckMessageEntry& entry = *ack[0].add_entries();
    entry.set_message_id(message.system_properties().message_id());
    entry.set_receipt_handle(message.system_properties().receipt_handle());
  }
  if (options.outcome == "ack") return CallAll<v2::AckMessageResponse>(caller, kAckMessage, ack).status();
  if (options.outcome == "dead-letter") {
    return SettleEach<v2::ForwardMessageToDeadLetterQueueResponse>(
        caller, "/apache.rocketmq.v2.MessagingService/ForwardMessageToDeadLetterQueue",
        v2::ForwardMessageToDeadLetterQueueRequest(), ack[0]);
  }
  v2::ChangeInvisibleDurationRequest later;
  later.mutable_invisible_duration()->set_seconds(absl::ToInt64Seconds(kConsumeInvisible));
  return SettleEach<v2::ChangeInvisibleDurationResponse>(
      caller, "/apache.rocketmq.v2.MessagingService/ChangeInvisibleDuration", later, ack[0]);
}

absl::Status ConsumeOfficially(const ConsumeOptions& options, Caller caller, ConsumeTally& tally) {
  auto request = ReceiveRequest(options.topic, options.group, options.batch, kConsumeWait, kConsumeInvisible);
  PutFilter(options, *request.mutable_filter_expression());
  if (options.push) {
    request.set_auto_renew(true);
    request.clear_invisible_duration();
  }
  while (tally.WantsMore()) {
    BlockingCall call(caller, kReceiveMessage, request.SerializeAsString());
    Delivered messages;
    absl::StatusOr<v2::ReceiveMessageResponse> response;
    while ((response = call.Next<v2::ReceiveMessageResponse>()).ok()) {
      if (response->has_status()) FULMAR_RETURN_IF_ERROR(StatusOf(response->status()));
      if (response->has_message()) messages.Add(std::move(*response->mutable_message()));
    }
    if (!absl::IsOutOfRange(response.status())) return response.status();
    if (messages.empty()) continue;
    FULMAR_RETURN_IF_ERROR(PassLedger(options, caller, messages));
    FULMAR_RETURN_IF_ERROR(SettleOfficially(options, caller, messages));
    tally.Add(messages.size());
  }
  return absl::OkStatus();
}

absl::Status ConsumeByStream(const ConsumeOptions& options, Caller caller, ConsumeTally& tally) {
  using stream::v1::Settle;
  stream::v1::ConsumeRequest request;
  stream::v1::Subscribe& subscribe = *request.mutable_subscribe();
  subscribe.set_topic(options.topic);
  subscribe.set_group(options.group);
  subscribe.set_max_messages(options.batch);
  PutFilter(options, *subscribe.mutable_filter());
  BlockingCall call(caller, "/fulmar.stream.v1.StreamService/Consume");
  call.Write(request.SerializeAsString());

  Settle& settle = *request.mutable_settle();
  settle.set_action(options.outcome == "ack"     ? Settle::DONE
                    : options.outcome == "retry" ? Settle::RETRY
                                                 : Settle::DEAD_LETTER);
  stream::v1::ConsumeResponse response;
  while (tally.WantsMore()) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<std::string> bytes, call.Read(kConsumeWait));
    if (!bytes) continue;
    if (!Parse(*bytes, response)) return absl::DataLossError("an answer cannot be read");
    if (response.has_batch()) {
      FULMAR_RETURN_IF_ERROR(PassLedger(options, caller, response.batch().messages()));
      settle.set_handle(response.batch().handle());
      settle.set_sequence(response.batch().messages_size());  // The answer repeats this number.
      call.Write(request.SerializeAsString());
    } else if (response.has_settled()) {
      FULMAR_RETURN_IF_ERROR(StatusOf(response.settled().status()));
      tally.Add(static_cast<int64_t>(response.settled().sequence()));
    }
  }
  return absl::OkStatus();
}

absl::Status ConsumeByLibrary(const ConsumeOptions& options, Caller caller, ConsumeTally& tally) {
  using client::Outcome;
  const auto filter = options.sql.empty() ? client::Filter::Tags(options.tag) : client::Filter::Sql(options.sql);
  client::PushConsumerOptions push{.group = options.group, .subscriptions = {{options.topic, filter}}};
  push.max_batch_messages = options.batch;
  push.prefetch.enabled = options.batch > 1;
  if (options.ledger) push.ledger.emplace();
  const Outcome outcome = options.outcome == "ack"     ? Outcome::kAck
                          : options.outcome == "retry" ? Outcome::kRetry
                                                       : Outcome::kDeadLetter;
  const auto listener = [&](std::span<const client::ReceivedMessage> messages) -> client::BatchOutcome {
    tally.Add(std::ssize(messages));
    return outcome;
  };
  const auto consumer = client::PushConsumer::CreateForBatches(
      {.endpoints = {options.endpoint}, .client_id = NumberedClient(caller.number)}, push, listener);
  if (!consumer.ok()) return absl::UnavailableError(consumer.status().message());
  while (tally.WantsMore()) SleepUntil(Now() + kConsumeWait);
  return absl::OkStatus();
}

absl::Status RunConsume(const ConsumeOptions& options, Report& report) {
  ConsumeTally tally(options);
  const auto consume = options.via == "official" ? ConsumeOfficially
                       : options.via == "stream" ? ConsumeByStream
                                                 : ConsumeByLibrary;
  const absl::Status status = RunCallers(options.endpoint, options.callers, [&](Caller caller) {
    absl::Status ended = consume(options, caller, tally);
    if (!ended.ok()) tally.GiveUp();
    return ended;
  });
  report.Number("messages", "settled", static_cast<double>(tally.settled()), 0);
  return status;
}

}  // namespace

void AddConsumeCommand(CLI::App& app, Invocation& invocation) {
  auto options = std::make_shared<ConsumeOptions>();
  CLI::App* command = app.add_subcommand("consume", "Receive a number of messages, and acknowledge or fail them");
  const auto add = [command](const char* name, auto& value, const char* help) {
    return command->add_option(name, value, help)->capture_default_str();
  };
  add("-e,--endpoint", options->endpoint, "The server, HOST:PORT")->envname("FULMAR_ENDPOINT");
  add("--topic", options->topic, "A topic that exists")->required();
  add("--group", options->group, "A consumer group that exists")->required();
  add("--messages", options->messages, "End when so many are settled")->check(CLI::NonNegativeNumber);
  AddDuration(command, "--patience", options->patience, "Also end when none was settled for so long");
  add("--via", options->via, "The interface")->check(CLI::IsMember({"official", "stream", "library"}));
  add("--outcome", options->outcome, "What becomes of each message")
      ->check(CLI::IsMember({"ack", "retry", "dead-letter"}));
  add("--tag", options->tag, "Only these tags");
  add("--sql", options->sql, "Only messages that match this expression")->excludes("--tag");
  command->add_flag("--ledger", options->ledger, "Begin and complete each message in the ledger");
  command->add_flag("--push", options->push, "With --via official: receive as a push consumer does");
  add("--batch", options->batch, "Messages asked for at once")->check(CLI::Range(1, 1024));
  add("--callers", options->callers, "Members of the group, which are the clients of `fill --clients`")
      ->check(CLI::Range(1, 1000));
  command->callback(
      [options, &invocation] { invocation.run = [options](Report& report) { return RunConsume(*options, report); }; });
}

}  // namespace fulmar::bench
