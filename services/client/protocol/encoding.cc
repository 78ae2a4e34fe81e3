#include "services/client/protocol/encoding.h"

#include <zlib.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/client/protocol/v2_calls.h"

namespace fulmar::client::internal {
namespace {

constexpr int kMessagesField = pb::SendMessageRequest::kMessagesFieldNumber;
static_assert(kMessagesField == stream::v1::PublishRequest::kMessagesFieldNumber);

// The two sinks. The same code feeds both, so a size cannot differ from what is written.
struct Counter {
  void Varint(uint64_t value) { bytes += (std::bit_width(value | 1) * 9 + 64) / 64; }  // seven bits in each byte
  std::string_view Raw(std::string_view text) {
    bytes += text.size();
    return text;
  }
  size_t bytes = 0;
};

struct Writer {
  void Varint(uint64_t value) {
    char* next = at;
    for (; value >= 0x80; value >>= 7) *next++ = static_cast<char>(value | 0x80);
    *next = static_cast<char>(value);
    at = next + 1;
  }
  // Returns the copy.
  std::string_view Raw(std::string_view text) {
    return {std::exchange(at, std::copy(text.begin(), text.end(), at)), text.size()};
  }
  char* at;
};

inline void PutNumber(auto& sink, int field, int64_t value) {
  sink.Varint(field << 3);
  sink.Varint(value);
}

inline void PutLength(auto& sink, int field, size_t bytes) {
  sink.Varint(field << 3 | 2);
  sink.Varint(bytes);
}

inline std::string_view PutText(auto& sink, int field, std::string_view text) {
  PutLength(sink, field, text.size());
  return sink.Raw(text);
}

inline void PutNested(auto& sink, int field, const auto& put) {
  Counter counter;
  put(counter);
  PutLength(sink, field, counter.bytes);
  put(sink);
}

void PutTime(auto& sink, int field, Time time) {
  using google::protobuf::Timestamp;
  const auto since = std::max(time, Time()).time_since_epoch();
  PutNested(sink, field, [since](auto& inner) {
    PutNumber(inner, Timestamp::kSecondsFieldNumber, since / std::chrono::seconds(1));
    PutNumber(inner, Timestamp::kNanosFieldNumber, std::chrono::nanoseconds(since % std::chrono::seconds(1)).count());
  });
}

void PutProperty(auto& sink, std::string_view key, std::string_view value) {
  PutNested(sink, pb::Message::kUserPropertiesFieldNumber, [&](auto& entry) {
    PutText(entry, 1, key);
    PutText(entry, 2, value);
  });
}

pb::MessageType TypeOf(const Message& message, const Stamp& stamp) {
  if (stamp.is_half) return pb::TRANSACTION;
  if (message.deliver_at) return pb::DELAY;
  if (message.priority) return pb::PRIORITY;
  if (!message.channel.empty()) return pb::LITE;
  return message.message_group.empty() ? pb::NORMAL : pb::FIFO;
}

// Two allocations can be neighbours too, and a piece keeps only one alive.
bool Follows(const Outgoing& before, const Outgoing& message) {
  return before.encoded.data() + before.encoded.size() == message.encoded.data() &&
         !before.memory.owner_before(message.memory) && !message.memory.owner_before(before.memory);
}

}  // namespace

// The protocol calls it GZIP, but RocketMQ's classic clients and its C++ client read only zlib.
std::string Deflate(std::string_view body, int level) {
  std::string packed(body.size(), '\0');
  uLongf bytes = packed.size();
  const int state = compress2(reinterpret_cast<Bytef*>(packed.data()), &bytes,
                              reinterpret_cast<const Bytef*>(body.data()), body.size(), level);
  packed.resize(state == Z_OK && bytes < body.size() ? bytes : 0);
  return packed;
}

template <class Sink>
void Encoder::PutSystemProperties(Sink& sink, Outgoing& out) const {
  using System = pb::SystemProperties;
  if (!message_.tag.empty()) PutText(sink, System::kTagFieldNumber, message_.tag);
  for (const std::string& key : message_.keys) PutText(sink, System::kKeysFieldNumber, key);
  out.id = PutText(sink, System::kMessageIdFieldNumber, stamp_.id);
  PutNumber(sink, System::kBodyEncodingFieldNumber, stamp_.packed_body.empty() ? pb::IDENTITY : pb::GZIP);
  PutNumber(sink, System::kMessageTypeFieldNumber, TypeOf(message_, stamp_));
  PutTime(sink, System::kBornTimestampFieldNumber, stamp_.born);
  PutText(sink, System::kBornHostFieldNumber, stamp_.host);
  if (message_.deliver_at) PutTime(sink, System::kDeliveryTimestampFieldNumber, *message_.deliver_at);
  if (!message_.message_group.empty())
    out.message_group = PutText(sink, System::kMessageGroupFieldNumber, message_.message_group);
  if (!message_.trace_context.empty()) PutText(sink, System::kTraceContextFieldNumber, message_.trace_context);
  if (!message_.channel.empty()) out.message_group = PutText(sink, System::kLiteTopicFieldNumber, message_.channel);
  if (message_.priority) PutNumber(sink, System::kPriorityFieldNumber, *message_.priority);
}

template <class Sink>
void Encoder::PutUserProperties(Sink& sink) const {
  for (const auto& [key, value] : message_.properties)
    if (!message_.ttl || key != kTtlProperty) PutProperty(sink, key, value);
  if (message_.ttl) PutProperty(sink, kTtlProperty, std::to_string(message_.ttl->count()));
}

Encoder::Encoder(const Message& message, const Stamp& stamp) : message_(message), stamp_(stamp) {
  Counter counter;
  Outgoing unused;
  PutSystemProperties(counter, unused);
  system_bytes_ = counter.bytes;
  PutLength(counter, pb::Message::kSystemPropertiesFieldNumber, system_bytes_);
  PutUserProperties(counter);
  PutText(counter, pb::Message::kBodyFieldNumber, BodyOf(message_, stamp_));
  field_bytes_ = counter.bytes;
  PutLength(counter, kMessagesField, field_bytes_);
  bytes_ = counter.bytes;
}

void Encoder::Write(Outgoing& out) const {
  Writer writer{out.memory.get()};
  PutLength(writer, kMessagesField, field_bytes_);
  PutUserProperties(writer);
  PutLength(writer, pb::Message::kSystemPropertiesFieldNumber, system_bytes_);
  PutSystemProperties(writer, out);
  PutText(writer, pb::Message::kBodyFieldNumber, BodyOf(message_, stamp_));
  out.encoded = {out.memory.get(), bytes_};
  out.is_half = stamp_.is_half;
  out.is_normal = TypeOf(message_, stamp_) == pb::NORMAL;
  out.has_ttl = message_.ttl.has_value();
}

std::string_view FieldsOf(const Outgoing& message) {
  size_t last = 1;  // of the length
  while ((message.encoded[last] & 0x80) != 0) ++last;
  return message.encoded.substr(last + 1);
}

Request PublishRequestOf(std::string head, std::span<const Outgoing* const> messages) {
  constexpr size_t kLeastPieceBytes = 4096;  // on average; a piece costs two allocations and an iovec
  size_t bytes = 0, pieces = 0;
  for (size_t i = 0; i < messages.size(); ++i) {
    bytes += messages[i]->encoded.size();
    pieces += i == 0 || !Follows(*messages[i - 1], *messages[i]);
  }
  Request request{std::move(head)};
  if (bytes < pieces * kLeastPieceBytes) {
    request.head.reserve(request.head.size() + bytes);
    for (const Outgoing* message : messages) request.head += message->encoded;
    return request;
  }
  for (size_t i = 0; i < messages.size(); ++i) {
    if (i == 0 || !Follows(*messages[i - 1], *messages[i])) request.rest.push_back({messages[i]->memory});
    request.rest.back().bytes += messages[i]->encoded.size();
  }
  return request;
}

std::string SendRequestOf(std::string_view topic, std::span<const Outgoing* const> messages) {
  const auto put = [&](auto& sink) {
    for (const Outgoing* message : messages) {
      PutNested(sink, kMessagesField, [&](auto& inner) {
        PutText(inner, pb::Message::kTopicFieldNumber, topic);
        inner.Raw(FieldsOf(*message));
      });
    }
  };
  Counter counter;
  put(counter);
  std::string request(counter.bytes, '\0');
  Writer writer{request.data()};
  put(writer);
  return request;
}

}  // namespace fulmar::client::internal
