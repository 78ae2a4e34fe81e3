#include "services/client/producer/packer.h"

#include <algorithm>
#include <bit>
#include <cstdint>

namespace fulmar::client::internal {
namespace {

bool IsUtf8(std::string_view text) {
  constexpr uint32_t kLeast[] = {0, 0, 0x80, 0x800, 0x10000};  // by length
  for (size_t at = 0; at < text.size();) {
    const auto first = static_cast<uint8_t>(text[at++]);
    if (first < 0x80) continue;
    const size_t length = std::countl_one(first), end = at + length - 1;
    if (length < 2 || length > 4 || end > text.size()) return false;
    uint32_t point = first & (0x7F >> length);
    for (; at < end; ++at) {
      if ((text[at] & 0xC0) != 0x80) return false;
      point = point << 6 | (text[at] & 0x3F);
    }
    if (point < kLeast[length] || point > 0x10FFFF || (point >= 0xD800 && point <= 0xDFFF)) return false;
  }
  return true;
}

// Null if there is none. A server could only say that the whole request is unreadable.
const char* FieldThatIsNoText(const Message& message) {
  if (!IsUtf8(message.topic)) return "the topic";
  if (!IsUtf8(message.tag)) return "the tag";
  if (!std::all_of(message.keys.begin(), message.keys.end(), IsUtf8)) return "a key";
  for (const auto& [key, value] : message.properties)
    if (!IsUtf8(key) || !IsUtf8(value)) return "a property";
  if (!IsUtf8(message.message_group)) return "the message group";
  if (!IsUtf8(message.channel)) return "the channel";
  if (!IsUtf8(message.trace_context)) return "the trace context";
  return IsUtf8(message.id) ? nullptr : "the id";
}

bool HasAsciiControl(std::string_view text) {
  return std::any_of(text.begin(), text.end(), [](unsigned char byte) { return byte < 0x20 || byte == 0x7F; });
}

bool IsBadLabel(std::string_view text) {
  return !text.empty() && (text.find_first_not_of(' ') == std::string_view::npos || HasAsciiControl(text));
}

// Every server refuses these with the same codes, but finding them in a refused batch takes many requests.
Status CheckLabels(const Message& message) {
  constexpr int kIllegalTag = 40004, kIllegalKey = 40005, kIllegalProperty = 40007;
  if (IsBadLabel(message.tag) || message.tag.find('|') != std::string::npos)
    return {Code::kInvalidArgument, "ILLEGAL_MESSAGE_TAG: the tag is blank, or contains '|' or a control character",
            kIllegalTag};
  if (std::any_of(message.keys.begin(), message.keys.end(), IsBadLabel))
    return {Code::kInvalidArgument, "ILLEGAL_MESSAGE_KEY: a key is blank or contains a control character", kIllegalKey};
  for (const auto& [key, value] : message.properties) {
    if (HasAsciiControl(key) || HasAsciiControl(value))
      return {Code::kInvalidArgument,
              "ILLEGAL_MESSAGE_PROPERTY_KEY: property '" + key + "' contains a control character", kIllegalProperty};
  }
  return {};
}

// The server checks the rest.
Status CheckOutgoing(const Message& message, SendKind kind) {
  if (message.topic.empty()) return Invalid("the message has no topic");
  if (message.body.empty() || message.body.size() > kMaxBodyBytes)
    return Invalid("the body has " + std::to_string(message.body.size()) + " bytes, but needs 1 to 4194304");
  if (const char* const field = FieldThatIsNoText(message))
    return Invalid(std::string(field) + " of the message is not UTF-8; only the body can have any bytes");
  if (message.ttl && (*message.ttl <= Duration(0) || *message.ttl > std::chrono::days(3660)))
    return Invalid("the ttl must be above 0 and at most 3660 days; leave it unset for no limit");
  const int kinds = (kind == SendKind::kPrepare) + !message.message_group.empty() + message.deliver_at.has_value() +
                    message.priority.has_value() + !message.channel.empty();
  if (kinds > 1)
    return Invalid("a message has at most one of message group, channel, delivery time, priority and transaction");
  return CheckLabels(message);
}

// About what it takes in a request.
size_t BytesOf(const Message& message, const Stamp& stamp) {
  constexpr size_t kAroundMessage = 128, kAroundText = 8;
  size_t bytes = kAroundMessage + message.topic.size() + BodyOf(message, stamp).size() + message.tag.size() +
                 MessageGroupOf(message).size() + message.trace_context.size() + message.id.size();
  for (const std::string& key : message.keys) bytes += kAroundText + key.size();
  for (const auto& [key, value] : message.properties) bytes += kAroundText + key.size() + value.size();
  return bytes;
}

}  // namespace

Result<SendPtr> Packer::Pack(const Message& message, SendKind kind, Duration timeout) {
  if (Status checked = CheckOutgoing(message, kind); !checked.ok()) return checked;
  const Instant deadline = After(timeout);
  const Time now = std::chrono::system_clock::now();
  const MessageIds::Id id = ids_.Next(now);
  const bool is_large = compression_ && message.body.size() >= compression_->min_bytes;
  const std::string packed = is_large ? Deflate(message.body, compression_->level) : std::string();
  const Stamp stamp{.id = message.id.empty() ? std::string_view(id.data(), id.size()) : message.id,
                    .host = host_,
                    .born = now,
                    .is_half = kind == SendKind::kPrepare,
                    .packed_body = packed};
  const Encoder encoder(message, stamp);
  SendPtr send = Allocate(message.topic, encoder.bytes());
  encoder.Write(*send);
  send->is_async = kind == SendKind::kAsync;
  send->bytes = static_cast<uint32_t>(std::min<size_t>(BytesOf(message, stamp), UINT32_MAX));
  send->deadline = deadline;
  return send;
}

SendPtr Packer::Allocate(const std::string& topic, size_t bytes) {
  const std::lock_guard lock(mutex_);
  if (last_topic_ == nullptr || *last_topic_ != topic) last_topic_ = &*topics_.insert(topic).first;
  SendPtr send = sends_.Take(1);
  send->topic = last_topic_;
  send->memory = bytes_.Take(bytes);
  Prefetch(bytes_.rest().data(), std::min(bytes, bytes_.rest().size()));  // for the next message
  return send;
}

}  // namespace fulmar::client::internal
