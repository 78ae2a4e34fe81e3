#include "services/classic/send/send_calls.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "services/broker/edge/send_rounds.h"
#include "services/broker/state/recall_handle.h"
#include "services/classic/base/timing.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/send_header.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/definitions.h"

namespace fulmar::classic {
namespace {

using Outcomes = absl::StatusOr<std::vector<broker::SendOutcome>>;

// Smaller bodies are copied, unless they are most of their request: keeping it would also keep a far larger header.
constexpr size_t kLeastUncopiedBytes = 32 * 1024;

// The number by which clients name the message to the server. Of a held message it is the number that ends it.
int64_t PositionOf(const broker::SendOutcome& outcome) {
  const std::string& handle = outcome.transaction_id.empty() ? outcome.recall_handle : outcome.transaction_id;
  const std::optional<broker::ParsedRecallHandle> held =
      handle.empty() ? std::nullopt : broker::ParseRecallHandle(handle);
  return held.has_value() ? held->handle.id : outcome.position.value;
}

// A retry must have room for one more property, the name of its topic.
absl::Status CheckRoomForRetry(std::string_view properties, std::string_view topic) {
  constexpr size_t kSeparators = 3;  // two, and the last one before it, which some clients leave out
  const size_t most = kMaxPropertyBytes - property::kRetryTopic.size() - topic.size() - kSeparators;
  if (properties.size() <= most) return absl::OkStatus();
  return errors::MessagePropertiesTooLarge(absl::StrCat("the message properties have ", properties.size(),
                                                        " bytes, at most ", most, " are allowed in topic '", topic,
                                                        "'"));
}

// Refuses the properties with which RocketMQ would deliver something else, or to somebody else.
absl::Status CheckIsHonoured(const std::vector<Property>& properties) {
  constexpr Property kWhyNot[] = {
      {"TIMER_DEL_UNIQKEY", "cancels no timer here: recall the message with its recall handle"},
      {property::kLightQueues, "names light message queues, which Fulmar does not have"}};
  for (const auto& [name, why] : kWhyNot) {
    if (!FindProperty(properties, name).empty())
      return errors::IllegalMessagePropertyKey(absl::StrCat("the property ", name, " ", why));
  }
  return absl::OkStatus();
}

absl::Status CheckSentChannel(const std::vector<Property>& properties, const RecordToSend& record) {
  const std::string_view channel = FindProperty(properties, property::kChannel);
  if (channel.empty()) return absl::OkStatus();
  if (record.is_plain) return index::CheckChannelName(channel);
  return errors::MessagePropertyConflict(
      "a message with a channel (__LITE_TOPIC) can have no sharding key, delay, transaction or priority");
}

// Programs that count on RocketMQ's rule for such a level would break if it were refused.
void WarnOfMissingLevel(const std::vector<Property>& properties, const DelayLevels& levels, const std::string& topic) {
  int64_t level = 0;
  if (!absl::SimpleAtoi(FindProperty(properties, property::kDelayLevel), &level) || level <= levels.last()) return;
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "delay_level_beyond_last",
                   {{"topic", topic},
                    {"asked", level},
                    {"delay", absl::FormatDuration(levels.DelayOf(level))},
                    {"remedy", "set broker.delay.levels to the messageDelayLevel that the producer expects"}});
}

// A message that is sent back reaches the group as one of `topic`, to which the shard may add the group's namespace.
// The shard checks the name that it chooses, but it knows only its own topics. So a denial of the whole name counts
// here.
absl::Status CheckSendsBack(const security::Caller& caller, std::string_view group, std::string_view topic) {
  if (topic.empty() || caller.rights() == nullptr) return caller.CheckGroup(group);
  const std::string whole = absl::StrCat(group.substr(0, group.find('%') + 1), topic);
  security::Rights all_but_denied = *caller.rights();
  all_but_denied.sub = {"*"};
  return all_but_denied.MaySub(whole) ? caller.CheckGroup(group) : caller.CheckConsume(group, whole);
}

class Sender {
 public:
  Sender(const Core& core, Clients& clients, SendLimits limits)
      : core_(core), clients_(clients), limits_(std::move(limits)), rounds_(core.shard, core.loop) {}

  void Send(const Call& call, Reply reply) {
    const absl::StatusOr<SendHeader> header = ParseSendHeader(call.request);
    if (!header.ok()) return std::move(reply)(ErrorAnswer(header.status()));
    if (header->topic.starts_with(index::kRetryPrefix)) return SendBack(call, *header, std::move(reply));
    absl::StatusOr<broker::SendCommand> command = ToCommand(call, *header);
    if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
    std::string topic = command->topic;
    rounds_.Send(*std::move(command),
                 OnLoop<Outcomes>(core_.loop, [this, topic = std::move(topic), here = call.session->local(),
                                               reply = std::move(reply)](const Outcomes& outcomes) mutable {
                   std::move(reply)(ToAnswer(topic, here, outcomes));
                 }));
  }

 private:
  static int32_t PassedNumberOf(const Call& call) { return call.session->is_passed_on() ? call.request.opaque : 0; }

  absl::StatusOr<broker::SendCommand> ToCommand(const Call& call, const SendHeader& header) {
    FULMAR_RETURN_IF_ERROR(index::CheckTopicName(header.topic));
    FULMAR_RETURN_IF_ERROR(call.caller.CheckPub(header.topic));
    broker::SendCommand command{.client = call.client(),
                                .topic = header.topic,
                                .queue = std::max(-1, header.queue),
                                .messages = {},
                                .is_classic = true,
                                .producer_group = header.producer_group,
                                .first_passed_ago = call.request.first_passed_ago};
    if (header.is_batch) {
      FULMAR_ASSIGN_OR_RETURN(const std::vector<BatchEntry> entries, ParseBatch(call.request.body.view()));
      FULMAR_RETURN_IF_ERROR(AddAll(call, header, entries, command));
      FULMAR_RETURN_IF_ERROR(CheckWholeBatch(header, command));
    } else {
      const BatchEntry only{.flag = header.flag, .body = call.request.body.view(), .properties = header.properties};
      FULMAR_RETURN_IF_ERROR(AddAll(call, header, {&only, 1}, command));
      clients_.NoteRequester(*call.session, FindProperty(scratch_.properties, property::kReplyToClient));
    }
    return command;
  }

  // Only the properties of a batch's messages are stored, so the batch itself must not ask for more than they do.
  absl::Status CheckWholeBatch(const SendHeader& header, const broker::SendCommand& command) const {
    std::vector<Property> properties = ParseProperties(header.properties);
    FULMAR_ASSIGN_OR_RETURN(const Timing timing,
                            TakeTiming(properties, core_.clock.Now(), limits_.levels, limits_.max_delay));
    if ((timing.is_delayed() && command.type != kDelay) || (IsHalf(properties) && command.type != kTransaction))
      return errors::MessagePropertyConflict(
          "a batch as a whole cannot be delayed or transactional: send its messages one by one");
    if (!FindProperty(properties, property::kChannel).empty() && command.type != kLite)
      return errors::MessagePropertyConflict("a batch as a whole has no channel: give each message its __LITE_TOPIC");
    return CheckIsHonoured(properties);
  }

  // A consumer that could not hand back a failed message sends it to its group's retry topic.
  void SendBack(const Call& call, const SendHeader& header, Reply reply) {
    if (header.is_batch) {
      return std::move(reply)(ErrorAnswer(errors::Unsupported(
          absl::StrCat("topic '", header.topic, "' takes no batches: send its messages one by one"))));
    }
    const std::string group = header.topic.substr(index::kRetryPrefix.size());
    const SentMessage message{.body = call.request.body.view(),
                              .properties = header.properties,
                              .flag = header.flag,
                              .sys_flag = header.sys_flag,
                              .born_ms = header.born_ms,
                              .born_host = call.session->peer(),
                              .passed = {.shard = core_.shard_name, .request = PassedNumberOf(call)}};
    const std::vector<Property> properties = ParseProperties(header.properties);
    const absl::Status allowed = CheckSendsBack(call.caller, group, FindProperty(properties, property::kRetryTopic));
    if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
    absl::StatusOr<RecordToSend> record = ToRecord(message, limits_, core_.clock.Now(), digester_, core_.random);
    if (!record.ok()) return std::move(reply)(ErrorAnswer(record.status()));
    int32_t level = 0;
    (void)absl::SimpleAtoi(FindProperty(properties, property::kDelayLevel), &level);
    // It has no queue yet, and clients only look whether the fields are there.
    broker::SendOutcome outcome{.status = {}, .message_id = record->message.message_id};
    core_.shard.SendBack(
        broker::FailedCopy{.client = call.client(),
                           .group = group,
                           .record = record->message.record.Flat(),
                           .delay_level = level,
                           .retries = header.reconsume_times,
                           .max_retries = header.max_reconsume_times,
                           .check_topic = [caller = call.caller, group](
                                              const std::string& topic) { return caller.CheckConsume(group, topic); },
                           .first_passed_ago = call.request.first_passed_ago},
        OnLoop<absl::Status>(core_.loop, [this, outcome = std::move(outcome), topic = header.topic,
                                          here = call.session->local(),
                                          reply = std::move(reply)](const absl::Status& stored) mutable {
          std::move(reply)(stored.ok() ? ToAnswer(topic, here, std::vector{std::move(outcome)}) : ErrorAnswer(stored));
        }));
  }

  absl::Status AddAll(const Call& call, const SendHeader& header, absl::Span<const BatchEntry> entries,
                      broker::SendCommand& command) {
    size_t body_bytes = 0;
    for (const BatchEntry& entry : entries) body_bytes += entry.body.size();
    const bool keeps_request = call.request.is_mostly_body || body_bytes >= kLeastUncopiedBytes;
    broker::NewRecords records({.messages = entries.size(), .body_bytes = body_bytes},
                               keeps_request ? call.request.body : common::SharedBytes());
    const absl::Time now = core_.clock.Now();
    command.messages.reserve(entries.size());
    for (const BatchEntry& entry : entries) {
      FULMAR_RETURN_IF_ERROR(CheckRoomForRetry(entry.properties, header.topic));
      const SentMessage message{.body = entry.body,
                                .properties = entry.properties,
                                .flag = entry.flag,
                                .sys_flag = header.sys_flag,
                                .born_ms = header.born_ms,
                                .born_host = call.session->peer(),
                                .passed = {.shard = core_.shard_name,
                                           .request = PassedNumberOf(call),
                                           .in_batch = static_cast<int32_t>(command.messages.size())}};
      FULMAR_ASSIGN_OR_RETURN(RecordToSend record,
                              ToUndigestedRecord(message, limits_, now, core_.random, scratch_, records));
      FULMAR_RETURN_IF_ERROR(CheckIsHonoured(scratch_.properties));
      FULMAR_RETURN_IF_ERROR(CheckSentChannel(scratch_.properties, record));
      if (record.type == kDelay) WarnOfMissingLevel(scratch_.properties, limits_.levels, header.topic);
      FULMAR_RETURN_IF_ERROR(Add(record, command));
    }
    return absl::OkStatus();
  }

  static absl::Status Add(RecordToSend& record, broker::SendCommand& command) {
    const auto is_held = [](uint8_t type) { return type == kDelay || type == kTransaction; };
    if (!command.messages.empty() && command.type != record.type && (is_held(command.type) || is_held(record.type)))
      return errors::MessagePropertyConflict(
          "a batch mixes delayed or transactional messages with others: send them one by one");
    if (!command.messages.empty() && (command.type == kLite) != (record.type == kLite))
      return errors::MessagePropertyConflict("a batch mixes messages with and without a channel (__LITE_TOPIC)");
    if (record.type != kNormal) command.type = record.type;
    command.messages.push_back(std::move(record.message));
    return absl::OkStatus();
  }

  // A batch is answered as a whole: refused if any of its messages was, so that the client sends all of them again.
  Answer ToAnswer(const std::string& topic, const Host& here, const Outcomes& outcomes) {
    if (!outcomes.ok()) return ErrorAnswer(outcomes.status());
    constexpr size_t kIdBytes = 33;  // with IPv4, and a comma
    std::string ids;
    ids.reserve(outcomes->size() * kIdBytes);
    for (const broker::SendOutcome& outcome : *outcomes) {
      if (!outcome.status.ok()) return ErrorAnswer(outcome.status);
      if (!ids.empty()) ids.push_back(',');
      OffsetMessageId{.store = here, .position = PositionOf(outcome)}.AppendText(ids);
    }
    const broker::SendOutcome& first = outcomes->front();
    Answer answer;
    answer.fields.Reserve(7);
    answer.fields.Add("msgId", std::move(ids));
    answer.fields.Add("queueId", first.queue);
    answer.fields.Add("queueOffset", first.offset);
    answer.fields.AddCopy("transactionId", first.message_id.view());
    if (!first.recall_handle.empty()) answer.fields.Add("recallHandle", RecallHandle(topic, first));
    answer.fields.AddCopy("MSG_REGION", "DefaultRegion");
    answer.fields.AddCopy("TRACE_ON", "true");
    return answer;
  }

  // Clients take it apart to find the broker; ours stands where they expect the message id.
  std::string RecallHandle(const std::string& topic, const broker::SendOutcome& outcome) const {
    return absl::WebSafeBase64Escape(absl::StrCat("v1 ", topic, " ", core_.shard_name, " ",
                                                  absl::ToUnixMillis(core_.clock.Now()), " ", outcome.recall_handle));
  }

  const Core& core_;
  Clients& clients_;
  const SendLimits limits_;
  broker::BodyDigester digester_;
  broker::SendRounds rounds_;
  RecordScratch scratch_;
};

}  // namespace

void AddSendCalls(Calls& calls, Clients& clients, SendLimits limits) {
  const auto sender = std::make_shared<Sender>(calls.core(), clients, std::move(limits));
  for (const RequestCode code : {kSendMessage, kSendMessageV2, kSendBatchMessage})
    calls.Add(code, [sender](const Call& call, Reply reply) { sender->Send(call, std::move(reply)); });
}

}  // namespace fulmar::classic
