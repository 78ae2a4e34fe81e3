#include "services/broker/state/message_retries.h"

#include <algorithm>
#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/message_ttl.h"
#include "services/broker/state/passed_call.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/index/definitions.h"

namespace fulmar::broker {
namespace {

// Of the system properties; readers that do not know it skip it. 1: since_ms. 2: the topic, unless it is the origin.
// 3: topic_id. 4: queue. 5: generation.
constexpr uint32_t kSourceField = 1001;

// The server writes only numbers and bytes there.
std::string WithoutField(std::string_view system, uint32_t field) {
  std::string out;
  wire::Writer write(out);
  for (wire::Reader in(system); in.Next();) {
    if (in.field() == field) continue;
    if (in.Is(wire::WireType::kVarint)) write.Number(in.field(), static_cast<int64_t>(in.varint()));
    if (in.Is(wire::WireType::kBytes)) write.Bytes(in.field(), in.bytes());
  }
  return out;
}

// RocketMQ's retries of gRPC consumers name their topic only by where they lay: %RETRY%group_topic or
// %RETRY%group+topic.
std::string_view TopicOfMirrored(const MessageView& copy, std::string_view group) {
  std::string_view lay_in = FindUserProperty(copy.user, "FULMAR_MIRRORED").value_or("");
  lay_in = lay_in.substr(0, lay_in.find('/'));
  const std::string prefix = absl::StrCat(index::kRetryPrefix, group);
  return lay_in.size() > prefix.size() && lay_in.starts_with(prefix) ? lay_in.substr(prefix.size() + 1) : "";
}

}  // namespace

int32_t RetriesOf(const MessageView& message) {
  int32_t retries = 0;
  const std::optional<std::string_view> text = FindUserProperty(message.user, kRetriesProperty);
  return text && absl::SimpleAtoi(*text, &retries) ? std::max(retries, 0) : 0;
}

MessageSource SourceOfCopy(const MessageView& copy, std::string_view group) {
  MessageSource source{.topic = copy.origin_topic, .failures = RetriesOf(copy), .group = group};
  for (wire::Reader system(copy.system); system.Next();) {
    if (system.field() != kSourceField) continue;
    for (wire::Reader in(system.bytes()); in.Next();) {
      if (in.field() == 1) source.since_ms = static_cast<int64_t>(in.varint());
      if (in.field() == 2) source.topic = in.bytes();
      if (in.field() == 3) source.topic_id = static_cast<uint32_t>(in.varint());
      if (in.field() == 4) source.queue = static_cast<int32_t>(in.varint() & INT32_MAX);
      if (in.field() == 5) source.generation = in.varint();
    }
  }
  if (source.topic.empty()) source.topic = TopicOfMirrored(copy, group);
  return source;
}

MessageSource SourceOf(const MessageView& message, std::string_view topic, int64_t entered_ms, int32_t queue) {
  // A dead letter that fails again keeps its first origin.
  if (topic.starts_with(index::kDeadLetterPrefix)) queue = SourceOfCopy(message, /*group=*/"").queue;
  if (!topic.starts_with(index::kRetryPrefix)) return {.topic = topic, .since_ms = entered_ms, .queue = queue};
  MessageSource source = SourceOfCopy(message, topic.substr(index::kRetryPrefix.size()));
  if (source.topic.empty()) source.topic = topic;
  if (source.since_ms <= 0) source.since_ms = entered_ms;
  // Generations are times in microseconds, so the time at which it was stored can stand in for one.
  if (source.generation == 0) source.generation = (static_cast<uint64_t>(message.store_time_ms) + 1) * 1000;
  return source;
}

std::string EncodeCopy(MessageView message, const MessageSource& source) {
  // A dead letter that fails again keeps its first origin.
  if (message.origin_topic.empty() || !source.topic.starts_with(index::kDeadLetterPrefix))
    message.origin_topic = source.topic;
  if (message.origin_id.empty()) message.origin_id = message.message_id;
  std::string noted, system = WithoutField(message.system, kSourceField);
  // All retries of a message have its id and body, so only the call tells a repeated send-back from the next one.
  if (source.passed_call != 0) {
    system = WithoutField(system, kPassedCallField);
    wire::Writer(system).Number(kPassedCallField, static_cast<int64_t>(source.passed_call));
  }
  wire::Writer note(noted);
  note.NumberIfSet(1, source.since_ms);
  if (source.topic != message.origin_topic) note.Bytes(2, source.topic);
  note.NumberIfSet(3, source.topic_id);
  note.NumberIfSet(4, source.queue);
  note.NumberIfSet(5, static_cast<int64_t>(source.generation));
  wire::Writer(system).BytesIfSet(kSourceField, noted);
  const std::string user =
      WithUserProperty(message.user, kRetriesProperty, source.failures > 0 ? absl::StrCat(source.failures) : "");
  message.system = system;
  message.user = user;
  return EncodeMessageRecord(message);
}

std::string EncodeAsOriginal(MessageView retry, std::string_view topic) {
  const std::string system = WithoutField(retry.system, kSourceField),
                    user = WithUserProperty(retry.user, kRetriesProperty, "");
  retry.system = system;
  retry.user = user;
  if (!topic.starts_with(index::kDeadLetterPrefix)) retry.origin_topic = retry.origin_id = {};
  return EncodeMessageRecord(retry);
}

std::string WithUserProperty(std::string_view user, std::string_view key, std::string_view value) {
  std::string out;
  wire::Writer write(out);
  for (wire::Reader entries(user); entries.Next();) {
    wire::Reader entry(entries.bytes());
    if (!entry.Next() || entry.field() != 1 || entry.bytes() != key) write.Bytes(2, entries.bytes());
  }
  if (value.empty()) return out;
  write.Message(2, [&] {
    write.Bytes(1, key);
    write.Bytes(2, value);
  });
  return out;
}

}  // namespace fulmar::broker
