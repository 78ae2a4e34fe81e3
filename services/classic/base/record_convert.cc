#include "services/classic/base/record_convert.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/broker/edge/message_rules.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/state/passed_call.h"
#include "services/classic/base/timing.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::classic {
namespace {

constexpr int32_t kIdentity = 1, kGzip = 2;  // v2 Encoding

// Has a place of its own in the record, or is written anew for each consumer.
bool IsKeptElsewhere(std::string_view name, MessageType type) {
  if (name == property::kMessageGroup) return type == kFifo;
  if (name == property::kChannel || name == property::kLightQueues) return type == kLite;
  return name == property::kTags || name == property::kKeys || name == property::kUniqueKey ||
         name == property::kCluster || name == property::kHalf || name == property::kRetryTopic ||
         name == "RECONSUME_TIME" || name == "MAX_RECONSUME_TIMES" || name == "MIN_OFFSET" || name == "MAX_OFFSET" ||
         name == "CONSUME_START_TIME";
}

// Means something to classic clients only.
bool IsHidden(std::string_view name) {
  if (name == property::kWait) return true;  // nearly every message has it
  return broker::IsReservedPropertyKey(name) || name == property::kMessageGroup ||
         name == property::kCheckAfterSeconds || name == property::kTransactionId || name == "TRANSACTION_CHECK_TIMES";
}

absl::Status CheckSent(const SentMessage& sent, const SendLimits& limits) {
  if (sent.body.empty()) return errors::MessageBodyEmpty("the message body is empty");
  if (sent.body.size() > limits.max_body_bytes)
    return errors::MessageBodyTooLarge(absl::StrCat("the message body has ", sent.body.size(), " bytes, at most ",
                                                    limits.max_body_bytes, " are allowed"));
  if (sent.properties.size() > kMaxPropertyBytes)
    return errors::MessagePropertiesTooLarge(absl::StrCat("the message properties have ", sent.properties.size(),
                                                          " bytes, at most ", kMaxPropertyBytes, " are allowed"));
  // Others would make gRPC consumers fail for ever.
  if (!wire::IsUtf8(sent.properties)) return errors::MessageCorrupted("the message properties are no UTF-8");
  return absl::OkStatus();
}

std::string_view MessageGroupOf(const std::vector<Property>& properties) {
  const std::string_view group = FindProperty(properties, property::kMessageGroup);
  return group.empty() ? FindProperty(properties, property::kGoMessageGroup) : group;
}

int32_t SentPriority(const std::vector<Property>& properties) {
  const std::string_view text = FindProperty(properties, property::kPriority);
  int32_t priority = 0;
  return !text.empty() && absl::SimpleAtoi(text, &priority) ? std::max(priority, 0) : 0;
}

// What a repeat of a delayed message has in common with the first, although it would be due later.
std::string AskedDelay(const std::vector<Property>& properties) {
  std::string text;
  for (const std::string_view name : {property::kDelayLevel, property::kTimerDelaySeconds, property::kTimerDelayMs,
                                      property::kTimerDeliverMs, property::kOnsDeliverMs})
    absl::StrAppend(&text, "/", FindProperty(properties, name));
  return text;
}

absl::StatusOr<MessageType> TypeOf(const std::vector<Property>& properties, const Timing& timing) {
  if (IsHalf(properties) && timing.is_delayed())
    return errors::MessagePropertyConflict("a transactional message cannot have a delay or a delivery time");
  if (IsHalf(properties)) return kTransaction;
  if (timing.is_delayed()) return kDelay;
  return MessageGroupOf(properties).empty() ? kNormal : kFifo;
}

std::string HiddenProperties(const std::vector<Property>& properties, MessageType type, const Timing& timing) {
  std::string text;
  for (const Property& each : properties) {
    if (!IsKeptElsewhere(each.name, type) && IsHidden(each.name) &&
        !(each.name == property::kWait && each.value == "true"))
      AppendProperty(text, each.name, each.value);
  }
  AppendTimerMarks(timing, text);
  return text;
}

struct Placed {
  const std::vector<Property>& properties;
  MessageType type;
  std::string_view message_id;
  const Timing& timing;
  int32_t priority;
};

// Tells a passed request from all others that its host makes in the same millisecond.
int64_t CallOf(const SentMessage& sent) {
  return (int64_t{static_cast<uint32_t>(sent.passed.request)} << 16) | static_cast<uint16_t>(sent.born_host.port);
}

// Gives the same numbers for the same text.
class NumbersOfText final : public common::Random {
 public:
  explicit NumbersOfText(std::string text) : text_(std::move(text)) {}
  uint64_t Next() override { return broker::ClientHash(text_ += '+'); }
  void Fill(void* out, size_t size) override {
    std::generate_n(static_cast<char*>(out), size, [this] { return static_cast<char>(Next()); });
  }

 private:
  std::string text_;
};

// Each leader must give a passed message the same id, or it could not find the first attempt of a repeat.
std::string IdForSent(const SentMessage& sent, absl::Time now, common::Random& random) {
  if (sent.passed.request == 0 || sent.born_ms <= 0) return MakeUniqueKey(now, random);
  NumbersOfText numbers(absl::StrCat(sent.passed.shard, " ", sent.born_host.ToText(), " ", CallOf(sent), " ",
                                     sent.passed.in_batch, " ", sent.born_ms));
  return MakeUniqueKey(std::min(absl::FromUnixMillis(sent.born_ms), absl::FromUnixSeconds(int64_t{1} << 33)), numbers);
}

// As the gRPC edge writes it, and fields 1000 and 1002. Returns where the MD5 will be.
size_t WriteSystemOf(const SentMessage& sent, const Placed& placed, wire::Builder& write) {
  write.BytesIfSet(1, FindProperty(placed.properties, property::kTags));
  for (const absl::string_view key :
       absl::StrSplit(FindProperty(placed.properties, property::kKeys), ' ', absl::SkipEmpty()))
    write.Bytes(2, key);
  write.Bytes(3, placed.message_id);
  const size_t md5_at = broker::WriteMd5ToCome(write);
  write.Number(5, (sent.sys_flag & kCompressed) != 0 ? kGzip : kIdentity);
  write.Number(6, placed.type);
  write.TimeMs(7, sent.born_ms);
  write.Bytes(8, sent.born_host.ToText());
  if (placed.type == kDelay) write.TimeMs(11, absl::ToUnixMillis(placed.timing.due));
  if (placed.type == kFifo) write.Bytes(17, MessageGroupOf(placed.properties));
  if (placed.type == kLite) write.Bytes(broker::kChannelField, FindProperty(placed.properties, property::kChannel));
  write.NumberIfSet(22, placed.priority);
  write.Message(kClassicField, [&] {
    write.NumberIfSet(1, sent.flag);
    write.BytesIfSet(2, HiddenProperties(placed.properties, placed.type, placed.timing));
    write.NumberIfSet(3, sent.sys_flag & (kCompressed | kCompression));
    write.NumberIfSet(4, sent.born_host.port);
  });
  if (sent.passed.request != 0) write.Number(broker::kPassedCallField, CallOf(sent));
  return md5_at;
}

void WriteUserOf(const std::vector<Property>& properties, MessageType type, int32_t retries, wire::Builder& write) {
  const auto add = [&](const Property& each) {
    write.Message(2, [&] {
      write.Bytes(1, each.name);
      write.Bytes(2, each.value);
    });
  };
  for (const Property& each : properties) {
    if (!IsKeptElsewhere(each.name, type) && !IsHidden(each.name)) add(each);
  }
  if (retries > 0) add({broker::kRetriesProperty, absl::StrCat(retries)});
}

}  // namespace

absl::StatusOr<RecordToSend> ToRecord(const SentMessage& sent, const SendLimits& limits, absl::Time now,
                                      broker::BodyDigester& digester, common::Random& random) {
  RecordScratch scratch;
  broker::NewRecords records({.messages = 1, .body_bytes = sent.body.size()});
  FULMAR_ASSIGN_OR_RETURN(RecordToSend out, ToUndigestedRecord(sent, limits, now, random, scratch, records));
  digester.Add(out.message.record);
  digester.DigestAdded();
  return out;
}

absl::StatusOr<RecordToSend> ToUndigestedRecord(const SentMessage& sent, const SendLimits& limits, absl::Time now,
                                                common::Random& random, RecordScratch& scratch,
                                                broker::NewRecords& records) {
  FULMAR_RETURN_IF_ERROR(CheckSent(sent, limits));
  ParseProperties(sent.properties, scratch.properties);
  const std::vector<Property>& properties = scratch.properties;
  FULMAR_ASSIGN_OR_RETURN(const Timing timing, TakeTiming(scratch.properties, now, limits.levels, limits.max_delay));
  RecordToSend out;
  FULMAR_ASSIGN_OR_RETURN(out.type, TypeOf(properties, timing));
  out.message.message_id = FindProperty(properties, property::kUniqueKey);
  if (out.message.message_id.view().empty()) out.message.message_id = IdForSent(sent, now, random);
  out.message.priority = SentPriority(properties);
  out.is_plain = out.type == kNormal && out.message.priority == 0;
  const std::string_view channel = FindProperty(properties, property::kChannel);
  if (!channel.empty() && sent.may_have_channel && index::CheckChannelName(channel).ok()) out.type = kLite;

  SentMessage born = sent;
  if (born.born_ms <= 0) born.born_ms = absl::ToUnixMillis(now);
  wire::Builder& fields = scratch.fields;
  fields.Clear();
  const size_t md5_at =
      WriteSystemOf(born, {properties, out.type, out.message.message_id, timing, out.message.priority}, fields);
  const size_t system_bytes = fields.size();
  WriteUserOf(properties, out.type, sent.retries, fields);
  broker::MessageView view;
  view.type = out.type;
  view.tag = FindProperty(properties, property::kTags);
  view.tag_hash = broker::TagHash(view.tag);
  view.born_time_ms = born.born_ms;
  view.message_id = out.message.message_id;
  // The message group of a held message only chooses its queue.
  if (out.type != kNormal)
    out.message.group_hash = broker::MessageGroupHash(out.type == kLite ? channel : MessageGroupOf(properties));
  if (out.type == kFifo || out.type == kLite) view.group_hash = out.message.group_hash;
  view.system = fields.view().substr(0, system_bytes);
  view.user = fields.view().substr(system_bytes);
  view.body = sent.body;
  view.origin_topic = FindProperty(properties, property::kRetryTopic);
  view.origin_id =
      view.origin_topic.empty() ? std::string_view() : FindProperty(properties, property::kOriginMessageId);
  out.message.record = records.Add(view, md5_at);
  out.message.tag_hash = view.tag_hash;
  if (out.type == kDelay) {
    out.message.delivery_ms = absl::ToUnixMillis(timing.due);
    out.message.dedup_text = AskedDelay(properties);
  }
  int64_t check_after = 0;
  if (out.type == kTransaction &&
      absl::SimpleAtoi(FindProperty(properties, property::kCheckAfterSeconds), &check_after) && check_after > 0)
    out.message.recovery = std::min(absl::Seconds(check_after), limits.max_delay);
  return out;
}

ClassicFields ReadClassicFields(std::string_view bytes) {
  ClassicFields out;
  for (wire::Reader in(bytes); in.Next();) {
    switch (in.field()) {
      case 1:
        out.flag = static_cast<int32_t>(in.varint());
        break;
      case 2:
        out.properties = in.bytes();
        break;
      case 3:
        out.sys_flag = static_cast<int32_t>(in.varint());
        break;
      case 4:
        out.born_port = static_cast<int32_t>(in.varint());
        break;
      default:
        break;
    }
  }
  return out;
}

}  // namespace fulmar::classic
