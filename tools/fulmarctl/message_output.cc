#include "tools/fulmarctl/message_output.h"

#include <map>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/encoding/gunzip.h"
#include "tools/fulmarctl/message_input.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using nlohmann::ordered_json;

std::map<std::string, std::string> SortedProperties(const v2::Message& message) { return {message.user_properties().begin(), message.user_properties().end()}; }

bool IsCompressed(const v2::Message& message) { return message.system_properties().body_encoding() > v2::IDENTITY; }

// The body as its consumer gets it, if that is text.
std::optional<std::string> BodyText(const v2::Message& message) {
  std::optional<std::string> body = IsCompressed(message) ? Unpacked(message.body()) : message.body();
  return body && IsPlainText(*body) ? body : std::nullopt;
}

}  // namespace

std::optional<std::string> Unpacked(std::string_view body) {
  std::optional<std::string> unpacked = common::Gunzip(body, kMaxBodyBytes);
  return unpacked ? unpacked : common::Inflate(body, kMaxBodyBytes);
}

std::string LetterStateText(const admin::v1::StoredMessage& letter) {
  if (letter.dead_letter_state() == admin::v1::DEAD_LETTER_STATE_WAITING) return "waiting";
  return letter.dead_letter_state() == admin::v1::DEAD_LETTER_STATE_HANDLED ? "handled" : "unknown";
}

ordered_json MessageJson(const v2::Message& message) {
  const v2::SystemProperties& system = message.system_properties();
  ordered_json properties = ordered_json::object();
  for (const auto& [key, value] : SortedProperties(message)) properties[key] = value;
  ordered_json out = {{"messageId", system.message_id()},
                      {"topic", message.topic().name()},
                      {"tag", nullptr},
                      {"keys", std::vector<std::string>(system.keys().begin(), system.keys().end())},
                      {"properties", properties},
                      {"queue", system.queue_id()},
                      {"offset", system.queue_offset()},
                      {"bornAt", TimeText(TimeOf(system.born_timestamp()))},
                      {"storedAt", TimeText(TimeOf(system.store_timestamp()))},
                      {"bodyBytes", message.body().size()},
                      {"body", nullptr},
                      {"bodyBase64", absl::Base64Escape(message.body())}};
  if (system.has_tag()) out["tag"] = system.tag();
  if (system.has_message_group()) out["messageGroup"] = system.message_group();
  if (system.has_lite_topic()) out["channel"] = system.lite_topic();
  if (system.has_priority()) out["priority"] = system.priority();
  if (IsCompressed(message)) out["compressed"] = true;
  if (const std::optional<std::string> text = BodyText(message)) out["body"] = *text;
  if (system.has_dead_letter_queue()) {
    out["deadLetterOf"] = {{"topic", system.dead_letter_queue().topic()}, {"messageId", system.dead_letter_queue().message_id()}};
  }
  return out;
}

std::string InChannelText(const v2::Message& message) {
  const v2::SystemProperties& system = message.system_properties();
  return system.has_lite_topic() ? absl::StrCat(" channel ", system.lite_topic()) : "";
}

std::string ContentText(const v2::Message& message) {
  const v2::SystemProperties& system = message.system_properties();
  std::string out;
  if (system.has_dead_letter_queue()) absl::StrAppend(&out, "   dead letter from topic ", system.dead_letter_queue().topic(), "\n");
  if (system.has_message_group()) absl::StrAppend(&out, "   message group ", EscapedText(system.message_group()), "\n");
  if (system.has_lite_topic()) absl::StrAppend(&out, "   channel ", EscapedText(system.lite_topic()), "\n");
  if (system.has_tag()) absl::StrAppend(&out, "   tag ", EscapedText(system.tag()), "\n");
  if (system.keys_size() > 0) absl::StrAppend(&out, "   keys ", EscapedText(absl::StrJoin(system.keys(), ", ")), "\n");
  for (const auto& [key, value] : SortedProperties(message)) absl::StrAppend(&out, "   ", EscapedText(key), " = ", EscapedText(value), "\n");
  if (const std::optional<std::string> text = BodyText(message)) return absl::StrCat(out, *text, "\n");
  return absl::StrCat(out, "(", BytesText(message.body().size()), IsCompressed(message) ? " of compressed" : " of binary", " data; see them with --output json)\n");
}

}  // namespace fulmar::ctl
