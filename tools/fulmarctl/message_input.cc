#include "tools/fulmarctl/message_input.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/message_output.h"

namespace fulmar::ctl {
namespace {

// What `receive` and `dlq export` say about a message's past. A new message has none of it.
constexpr std::string_view kFieldsOfThePast[] = {"topic",    "originTopic", "deadLetterOf",  "queue",
                                                 "offset",   "bornAt",      "storedAt",      "bodyBytes",
                                                 "redrives", "attempt",     "receiptHandle", "state"};

struct JsonMessage {
  client::Message message;
  std::optional<std::string> text, base64;
  bool compressed = false;
};

absl::Status WrongField(std::string_view name, std::string_view expected) {
  return absl::InvalidArgumentError(absl::StrCat("field '", name, "': expected ", expected));
}

bool AreAllTexts(const nlohmann::json& values) {
  return std::all_of(values.begin(), values.end(), [](const nlohmann::json& value) { return value.is_string(); });
}

absl::Status ReadJsonField(const std::string& name, const nlohmann::json& value, JsonMessage& out) {
  const auto read = [&](bool fits, std::string_view expected, auto& field) {
    if (fits) value.get_to(field);
    return fits ? absl::OkStatus() : WrongField(name, expected);
  };
  const auto read_text = [&](std::string& field) { return read(value.is_string(), "a text", field); };
  client::Message& message = out.message;
  if (name == "messageId") return read_text(message.id);
  if (name == "tag") return read_text(message.tag);
  if (name == "messageGroup") return read_text(message.message_group);
  if (name == "channel") return read_text(message.channel);
  if (name == "body") return read_text(out.text.emplace());
  if (name == "bodyBase64") return read_text(out.base64.emplace());
  if (name == "compressed") return read(value.is_boolean(), "true or false", out.compressed);
  if (name == "keys") return read(value.is_array() && AreAllTexts(value), "a list of texts", message.keys);
  if (name == "properties")
    return read(value.is_object() && AreAllTexts(value), "an object of texts", message.properties);
  if (name == "priority")
    return read(value.is_number_unsigned() && value <= INT32_MAX, "a whole number", message.priority.emplace());
  if (std::ranges::count(kFieldsOfThePast, name) > 0) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("no field is called '", absl::CEscape(name.substr(0, 80)),
                   "'; expected body or bodyBase64, and any of messageId, tag, keys, properties, messageGroup, "
                   "channel and priority"));
}

absl::StatusOr<std::string> BodyOfJson(JsonMessage& read) {
  if (!read.base64) {
    if (!read.text) return WrongField(read.compressed ? "bodyBase64" : "body", "the message's body");
    return *std::move(read.text);
  }
  std::optional<std::string> body(std::in_place);
  if (!absl::Base64Unescape(*read.base64, &*body)) return WrongField("bodyBase64", "Base64");
  if (read.compressed) body = Unpacked(*body);
  if (!body) return WrongField("bodyBase64", "gzip or zlib of at most 4 MiB, because the message is compressed");
  // Somebody has edited one of the two, and to send the other would lose that.
  if (read.text && *read.text != *body)
    return absl::InvalidArgumentError("the fields 'body' and 'bodyBase64' differ; remove the one that is wrong");
  return *std::move(body);
}

}  // namespace

absl::StatusOr<client::Message> MessageOfJson(std::string_view line) {
  const nlohmann::json fields = nlohmann::json::parse(line, nullptr, false);
  if (!fields.is_object()) return absl::InvalidArgumentError("expected one JSON object on each line");
  JsonMessage read;
  for (const auto& field : fields.items()) {
    if (!field.value().is_null()) FULMAR_RETURN_IF_ERROR(ReadJsonField(field.key(), field.value(), read));
  }
  FULMAR_ASSIGN_OR_RETURN(read.message.body, BodyOfJson(read));
  return std::move(read.message);
}

}  // namespace fulmar::ctl
