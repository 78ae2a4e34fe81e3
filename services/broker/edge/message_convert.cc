#include "services/broker/edge/message_convert.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/edge/message_rules.h"
#include "services/common/base/errors.h"
#include "services/common/base/prefetch.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_builder.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

using std::literals::operator""sv;  // "" would cost a call of strlen for each message

enum MessageType : uint8_t { kNormal = 1, kFifo = 2, kDelay = 3, kTransaction = 4, kLite = 5, kPriority = 6 };  // v2 numbers
constexpr int32_t kIdentity = 1;  // v2 Encoding

absl::Time ToTime(const wire::TimeView& time) { return absl::FromUnixSeconds(time.seconds) + absl::Nanoseconds(time.nanos); }

// Inside what a Timestamp may hold, years 1 to 9999: parsers of some languages throw on others, which would block a consumer for ever.
bool IsTimestamp(const wire::TimeView& time) {
  return time.seconds >= -62'135'596'800 && time.seconds <= 253'402'300'799 && time.nanos >= 0 && time.nanos < 1'000'000'000;
}

absl::Status CheckBody(std::string_view body, const MessageLimits& limits) {
  if (body.empty()) return errors::MessageBodyEmpty("the message body is empty");
  if (body.size() > limits.max_body_bytes)
    return errors::MessageBodyTooLarge(absl::StrCat("the message body has ", body.size(), " bytes, at most ", limits.max_body_bytes, " are allowed"));
  return absl::OkStatus();
}

absl::Status CheckProperties(const wire::MessageFields& message, const MessageLimits& limits) {
  if (message.properties.size() > limits.max_properties)
    return errors::MessagePropertiesTooLarge(absl::StrCat("the message has ", message.properties.size(), " properties or more, at most ", limits.max_properties, " are allowed"));
  size_t bytes = message.tag.value_or(""sv).size();
  for (const wire::PropertyView& property : message.properties) {
    FULMAR_RETURN_IF_ERROR(CheckProperty(property.key, property.value));
    bytes += property.key.size() + property.value.size();
  }
  FULMAR_RETURN_IF_ERROR(CheckTag(message.tag.value_or(""sv)));
  if (message.keys.size() > wire::kMaxKeys)
    return errors::MessagePropertiesTooLarge(absl::StrCat("the message has ", message.keys.size(), " keys or more, at most ", wire::kMaxKeys, " are allowed"));
  for (const std::string_view key : message.keys) {
    FULMAR_RETURN_IF_ERROR(CheckKey(key));
    bytes += key.size();
  }
  if (bytes > limits.max_property_bytes)
    return errors::MessagePropertiesTooLarge(absl::StrCat("properties, tag and keys have ", bytes, " bytes together, at most ", limits.max_property_bytes, " are allowed"));
  return absl::OkStatus();
}

// Limits of years are easier to read so.
[[gnu::noinline]] std::string InDays(absl::Duration duration) {
  if (duration < absl::Hours(48) || duration % absl::Hours(24) != absl::ZeroDuration()) return absl::FormatDuration(duration);
  return absl::StrCat(duration / absl::Hours(24), " days");
}

absl::Status CheckTimes(const wire::MessageFields& message, const MessageLimits& limits, absl::Time now) {
  if (message.recovery.has_value()) {
    const absl::Duration recovery = ToDuration(*message.recovery);
    if (recovery < absl::ZeroDuration() || recovery > limits.max_recovery)
      return errors::BadRequest(absl::StrCat("the recovery duration of ", absl::FormatDuration(recovery), " is not between 0 and ", absl::FormatDuration(limits.max_recovery)));
  }
  if (message.delivery_time.has_value() && !IsTimestamp(*message.delivery_time))
    return errors::IllegalDeliveryTime("the delivery time is no valid timestamp");
  if (message.delivery_time.has_value() && ToTime(*message.delivery_time) > now + limits.max_delay)
    return errors::IllegalDeliveryTime(absl::StrCat("the delivery time ", absl::FormatTime(absl::RFC3339_sec, ToTime(*message.delivery_time), absl::UTCTimeZone()),
                                                    " is more than ", InDays(limits.max_delay), " ahead, which is the limit"));
  return absl::OkStatus();
}

[[gnu::flatten]] absl::Status CheckMessage(const wire::MessageFields& message, const MessageLimits& limits, absl::Time now) {
  FULMAR_RETURN_IF_ERROR(CheckBody(message.body, limits));
  FULMAR_RETURN_IF_ERROR(CheckProperties(message, limits));
  FULMAR_RETURN_IF_ERROR(CheckMessageId(message.message_id, limits.max_message_id_bytes));
  FULMAR_RETURN_IF_ERROR(CheckTimes(message, limits, now));
  if (message.priority.value_or(0) < 0) return errors::BadRequest(absl::StrCat("the priority ", *message.priority, " is negative"));
  FULMAR_RETURN_IF_ERROR(CheckMessageGroup(message.message_group.value_or(""sv), limits.max_message_group_bytes));
  // Stored as one kind it would lose the promise of the other, such as its place in the order.
  const int kinds = !message.message_group.value_or(""sv).empty() + message.delivery_time.has_value() + (message.priority.value_or(0) != 0) +
                    !message.lite_topic.value_or(""sv).empty();
  if (kinds > (message.type == kTransaction ? 0 : 1))
    return errors::MessagePropertyConflict("a message has one of message group, delivery time, priority and lite topic, a transactional one none of them");
  return absl::OkStatus();
}

std::string TopicOf(const wire::MessageFields& message, const v2edge::CallInfo& call) {
  return v2edge::WholeName(v2edge::EffectiveNamespace(message.topic.name_space, call.name_space), message.topic.name);
}

// The SystemProperties that stay the same for every delivery, in wire bytes. Returns where the MD5 will be.
size_t WriteStaticSystem(const wire::MessageFields& message, uint8_t type, const wire::TimeView& born, wire::Builder& write) {
  if (!message.tag.value_or(""sv).empty()) write.Bytes(1, *message.tag);
  for (const std::string_view key : message.keys) write.BytesIfSet(2, key);
  write.Bytes(3, message.message_id);
  const size_t md5_at = WriteMd5ToCome(write);
  write.Number(5, message.encoding == 0 ? kIdentity : message.encoding);
  write.Number(6, type);
  write.Time(7, born.seconds, born.nanos);
  write.BytesIfSet(8, message.born_host);
  if (message.delivery_time.has_value()) write.Time(11, message.delivery_time->seconds, message.delivery_time->nanos);
  if (!message.message_group.value_or(""sv).empty()) write.Bytes(17, *message.message_group);
  if (message.trace_context.has_value()) write.Bytes(18, *message.trace_context);
  if (message.recovery.has_value()) write.Time(19, message.recovery->seconds, message.recovery->nanos);
  if (!message.lite_topic.value_or(""sv).empty()) write.Bytes(21, *message.lite_topic);
  if (message.priority.has_value()) write.Number(22, *message.priority);
  return md5_at;
}

// Written anew instead of copied: whatever odd but legal form they came in, every client's parser will take this one.
void WriteProperties(const wire::MessageFields& message, wire::Builder& write) {
  for (const wire::PropertyView& property : message.properties) {
    write.Message(2, [&] {
      write.Bytes(1, property.key);
      write.Bytes(2, property.value);
    });
  }
}

// Used again for each message of a request, because new ones would have to be cleared.
struct RecordDraft {
  static constexpr size_t kUsualPropertyBytes = 255;  // the system's and the user's
  wire::Builder properties{kUsualPropertyBytes};
  MessageView view;
};

void FillNewMessage(const wire::MessageFields& message, uint8_t type, int64_t now_ms, RecordDraft& draft, NewRecords& records, NewMessage& out) {
  auto& [scratch, view] = draft;
  wire::TimeView born{now_ms / 1000, static_cast<int32_t>(now_ms % 1000) * 1'000'000};
  if (message.born.has_value() && IsTimestamp(*message.born)) born = *message.born;

  // These come first: a struct that is copied right after its parts were written waits for those writes.
  common::ShortText id = message.message_id;
  view.type = type;
  view.tag = message.tag.value_or(""sv);
  view.tag_hash = TagHash(view.tag);
  view.born_time_ms = born.seconds * 1000 + born.nanos / 1'000'000;
  view.message_id = message.message_id;
  view.group_hash = type == kFifo ? MessageGroupHash(message.message_group.value_or(""sv)) : type == kLite ? MessageGroupHash(*message.lite_topic) : 0;
  view.body = message.body;

  scratch.Clear();
  const size_t md5_at = WriteStaticSystem(message, type, born, scratch);
  const size_t system_bytes = scratch.size();
  WriteProperties(message, scratch);
  view.system = scratch.view().substr(0, system_bytes);
  view.user = scratch.view().substr(system_bytes);
  out.record = records.Add(view, md5_at);
  out.message_id = std::move(id);
  out.tag_hash = view.tag_hash;
  // Up to the next millisecond: never early.
  if (message.delivery_time.has_value()) out.delivery_ms = absl::ToUnixMillis(ToTime(*message.delivery_time) + absl::Milliseconds(1) - absl::Nanoseconds(1));
  if (message.recovery.has_value()) out.recovery = ToDuration(*message.recovery);
  out.priority = message.priority.value_or(0);
  out.group_hash = view.group_hash;
}

[[gnu::flatten]] std::vector<NewMessage> ToNewMessages(const wire::SendRequest& request, uint8_t type, absl::Time now, const common::SharedBytes& bytes) {
  size_t body_bytes = 0;
  for (const wire::MessageFields& message : request.messages) body_bytes += message.body.size();
  NewRecords records({.messages = request.messages.size(), .body_bytes = body_bytes}, bytes);
  RecordDraft draft;
  const int64_t now_ms = absl::ToUnixMillis(now);
  std::vector<NewMessage> messages;
  messages.reserve(request.messages.size());
  const NewMessage blank = {};  // gcc copies one faster than it clears one
  for (const wire::MessageFields& message : request.messages) {
    common::PrefetchRoom(messages, 1);
    FillNewMessage(message, type, now_ms, draft, records, messages.emplace_back(blank));
  }
  return messages;
}

bool BringsDigest(const wire::MessageFields& message) { return message.digest.has_value() && !message.digest->checksum.empty(); }

absl::Status DigestAndCheck(const wire::SendRequest& request, BodyDigester& digester, std::vector<NewMessage>& messages) {
  for (NewMessage& message : messages) digester.Add(message.record);
  digester.DigestAdded();
  for (size_t i = 0; i < messages.size(); ++i) {
    const wire::MessageFields& sent = request.messages[i];
    if (BringsDigest(sent)) FULMAR_RETURN_IF_ERROR(digester.Check(*sent.digest, messages[i].record.md5(), sent.body));
  }
  return absl::OkStatus();
}

}  // namespace

uint8_t TypeOf(const wire::MessageFields& message) {
  if (message.type == kTransaction) return kTransaction;
  if (message.delivery_time.has_value()) return kDelay;
  if (!message.lite_topic.value_or(""sv).empty()) return kLite;
  if (message.priority.has_value()) return kPriority;
  if (!message.message_group.value_or(""sv).empty()) return kFifo;
  return message.type >= kNormal && message.type <= kPriority ? static_cast<uint8_t>(message.type) : uint8_t{kNormal};
}

absl::StatusOr<SendCommand> ToSendCommand(const wire::SendRequest& request, const v2edge::CallInfo& call, const MessageLimits& limits,
                                          BodyDigester& digester, absl::Time now, const SendSource& source) {
  if (request.messages.empty()) return errors::MessageCorrupted("there is no message to send");
  if (request.messages.size() > limits.max_messages)
    return errors::PayloadTooLarge(absl::StrCat(request.messages.size(), " messages in one request, at most ", limits.max_messages, " are allowed"));
  if (request.keys > wire::kMaxKeysOfAll) {
    return errors::PayloadTooLarge(absl::StrCat("the first ", request.messages.size(), " messages of the request have ", request.keys, " keys together, at most ",
                                                wire::kMaxKeysOfAll, " are allowed; send fewer messages at once"));
  }
  SendCommand command;
  command.client = ClientOf(call);
  command.topic = TopicOf(request.messages.front(), call);
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(command.topic));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckPub(command.topic));
  command.type = TypeOf(request.messages.front());
  for (const wire::MessageFields& message : request.messages) {
    const wire::ResourceView& first = request.messages.front().topic;
    if ((message.topic.name != first.name || message.topic.name_space != first.name_space) && TopicOf(message, call) != command.topic)
      return errors::MessageCorrupted("the messages of one request have different topics");
    FULMAR_RETURN_IF_ERROR(CheckMessage(message, limits, now));
    if (TypeOf(message) != command.type)
      return errors::MessagePropertyConflict("the messages of one request have different types");
    if (command.type == kLite) FULMAR_RETURN_IF_ERROR(index::CheckChannelName(message.lite_topic.value_or(""sv)));
  }

  common::CountVisits(request.messages.size());  // So other connections get their turn between large batches.
  command.messages = ToNewMessages(request, command.type, now, source.bytes);
  if (!source.digests_later || std::any_of(request.messages.begin(), request.messages.end(), BringsDigest))
    FULMAR_RETURN_IF_ERROR(DigestAndCheck(request, digester, command.messages));
  return command;
}

}  // namespace fulmar::broker
