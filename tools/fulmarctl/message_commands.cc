#include <algorithm>
#include <fstream>
#include <iostream>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/client/protocol/v2_convert.h"
#include "services/common/base/status.h"
#include "services/messages/own_id.h"
#include "services/v2/doctor_id.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/message_input.h"
#include "tools/fulmarctl/message_output.h"
#include "tools/fulmarctl/messaging.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/receive_exec.h"
#include "tools/fulmarctl/replica_steps.h"
#include "tools/fulmarctl/send_lines.h"

namespace fulmar::ctl {
namespace {

using nlohmann::ordered_json;

struct SendArguments {
  std::string topic, tag, file, body, id;
  std::vector<std::string> keys, properties;
  std::string message_group, channel, ttl, delay, deliver_at;
  std::optional<int> priority;
  bool half = false, lines = false, from_json = false, keep_ids = false, has_body = false;
};

absl::StatusOr<std::string> ReadBody(const SendArguments& arguments) {
  if (arguments.has_body && !arguments.file.empty()) return absl::InvalidArgumentError("give BODY or --file, not both");
  if (arguments.has_body && arguments.body != "-") return arguments.body;
  if (arguments.file.empty() || arguments.file == "-") {
    return std::string(std::istreambuf_iterator<char>(std::cin), {});
  }
  std::ifstream file(arguments.file, std::ios::binary);
  if (!file) return absl::NotFoundError(absl::StrCat("cannot read ", arguments.file));
  return std::string(std::istreambuf_iterator<char>(file), {});
}

client::Time DueAfter(const std::string& delay) { return absl::ToChronoTime(absl::Now() + DurationOfText(delay)); }

// Everything but the body.
absl::StatusOr<client::Message> BlankMessage(const SendArguments& arguments) {
  client::Message message{.topic = arguments.topic, .tag = arguments.tag, .keys = arguments.keys, .message_group = arguments.message_group, .priority = arguments.priority,
                          .id = arguments.id};
  message.channel = arguments.channel;
  for (const std::string& property : arguments.properties) {
    const size_t equals = property.find('=');
    if (equals == std::string::npos || equals == 0) {
      return absl::InvalidArgumentError(absl::StrCat("property '", property, "': expected KEY=VALUE"));
    }
    message.properties[property.substr(0, equals)] = property.substr(equals + 1);
  }
  if (!arguments.deliver_at.empty()) {
    absl::Time at;
    std::string why;
    if (!absl::ParseTime(absl::RFC3339_full, arguments.deliver_at, &at, &why)) {
      return absl::InvalidArgumentError(absl::StrCat("--deliver-at '", arguments.deliver_at, "': expected a time such as 2030-01-31T08:00:00Z"));
    }
    message.deliver_at = absl::ToChronoTime(at);
  }
  if (!arguments.delay.empty()) message.deliver_at = DueAfter(arguments.delay);
  if (!arguments.ttl.empty()) message.ttl = absl::ToChronoMilliseconds(DurationOfText(arguments.ttl));
  return message;
}

absl::Status SendEachLine(Session& session, const SendArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const client::Message blank, BlankMessage(arguments));
  const auto message_of = [&](std::string line) {
    client::Message message = blank;
    message.body = std::move(line);
    if (!arguments.delay.empty()) message.deliver_at = DueAfter(arguments.delay);
    return message;
  };
  return SendLines(session, {arguments.file, arguments.topic, kMaxBodyBytes, !arguments.message_group.empty() || !arguments.channel.empty(), message_of}, json);
}

absl::Status SendEachJsonLine(Session& session, const SendArguments& arguments, bool json) {
  const auto message_of = [&](const std::string& line) -> absl::StatusOr<client::Message> {
    FULMAR_ASSIGN_OR_RETURN(client::Message message, MessageOfJson(line, arguments.keep_ids ? MessageIds::kKept : MessageIds::kNew));
    message.topic = arguments.topic;
    return message;
  };
  return SendLines(session, {.path = arguments.file, .topic = arguments.topic, .max_line_bytes = kMaxJsonLineBytes, .may_be_ordered = true, .message_of = message_of}, json);
}

absl::Status Send(Session& session, const SendArguments& arguments, bool json) {
  if ((arguments.lines || arguments.from_json) && arguments.has_body && (arguments.body != "-" || !arguments.file.empty())) {
    return absl::InvalidArgumentError(absl::StrCat(arguments.lines ? "--lines" : "--from-json", " reads --file or standard input, and takes no BODY"));
  }
  if (arguments.lines) return SendEachLine(session, arguments, json);
  if (arguments.from_json) return SendEachJsonLine(session, arguments, json);
  FULMAR_RETURN_IF_ERROR(messages::CheckOwnId(arguments.id));
  absl::StatusOr<std::string> body = ReadBody(arguments);
  if (!body.ok()) return body.status();
  if (body->empty()) return absl::InvalidArgumentError("the body is empty, but needs at least one byte");
  if (body->size() > kMaxBodyBytes) {
    return absl::InvalidArgumentError(absl::StrCat("the body has ", body->size(), " bytes, at most ", kMaxBodyBytes, " are taken"));
  }
  FULMAR_ASSIGN_OR_RETURN(client::Message message, BlankMessage(arguments));
  message.body = *std::move(body);
  // One attempt, whose calls --timeout bounds. A gateway can spread the messages of many such commands, and this process cannot.
  const client::ProducerOptions once{.timeout = client::Duration::max(), .retry = {.max_attempts = 1}, .balancer = nullptr};
  FULMAR_ASSIGN_OR_RETURN(client::Producer producer, ProducerOf(session, once));
  FULMAR_ASSIGN_OR_RETURN(const client::SendReceipt entry, ToAbsl(arguments.half ? producer.Prepare(message) : producer.Send(message)));
  if (!entry.transaction_id.empty()) {
    if (json) {
      std::cout << ordered_json({{"topic", arguments.topic}, {"messageId", entry.message_id}, {"broker", entry.shard}, {"transactionId", entry.transaction_id}}).dump() << "\n";
    } else {
      std::cout << "stored " << entry.message_id << " in topic " << arguments.topic << (entry.shard.empty() ? "" : " on ") << entry.shard
                << ", delivered when its transaction is committed\ntransaction id: " << entry.transaction_id << "\n";
    }
    return absl::OkStatus();
  }
  if (!entry.recall_handle.empty()) {
    if (json) {
      std::cout << ordered_json({{"topic", arguments.topic}, {"messageId", entry.message_id}, {"broker", entry.shard}, {"recallHandle", entry.recall_handle}}).dump() << "\n";
    } else {
      std::cout << "stored " << entry.message_id << " in topic " << arguments.topic << (entry.shard.empty() ? "" : " on ") << entry.shard << ", delivered "
                << TimeText(absl::FromChrono(message.deliver_at.value_or(client::Time()))) << "\nrecall handle: " << entry.recall_handle << "\n";
    }
    return absl::OkStatus();
  }
  const bool dropped = entry.dropped;
  if (json) {
    ordered_json out = {{"topic", arguments.topic}, {"messageId", entry.message_id}, {"broker", entry.shard}, {"offset", entry.offset}};
    if (dropped) out["dropped"] = true;
    std::cout << out.dump() << "\n";
  } else if (dropped) {
    std::cout << "dropped " << entry.message_id << ": topic " << arguments.topic << (entry.shard.empty() ? " is full" : " is full on ") << entry.shard << ", and its policy is drop-newest\n";
  } else {
    std::cout << "stored " << entry.message_id << " in topic " << arguments.topic << (entry.shard.empty() ? "" : " on ") << entry.shard << ", offset " << entry.offset << "\n";
  }
  return absl::OkStatus();
}

struct RecallArguments {
  std::string topic, handle;
};

absl::Status Recall(Session& session, const RecallArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(client::Producer producer, ProducerOf(session, {}));
  FULMAR_ASSIGN_OR_RETURN(const std::string id, ToAbsl(producer.Recall(arguments.topic, arguments.handle)));
  if (json) std::cout << ordered_json({{"topic", arguments.topic}, {"messageId", id}}).dump() << "\n";
  else std::cout << "recalled " << id << "\n";
  return absl::OkStatus();
}

struct ReceiveArguments {
  std::string topic, group, tag = "*", sql, wait = "5s", invisible = "30s", exec;
  std::vector<std::string> channels;
  int max = 1, parallel = 1;
  bool ack = false, follow = false;
};

void Print(const v2::Message& message, bool json) {
  const v2::SystemProperties& system = message.system_properties();
  if (json) {
    ordered_json out = MessageJson(message);
    out["attempt"] = system.delivery_attempt();
    out["receiptHandle"] = system.receipt_handle();
    std::cout << out.dump() << std::endl;  // at once: someone may follow through a pipe
    return;
  }
  std::cout << "── " << EscapedText(system.message_id()) << "  queue " << system.queue_id() << " offset " << system.queue_offset() << "  stored "
            << TimeText(TimeOf(system.store_timestamp())) << "  attempt " << system.delivery_attempt() << "\n"
            << ContentText(message) << std::flush;
}

// One poll of one broker.
absl::StatusOr<Received> Poll(Session& session, const ReceiveArguments& arguments, const v2::MessageQueue& queue, int want, absl::Duration wait) {
  v2::ReceiveMessageRequest request;
  *request.mutable_group() = session.Name(arguments.group);
  request.mutable_filter_expression()->set_type(arguments.sql.empty() ? v2::TAG : v2::SQL);
  request.mutable_filter_expression()->set_expression(arguments.sql.empty() ? arguments.tag : arguments.sql);
  request.set_batch_size(want);
  *request.mutable_invisible_duration() = client::internal::ToProto(ToClient(DurationOfText(arguments.invisible)));
  return ReceiveFrom(session, std::move(request), queue, wait);
}

absl::Status SyncChannels(Session& session, const v2::MessageQueue& queue, const std::string& group, v2::LiteSubscriptionAction action,
                          const std::vector<std::string>& channels) {
  v2::SyncLiteSubscriptionRequest request;
  request.set_action(action);
  *request.mutable_topic() = queue.topic();
  *request.mutable_group() = session.Name(group);
  request.mutable_lite_topic_set()->Add(channels.begin(), channels.end());
  return ToAbsl(CallAt(session, queue, "SyncLiteSubscription", request));
}

// Only a group whose members subscribe to channels lets one of them add some, or none. Unlike a look at the group's settings, that needs no right but a consumer's.
absl::Status CheckCanGetMessages(Session& session, const ReceiveArguments& arguments, const v2::MessageQueue& queue) {
  if (!arguments.channels.empty() || std::ranges::count(queue.accept_message_types(), int{v2::LITE}) == 0) return absl::OkStatus();
  if (!SyncChannels(session, queue, arguments.group, v2::PARTIAL_ADD, {}).ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("topic '", arguments.topic, "' is of type lite, and the members of group '", arguments.group,
                                                 "' get only the channels that they name: add --channel NAME, or use a group with --channels all"));
}

absl::Status Exec(Session& session, const ReceiveArguments& arguments) {
  if (DurationOfText(arguments.wait) < absl::Seconds(1)) return absl::InvalidArgumentError("--exec needs a --wait of at least 1s, or it could end while messages are on their way");
  const client::Filter filter = arguments.sql.empty() ? client::Filter::Tags(arguments.tag) : client::Filter::Sql(arguments.sql);
  // A worker waits for a server that is away, so the lack of a route is no error here.
  if (const auto brokers = BrokersOf(session, session.Name(arguments.topic)); brokers.ok()) FULMAR_RETURN_IF_ERROR(CheckCanGetMessages(session, arguments, brokers->front()));
  return ReceiveAndExec(session, {.group = arguments.group,
                                  .subscription = {arguments.topic, filter},
                                  .channels = arguments.channels,
                                  .command = arguments.exec,
                                  .parallel = static_cast<size_t>(arguments.parallel),
                                  .idle = arguments.follow ? absl::InfiniteDuration() : DurationOfText(arguments.wait)});
}

absl::Status Receive(Session& session, const ReceiveArguments& arguments, bool json) {
  if (!arguments.exec.empty()) return Exec(session, arguments);
  const absl::Duration wait = DurationOfText(arguments.wait);
  absl::StatusOr<std::vector<v2::MessageQueue>> brokers = BrokersOf(session, session.Name(arguments.topic));
  if (!brokers.ok()) return brokers.status();
  FULMAR_RETURN_IF_ERROR(CheckCanGetMessages(session, arguments, brokers->front()));
  const auto sync_channels = [&](v2::LiteSubscriptionAction action) {
    return arguments.channels.empty() ? absl::OkStatus() : SyncChannels(session, brokers->front(), arguments.group, action, arguments.channels);
  };
  FULMAR_RETURN_IF_ERROR(sync_channels(v2::PARTIAL_ADD));
  const absl::Cleanup unsubscribe = [&] { sync_channels(v2::PARTIAL_REMOVE).IgnoreError(); };  // Otherwise they end when the shard misses this client.
  // Several brokers share the waiting time, so that a message on any of them is met soon.
  const absl::Duration each = std::max(wait / static_cast<int64_t>(brokers->size()), absl::Milliseconds(1));
  int received = 0;
  bool is_waiting = false, has_warned = false;
  // With --follow, a full quota or a server that is away or fails is a reason to wait. What was not acknowledged comes again.
  const auto unless_passing = [&](const absl::Status& status) {
    if (!arguments.follow || !(MayPass(status) || absl::IsResourceExhausted(status) || absl::IsInternal(status))) return status;
    if (!std::exchange(is_waiting, true)) std::cerr << "waiting: " << status.message() << "\n";
    absl::SleepFor(absl::Seconds(1));
    if (auto present = BrokersFromAnyEndpoint(session, session.Name(arguments.topic)); present.ok()) brokers = std::move(present);
    return absl::OkStatus();
  };
  const absl::Time until = absl::Now() + wait;
  for (size_t turn = 0;; ++turn) {
    const v2::MessageQueue queue = (*brokers)[turn % brokers->size()];
    const int want = arguments.follow ? 32 : std::min(arguments.max - received, 32);
    const absl::StatusOr<Received> polled = Poll(session, arguments, queue, want, arguments.follow ? std::max(each, absl::Seconds(1)) : each);
    FULMAR_RETURN_IF_ERROR(unless_passing(polled.status()));
    if (!polled.ok()) continue;
    const auto& [messages, what_is_missed] = *polled;
    if (!what_is_missed.empty() && !std::exchange(has_warned, true)) std::cerr << "warning: " << what_is_missed << "\n";
    for (const v2::Message& message : messages) Print(message, json);
    FULMAR_RETURN_IF_ERROR(FlushOutput());
    received += static_cast<int>(messages.size());
    if (arguments.ack && !messages.empty()) FULMAR_RETURN_IF_ERROR(unless_passing(AcknowledgeAt(session, queue, session.Name(arguments.group), messages)));
    if (arguments.follow && messages.empty()) FULMAR_RETURN_IF_ERROR(unless_passing(sync_channels(v2::COMPLETE_ADD)));  // They end if the output blocks for long.
    if (arguments.follow) continue;  // until the user interrupts
    if (received >= arguments.max || (messages.empty() && absl::Now() >= until)) break;
  }
  if (received == 0 && !json) std::cerr << "nothing there (waited " << arguments.wait << ")\n";
  return absl::OkStatus();
}

}  // namespace

void AddMessageCommands(CLI::App& app, Invocation& invocation) {
  auto send_arguments = std::make_shared<SendArguments>();
  CLI::App* send = app.add_subcommand("send", "Send one message, or one for each line; the body comes from BODY, --file or standard input");
  send->add_option("TOPIC", send_arguments->topic, "The topic's name")->required();
  CLI::Option* body = send->add_option("BODY", send_arguments->body, "The body as text. Without it, or with -, standard input");
  CLI::Option* sent_tag = send->add_option("--tag", send_arguments->tag, "The message's tag");
  CLI::Option* key = send->add_option("--key", send_arguments->keys, "A key (may be repeated)")->allow_extra_args(false);
  CLI::Option* property = send->add_option("--property", send_arguments->properties, "KEY=VALUE (may be repeated)")->allow_extra_args(false);
  CLI::Option* group = send->add_option("--message-group", send_arguments->message_group, "Message group, whose messages are delivered in the order in which they were sent (topics of type fifo or mixed)");
  CLI::Option* channel = send->add_option("--channel", send_arguments->channel, "Channel, whose subscribers get its messages in the order in which they were sent (topics of type lite)")->check(NotBlank());
  CLI::Option* priority =
      send->add_option("--priority", send_arguments->priority, "Priority: higher numbers are delivered first (topics of type priority)")->check(CLI::NonNegativeNumber);
  CLI::Option* delay = send->add_option("--delay", send_arguments->delay, "Deliver the message after this time, such as 5s (topics of type delay or mixed)")->check(DurationText());
  CLI::Option* deliver_at = send->add_option("--deliver-at", send_arguments->deliver_at, "Deliver the message at this time, such as 2030-01-31T08:00:00Z");
  CLI::Option* half = send->add_flag("--half", send_arguments->half, "Deliver the message only when `fulmarctl transaction commit` is called (topics of type transaction or mixed)");
  const std::vector<CLI::Option*> kinds = {group, channel, priority, delay, deliver_at, half};  // a message is of one
  for (size_t i = 0; i < kinds.size(); ++i) {
    for (size_t other = 0; other < i; ++other) kinds[i]->excludes(kinds[other]);
  }
  CLI::Option* ttl = send->add_option("--ttl", send_arguments->ttl, "Do not deliver the message after this time, such as 30s (the property FULMAR_TTL_MS)")->check(DurationText());
  send->add_option("--file", send_arguments->file, "Read the body from this file; - means standard input");
  CLI::Option* lines = send->add_flag("--lines", send_arguments->lines, "Send each line of --file or standard input as a message; empty lines are skipped")->excludes(half);
  CLI::Option* id = send->add_option("--message-id", send_arguments->id, "The message's id. In a topic with a dedup window, a repeated send with the same id is stored once; to delay it, use --deliver-at")
                        ->check(NotBlank())
                        ->excludes(lines, delay);  // A repeated send would have another delivery time.
  CLI::Option* from_json = send->add_flag("--from-json", send_arguments->from_json, "Send a message for each line of JSON in --file or standard input, as `receive --output json` and `dlq export` write it");
  from_json->excludes(sent_tag, key, property, group, channel, priority, delay, deliver_at, half, ttl, lines, id);
  send->add_flag("--keep-ids", send_arguments->keep_ids, "With --from-json: keep the ids of the messages instead of making new ones")->needs(from_json);
  send->callback([&invocation, send_arguments, body] {
    send_arguments->has_body = body->count() > 0;
    // A dedup window knows a repeated send by its client and its id, and here another process repeats it.
    if (!send_arguments->id.empty() || send_arguments->keep_ids) invocation.session.client_id = v2edge::kGivenIdsClient;
    invocation.run = [&invocation, send_arguments](Session& session) { return Send(session, *send_arguments, invocation.json); };
  });

  auto recall_arguments = std::make_shared<RecallArguments>();
  CLI::App* recall = app.add_subcommand("recall", "Cancel a delayed message before it is delivered");
  recall->add_option("TOPIC", recall_arguments->topic, "The topic's name")->required();
  recall->add_option("HANDLE", recall_arguments->handle, "The recall handle that send printed")->required();
  recall->callback([&invocation, recall_arguments] {
    invocation.run = [&invocation, recall_arguments](Session& session) { return Recall(session, *recall_arguments, invocation.json); };
  });

  auto receive_arguments = std::make_shared<ReceiveArguments>();
  CLI::App* receive = app.add_subcommand("receive", "Receive messages of a consumer group. Except with --exec, it chooses among what the group's filters take, and the rest stays for the group's own consumers");
  receive->add_option("TOPIC", receive_arguments->topic, "The topic's name")->required();
  receive->add_option("--group", receive_arguments->group, "The consumer group")->required();
  receive->add_option("--channel", receive_arguments->channels, "Subscribe to this channel of a lite topic (may be repeated). In an exclusive group, its subscriber loses it")
      ->check(NotBlank())
      ->allow_extra_args(false);
  CLI::Option* max = receive->add_option("--max", receive_arguments->max, "At most this many messages")->check(CLI::Range(1, 1000000))->capture_default_str();
  CLI::Option* tag = receive->add_option("--tag", receive_arguments->tag, "Only these tags: \"a || b\", * for all")->capture_default_str();
  receive->add_option("--sql", receive_arguments->sql, "Only messages that match an expression, such as \"amount > 100 AND TAGS IN ('a', 'b')\" (docs/sql-filters.md)")->excludes(tag);
  receive->add_option("--wait", receive_arguments->wait, "Time to wait for a message")->check(DurationText())->capture_default_str();
  CLI::Option* invisible = receive->add_option("--invisible", receive_arguments->invisible, "Without --ack: time until others can receive the messages")
      ->check(DurationText())
      ->capture_default_str();
  CLI::Option* ack = receive->add_flag("--ack", receive_arguments->ack, "Acknowledge the messages once they are printed");
  receive->add_flag("--follow", receive_arguments->follow, "Continue until interrupted, also while the server is away");
  CLI::Option* exec = receive->add_option("--exec", receive_arguments->exec,
                                          "Run this shell command for each message, with the body as its input. Exit code 0 acknowledges the message; "
                                          "otherwise it is retried (docs/shell.md)");
  exec->check(NotBlank())->excludes(max, invisible, ack);
  receive->add_option("--parallel", receive_arguments->parallel, "With --exec: run so many commands at once")->check(CLI::Range(1, 256))->needs(exec)->capture_default_str();
  receive->callback([&invocation, receive_arguments] {
    invocation.session.consumes_by_filter = receive_arguments->ack && (receive_arguments->tag != "*" || !receive_arguments->sql.empty());
    invocation.run = [&invocation, receive_arguments](Session& session) { return Receive(session, *receive_arguments, invocation.json); };
  });
}

}  // namespace fulmar::ctl
