#include "services/classic/admin/copy_calls.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/message_ttl.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"

namespace fulmar::classic {
namespace {

constexpr int32_t kInnerBatch = 64 | 128;  // of sys_flag

// Without those that would hold the message back again.
std::string PropertiesOfCopy(std::string_view text) {
  constexpr std::string_view kOver[] = {property::kDelayLevel,   property::kTimerDelaySeconds,
                                        property::kTimerDelayMs, property::kTimerDeliverMs,
                                        property::kOnsDeliverMs, property::kHalf};
  std::string kept;
  for (const Property& each : ParseProperties(text)) {
    if (!absl::c_linear_search(kOver, each.name)) AppendProperty(kept, each.name, each.value);
  }
  return kept;
}

bool IsOffset(const nlohmann::json& value) { return value.is_number_unsigned() && value.get<int64_t>() >= 0; }

absl::Status TakeRanges(const nlohmann::json& ranges, broker::ConsumedElsewhere& command) {
  constexpr int64_t kMost = kMaxBatchEntries;
  const absl::Status wrong =
      errors::BadRequest(absl::StrCat("expected ascending ranges such as [[6,9]], with at most ", kMost, " offsets"));
  if (!ranges.is_array()) return wrong;
  int64_t offsets = 0, last = 0;
  for (const nlohmann::json& range : ranges) {
    if (!range.is_array() || range.size() != 2 || !IsOffset(range[0]) || !IsOffset(range[1])) return wrong;
    const auto [begin, end] = command.ranges.emplace_back(range[0].get<int64_t>(), range[1].get<int64_t>());
    if (begin < std::exchange(last, end) || end <= begin || end - begin > kMost - offsets) return wrong;
    offsets += end - begin;
  }
  return absl::OkStatus();
}

absl::StatusOr<broker::ConsumedElsewhere> ConsumedOf(const Call& call) {
  FULMAR_RETURN_IF_ERROR(call.caller.CheckAdmin("END_CONSUMED_COPIES"));
  broker::ConsumedElsewhere command;
  command.client = call.client();
  FULMAR_ASSIGN_OR_RETURN(command.group, call.fields().Required("consumerGroup"));
  FULMAR_ASSIGN_OR_RETURN(command.queue.topic, call.fields().Required("topic"));
  FULMAR_ASSIGN_OR_RETURN(command.queue.queue, call.fields().Int("queueId"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(command.group, command.queue.topic));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json body, ParseJsonBody(call.request.body.view(), "what was consumed"));
  for (const char* const name : {"done", "cursor"}) {
    if (body.contains(name) && !IsOffset(body[name]))
      return errors::BadRequest(absl::StrCat("expected a whole number from 0 as '", name, "'"));
  }
  if (body.contains("done")) command.done = body["done"].get<int64_t>();
  if (body.contains("cursor")) command.cursor = body["cursor"].get<int64_t>();
  command.forgets_consumer = body.contains("forgetsConsumer") && body["forgetsConsumer"] == true;
  if (body.contains("ranges")) FULMAR_RETURN_IF_ERROR(TakeRanges(body["ranges"], command));
  return command;
}

Answer PlaceAnswer(const broker::GroupPlace& place) {
  nlohmann::json answer = {{"end", place.end},
                           {"done", place.done},
                           {"acknowledged", place.acknowledged},
                           {"hasMembers", place.has_members},
                           {"hadConsumer", place.had_consumer},
                           {"wasMoved", place.was_moved}};
  if (place.cursor) answer["cursor"] = *place.cursor;
  return JsonAnswer(answer);
}

void EndConsumed(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<broker::ConsumedElsewhere> command = ConsumedOf(call);
  if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
  using Place = absl::StatusOr<broker::GroupPlace>;
  core.shard.EndConsumedElsewhere(*std::move(command),
                                  OnLoop<Place>(core.loop, [reply = std::move(reply)](const Place& place) mutable {
                                    std::move(reply)(place.ok() ? PlaceAnswer(*place) : ErrorAnswer(place.status()));
                                  }));
}

class Copies {
 public:
  Copies(const Core& core, SendLimits limits) : core_(core), limits_(std::move(limits)) {}

  void Store(const Call& call, Reply reply) {
    absl::StatusOr<broker::SendCommand> command = ToSend(call);
    if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
    using Stored = absl::StatusOr<std::vector<broker::SendOutcome>>;
    core_.shard.Send(*std::move(command),
                     OnLoop<Stored>(core_.loop, [reply = std::move(reply)](const Stored& stored) mutable {
                       absl::Status status = stored.status();
                       for (size_t i = 0; status.ok() && i < stored->size(); ++i) status = StatusOf((*stored)[i]);
                       std::move(reply)(ErrorAnswer(status));
                     }));
  }

  void List(const Call& call, Reply reply) {
    absl::StatusOr<broker::PullCommand> command = ToPull(call);
    if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
    if (call.fields().Text("mark") != "true") return Pull(*std::move(command), "", std::move(reply));
    // One message and the topic's identity, by which the mirror knows the queue again.
    command->max_messages = 1;
    using State = absl::StatusOr<broker::TopicState>;
    core_.shard.DescribeTopic(
        command->topic,
        OnLoop<State>(core_.loop, [this, pull = *command, reply = std::move(reply)](const State& topic) mutable {
          if (!topic.ok()) return std::move(reply)(ErrorAnswer(topic.status()));
          Pull(std::move(pull),
               absl::StrCat(topic->definition.topic_id, "-", absl::ToUnixMillis(topic->definition.created)),
               std::move(reply));
        }));
  }

 private:
  void Pull(broker::PullCommand command, const std::string& topic_key, Reply reply) {
    using Pulled = absl::StatusOr<broker::PullOutcome>;
    core_.shard.Pull(std::move(command),
                     OnLoop<Pulled>(core_.loop, [topic_key, reply = std::move(reply)](const Pulled& pulled) mutable {
                       std::move(reply)(pulled.ok() ? OriginsOf(*pulled, topic_key) : ErrorAnswer(pulled.status()));
                     }));
  }

  static absl::Status StatusOf(const broker::SendOutcome& sent) {
    if (!sent.status.ok() || sent.offset >= 0) return sent.status;
    return errors::TooManyRequests("the topic is full, and drops new messages");
  }

  absl::StatusOr<broker::SendCommand> ToSend(const Call& call) {
    FULMAR_RETURN_IF_ERROR(call.caller.CheckAdmin("STORE_COPIES"));
    broker::SendCommand command{
        .client = call.client(), .topic = {}, .messages = {}, .are_copies = true, .is_classic = true};
    command.client.quota = nullptr;  // Copies count against no user.
    FULMAR_ASSIGN_OR_RETURN(command.topic, call.fields().Required("topic"));
    FULMAR_RETURN_IF_ERROR(call.caller.CheckPub(command.topic));
    if (call.fields().Text("lite") == "true") command.type = kLite;
    for (std::string_view bytes = call.request.body.view(); !bytes.empty();) {
      if (command.messages.size() == kMaxBatchEntries)
        return errors::BadRequest(absl::StrCat("more than ", kMaxBatchEntries, " copies in one request"));
      const absl::StatusOr<StoredMessage> message = TakeStoredMessage(bytes);
      if (!message.ok()) return errors::MessageCorrupted(message.status().message());
      const size_t position = command.messages.size();
      if (const absl::Status added = Add(*message, command); !added.ok()) {
        const std::string origin(FindProperty(ParseProperties(message->properties), property::kMirrored));
        return WithReason(Annotate(added, "message " + origin), Reason::kCopyRefused, position);
      }
    }
    return command;
  }

  absl::Status Add(const StoredMessage& message, broker::SendCommand& command) {
    if ((message.sys_flag & kInnerBatch) != 0)
      return errors::Unsupported("it is a batch that was stored as one message");
    const std::string properties = PropertiesOfCopy(message.properties);
    const SentMessage sent{.body = message.body,
                           .properties = properties,
                           .flag = message.flag,
                           .sys_flag = message.sys_flag,
                           .born_ms = message.born_ms,
                           .born_host = message.born_host,
                           .retries = message.reconsume_times,
                           .may_have_channel = command.type == kLite || command.topic.starts_with('%')};
    FULMAR_ASSIGN_OR_RETURN(RecordToSend record, ToRecord(sent, limits_, core_.clock.Now(), digester_, core_.random));
    if (command.type == kLite && record.type != kLite)
      return errors::IllegalLiteTopic("it has no valid channel (__LITE_TOPIC), which a lite topic needs");
    if (record.type == kFifo) command.type = kFifo;
    record.message.queue = message.queue;
    command.messages.push_back(std::move(record.message));
    return absl::OkStatus();
  }

  static absl::StatusOr<broker::PullCommand> ToPull(const Call& call) {
    FULMAR_RETURN_IF_ERROR(call.caller.CheckAdmin("LIST_ORIGINS"));
    broker::PullCommand command;
    FULMAR_ASSIGN_OR_RETURN(command.topic, call.fields().Required("topic"));
    FULMAR_ASSIGN_OR_RETURN(command.queue, call.fields().Int("queueId"));
    FULMAR_ASSIGN_OR_RETURN(command.offset, call.fields().Number("queueOffset"));
    command.max_messages = static_cast<int32_t>(kMaxBatchEntries);
    command.only_looks = true;
    return command;
  }

  static Answer OriginsOf(const broker::PullOutcome& pulled, const std::string& topic_key) {
    nlohmann::json messages = nlohmann::json::array();
    for (const broker::Delivered& delivered : pulled.messages) {
      const absl::StatusOr<broker::MessageView> message = broker::ParseMessageRecord(delivered.record.view());
      if (!message.ok()) return ErrorAnswer(message.status());
      messages.push_back({{"offset", delivered.offset},
                          {"storeMs", message->store_time_ms},
                          {"origin", broker::FindUserProperty(message->user, property::kMirrored).value_or("")}});
    }
    return JsonAnswer({{"next", pulled.next_offset}, {"topicKey", topic_key}, {"messages", std::move(messages)}});
  }

  const Core& core_;
  const SendLimits limits_;
  broker::BodyDigester digester_;
};

}  // namespace

// Not by AddAdminCall(), which would write the messages to the audit log.
void AddCopyCalls(Calls& calls, SendLimits limits) {
  const auto copies = std::make_shared<Copies>(calls.core(), std::move(limits));
  calls.Add(kStoreCopies, [copies](const Call& call, Reply reply) { copies->Store(call, std::move(reply)); });
  calls.Add(kListOrigins, [copies](const Call& call, Reply reply) { copies->List(call, std::move(reply)); });
  calls.Add(kEndConsumedCopies,
            [&core = calls.core()](const Call& call, Reply reply) { EndConsumed(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
