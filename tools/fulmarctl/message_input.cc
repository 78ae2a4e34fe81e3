#include "tools/fulmarctl/message_input.h"

#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/messages/json_reader.h"
#include "services/messages/own_id.h"
#include "tools/fulmarctl/message_output.h"

namespace fulmar::ctl {
namespace {

absl::StatusOr<std::string> BodyOfLine(messages::MessageLine& line) {
  if (!line.message.has_body_base64()) {
    if (!line.text) return absl::InvalidArgumentError("expected the field 'body' or 'bodyBase64'");
    return *std::move(line.text);
  }
  std::optional<std::string> body = std::move(*line.message.mutable_body_base64());
  if (line.compressed) body = Unpacked(*body);
  if (!body) {
    return absl::InvalidArgumentError(
        "field 'bodyBase64': expected gzip or zlib of at most 4 MiB, because the message is compressed");
  }
  // Somebody has edited one of the two, and to send the other would lose that.
  if (line.text && *line.text != *body)
    return absl::InvalidArgumentError("the fields 'body' and 'bodyBase64' differ; remove the one that is wrong");
  return *std::move(body);
}

// `time` is a Duration or a Timestamp of protobuf.
client::Time TimeAfter(absl::Time start, const auto& time) {
  return absl::ToChronoTime(start + absl::Seconds(time.seconds()) + absl::Nanoseconds(time.nanos()));
}

}  // namespace

absl::StatusOr<client::Message> MessageOfJson(const std::string& json, MessageIds ids) {
  FULMAR_ASSIGN_OR_RETURN(messages::MessageLine line, messages::ReadMessageLine(json));
  if (ids == MessageIds::kNew) line.message.clear_message_id();
  const messages::v1::NewMessage& read = line.message;
  FULMAR_RETURN_IF_ERROR(messages::CheckOwnId(read));
  client::Message message{.tag = read.tag(),
                          .keys = {read.keys().begin(), read.keys().end()},
                          .message_group = read.message_group(),
                          .id = read.message_id(),
                          .channel = read.channel()};
  for (const auto& [key, value] : read.properties()) message.properties[key] = value;
  if (read.has_priority()) message.priority = read.priority();
  if (read.has_deliver_at()) message.deliver_at = TimeAfter(absl::UnixEpoch(), read.deliver_at());
  if (read.has_delay()) message.deliver_at = TimeAfter(absl::Now(), read.delay());
  FULMAR_ASSIGN_OR_RETURN(message.body, BodyOfLine(line));
  return message;
}

}  // namespace fulmar::ctl
