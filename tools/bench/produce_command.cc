// Sends a fixed number of drawn messages through one of the interfaces.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "fulmar/client.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "services/common/base/status.h"
#include "tools/bench/blocking_call.h"
#include "tools/bench/commands.h"
#include "tools/bench/drawn_messages.h"
#include "tools/bench/process.h"

namespace fulmar::bench {
namespace {

struct ProduceOptions : DrawOptions {
  std::string endpoint = "127.0.0.1:8081", via = "official", then;
  int64_t messages = 0, first = 0;
  int batch = 32, callers = 4;
  double rate = 0;
};

using Drafts = std::vector<client::Message>;
// Returns when the batch is stored, and has been committed or recalled if the options say so.
// Errors: ResourceExhausted (the server has refused the batch, and the load goes on), and others that end the load.
using SendDrafts = std::function<absl::Status(Drafts)>;

void PutTime(client::Time time, google::protobuf::Timestamp& out) {
  const int64_t ms = time.time_since_epoch() / client::Duration(1);
  out.set_seconds(ms / 1000);
  out.set_nanos(static_cast<int32_t>(ms % 1000 * 1'000'000));
}

void PutDraft(const ProduceOptions& options, client::Message draft, v2::Message& message) {
  message.set_body(std::move(draft.body));
  message.mutable_user_properties()->insert(draft.properties.begin(), draft.properties.end());
  v2::SystemProperties& system = *message.mutable_system_properties();
  system.set_message_id(std::move(draft.id));
  system.set_body_encoding(v2::IDENTITY);
  system.set_born_host("localhost");
  PutTime(absl::ToChronoTime(absl::Now()), *system.mutable_born_timestamp());
  system.set_message_type(options.type == "transaction" ? v2::TRANSACTION : v2::NORMAL);
  if (!draft.tag.empty()) system.set_tag(std::move(draft.tag));
  for (std::string& key : draft.keys) system.add_keys(std::move(key));
  if (!draft.message_group.empty()) {
    system.set_message_type(v2::FIFO);
    system.set_message_group(std::move(draft.message_group));
  } else if (!draft.channel.empty()) {
    system.set_message_type(v2::LITE);
    system.set_lite_topic(std::move(draft.channel));
  } else if (draft.priority) {
    system.set_message_type(v2::PRIORITY);
    system.set_priority(*draft.priority);
  } else if (draft.deliver_at) {
    system.set_message_type(v2::DELAY);
    PutTime(*draft.deliver_at, *system.mutable_delivery_timestamp());
  }
}

// Commits or recalls stored messages, as `options.then` says. Streams use the official calls for that too.
absl::Status FollowUp(const ProduceOptions& options, Caller caller, const v2::SendMessageResponse& stored) {
  std::vector<v2::EndTransactionRequest> commits;
  std::vector<v2::RecallMessageRequest> recalls;
  for (const v2::SendResultEntry& entry : stored.entries()) {
    if (options.then == "commit") {
      v2::EndTransactionRequest& commit = commits.emplace_back();
      commit.mutable_topic()->set_name(options.topic);
      commit.set_message_id(entry.message_id());
      commit.set_transaction_id(entry.transaction_id());
      commit.set_resolution(v2::COMMIT);
    } else if (options.then == "recall") {
      v2::RecallMessageRequest& recall = recalls.emplace_back();
      recall.mutable_topic()->set_name(options.topic);
      recall.set_recall_handle(entry.recall_handle());
    }
  }
  constexpr char kCommit[] = "/apache.rocketmq.v2.MessagingService/EndTransaction";
  constexpr char kRecall[] = "/apache.rocketmq.v2.MessagingService/RecallMessage";
  FULMAR_RETURN_IF_ERROR(CallAll<v2::EndTransactionResponse>(caller, kCommit, commits).status());
  return CallAll<v2::RecallMessageResponse>(caller, kRecall, recalls).status();
}

SendDrafts OfficialSends(const ProduceOptions& options, Caller caller) {
  return [&options, caller](Drafts drafts) -> absl::Status {
    std::vector<v2::SendMessageRequest> request(1);
    for (client::Message& draft : drafts) {
      v2::Message& message = *request[0].add_messages();
      message.mutable_topic()->set_name(options.topic);
      PutDraft(options, std::move(draft), message);
    }
    FULMAR_ASSIGN_OR_RETURN(const auto stored, CallAll<v2::SendMessageResponse>(caller, kSendMessage, request));
    return FollowUp(options, caller, stored[0]);
  };
}

SendDrafts StreamSends(const ProduceOptions& options, Caller caller) {
  return [&options, caller, call = std::shared_ptr<BlockingCall>()](Drafts drafts) mutable -> absl::Status {
    stream::v1::PublishRequest request;
    request.set_topic(options.topic);
    for (client::Message& draft : drafts) PutDraft(options, std::move(draft), *request.add_messages());
    if (!call) call = std::make_shared<BlockingCall>(caller, "/fulmar.stream.v1.StreamService/Publish");
    call->Write(request.SerializeAsString());
    const auto response = call->Next<stream::v1::PublishResponse>();
    if (!response.ok()) {
      call.reset();
      return response.status();
    }
    v2::SendMessageResponse stored;
    for (const std::string& handle : response->recall_handles()) stored.add_entries()->set_recall_handle(handle);
    for (int i = 0; i < response->transaction_ids_size(); ++i) {
      v2::SendResultEntry& entry = *stored.add_entries();
      entry.set_message_id(request.messages(i).system_properties().message_id());
      entry.set_transaction_id(response->transaction_ids(i));
    }
    return FollowUp(options, caller, stored);
  };
}

absl::Status SendByLibrary(const ProduceOptions& options, client::Producer& producer, Drafts drafts) {
  std::vector<client::Result<client::SendReceipt>> receipts;
  std::vector<std::future<client::Result<client::SendReceipt>>> pending;
  for (client::Message& draft : drafts) {
    if (options.type == "transaction") {
      receipts.push_back(producer.Prepare(std::move(draft)));
    } else {
      pending.push_back(producer.SendAsync(std::move(draft)));
    }
  }
  producer.Flush();
  for (auto& receipt : pending) receipts.push_back(receipt.get());
  for (const auto& receipt : receipts) {
    client::Status status = receipt.status();
    if (status.ok() && options.then == "commit") status = producer.Commit(*receipt);
    if (status.ok() && options.then == "recall")
      status = producer.Recall(options.topic, receipt->recall_handle).status();
    if (!status.ok()) return absl::UnknownError(status.message());
  }
  return absl::OkStatus();
}

absl::StatusOr<SendDrafts> SendsOf(const ProduceOptions& options, Caller caller) {
  if (options.via == "official") return OfficialSends(options, caller);
  if (options.via == "stream") return StreamSends(options, caller);
  auto made = client::Producer::Create({.endpoints = {options.endpoint}, .client_id = NumberedClient(caller.number)},
                                       {.topics = {options.topic}});
  if (!made.ok()) return absl::UnavailableError(made.status().message());
  return SendDrafts([&options, producer = std::make_shared<client::Producer>(*std::move(made))](Drafts drafts) {
    return SendByLibrary(options, *producer, std::move(drafts));
  });
}

// Prints the message as the HTTP port and `fulmarctl send --from-json` read it.
void PrintDraft(const ProduceOptions& options, const client::Message& draft) {
  nlohmann::json line = {{"messageId", draft.id}, {"body", draft.body}};
  if (!draft.tag.empty()) line["tag"] = draft.tag;
  if (!draft.keys.empty()) line["keys"] = draft.keys;
  if (!draft.properties.empty()) line["properties"] = draft.properties;
  if (!draft.message_group.empty()) line["messageGroup"] = draft.message_group;
  if (!draft.channel.empty()) line["channel"] = draft.channel;
  if (draft.priority) line["priority"] = *draft.priority;
  if (draft.deliver_at) line["delay"] = absl::StrCat(options.delay_ms, "ms");
  std::cout << line.dump() << '\n';
}

absl::Status RunProduce(const ProduceOptions& options, Report& report) {
  const DrawnMessages drawn(options);
  if (options.via == "print") {
    if (options.due_at_ms > 0) return absl::InvalidArgumentError("--via print excludes --due-at-ms");
    for (int64_t i = 0; i < options.messages; ++i) PrintDraft(options, drawn[options.first + i]);
    return absl::OkStatus();
  }
  std::atomic<int64_t> next = 0, stored = 0, refused = 0;
  const absl::Duration begin = Now();
  const absl::Status status = RunCallers(options.endpoint, options.callers, [&](Caller caller) -> absl::Status {
    FULMAR_ASSIGN_OR_RETURN(const SendDrafts send, SendsOf(options, caller));
    for (int64_t first = 0; (first = next.fetch_add(options.batch)) < options.messages;) {
      if (options.rate > 0) SleepUntil(begin + absl::Seconds(static_cast<double>(first) / options.rate));
      const int64_t count = std::min<int64_t>(options.batch, options.messages - first);
      Drafts drafts;
      for (int64_t i = 0; i < count; ++i) drafts.push_back(drawn[options.first + first + i]);
      const absl::Status sent = send(std::move(drafts));
      if (!sent.ok() && !absl::IsResourceExhausted(sent)) return sent;
      (sent.ok() ? stored : refused) += count;
    }
    return absl::OkStatus();
  });
  report.Number("messages", "accepted", static_cast<double>(stored), 0);
  report.Number("refused", "refused as too many", static_cast<double>(refused), 0);
  return status;
}

}  // namespace

void AddProduceCommand(CLI::App& app, Invocation& invocation) {
  auto options = std::make_shared<ProduceOptions>();
  CLI::App* command = app.add_subcommand("produce", "Send a number of messages that are drawn from a seed");
  const auto add = [command](const char* name, auto& value, const char* help) {
    return command->add_option(name, value, help)->capture_default_str();
  };
  add("-e,--endpoint", options->endpoint, "The server, HOST:PORT")->envname("FULMAR_ENDPOINT");
  add("--topic", options->topic, "A topic that exists")->required();
  add("--messages", options->messages, "How many to send")->check(CLI::NonNegativeNumber);
  add("--via", options->via, "The interface; print writes the messages as lines of JSON instead")
      ->check(CLI::IsMember({"official", "stream", "library", "print"}));
  add("--seed", options->seed, "Decides ids, sizes, bodies, keys, message groups and priorities");
  add("--first", options->first, "The number of the first message")->check(CLI::NonNegativeNumber);
  add("--type", options->type, "What to send")
      ->check(CLI::IsMember({"normal", "fifo", "lite", "delay", "priority", "transaction"}));
  add("--body-bytes", options->body_bytes, "Mean size of a body")->check(CLI::Range(1, 1 << 20));
  add("--message-groups", options->message_groups, "With --type fifo or lite: how many; 0: one for each message")
      ->check(CLI::NonNegativeNumber);
  add("--keys", options->keys, "Give each message one of so many keys")->check(CLI::NonNegativeNumber);
  add("--tenants", options->tenants, "Give each message the property tenant, with one of so many values")
      ->check(CLI::NonNegativeNumber);
  command->add_flag("--properties", options->properties,
                    "Message N gets the tag tag-L and the properties n=N and lot=L, where L is N modulo 1,000");
  add("--delay-ms", options->delay_ms, "With --type delay: from the send to the delivery time");
  add("--due-at-ms", options->due_at_ms, "Instead: the delivery time of all, since 1970");
  add("--due-within-ms", options->due_within_ms, "Scatters those times over so long")->check(CLI::PositiveNumber);
  add("--then", options->then, "What to do with each stored message")->check(CLI::IsMember({"commit", "recall"}));
  add("--batch", options->batch, "Messages in one send")->check(CLI::Range(1, 1024));
  add("--callers", options->callers, "Clients, each with one send under way")->check(CLI::Range(1, 1000));
  add("--rate", options->rate, "Messages per second; 0: as fast as answers come")->check(CLI::NonNegativeNumber);
  command->callback(
      [options, &invocation] { invocation.run = [options](Report& report) { return RunProduce(*options, report); }; });
}

}  // namespace fulmar::bench
