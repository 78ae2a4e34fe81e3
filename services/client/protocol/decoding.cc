#include "services/client/protocol/decoding.h"

#include <google/protobuf/io/coded_stream.h>

#include <cstdint>
#include <utility>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/client/protocol/v2_convert.h"

namespace fulmar::client::internal {
namespace {

using google::protobuf::io::CodedInputStream;

enum WireType { kVarint = 0, kFixed64 = 1, kDelimited = 2, kFixed32 = 5 };
constexpr uint32_t NumberTag(int field) { return field << 3 | kVarint; }
constexpr uint32_t TextTag(int field) { return field << 3 | kDelimited; }

struct Field {
  uint64_t tag = 0, number = 0;
  std::string_view text;
};

inline bool TakeVarint(std::string_view& bytes, uint64_t& value) {
  value = 0;
  for (int shift = 0; shift < 64 && !bytes.empty(); shift += 7) {
    const auto byte = static_cast<uint8_t>(bytes.front());
    bytes.remove_prefix(1);
    value |= uint64_t{byte & 0x7FU} << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

// False: the bytes are damaged, or `take` has said so.
bool ForFields(std::string_view bytes, const auto& take) {
  while (!bytes.empty()) {
    Field field;
    if (!TakeVarint(bytes, field.tag)) return false;
    const uint64_t type = field.tag & 7;
    if (type == kVarint || type == kDelimited) {
      if (!TakeVarint(bytes, field.number)) return false;
    } else if (type == kFixed64 || type == kFixed32) {
      field.number = type == kFixed64 ? 8 : 4;
    } else {
      return false;
    }
    if (type != kVarint) {
      if (field.number > bytes.size()) return false;
      field.text = bytes.substr(0, field.number);
      bytes.remove_prefix(field.number);
    }
    if (!take(field)) return false;
  }
  return true;
}

bool ReadTime(std::string_view bytes, Time& time) {
  using google::protobuf::Timestamp;
  uint64_t seconds = 0, nanos = 0;
  const bool is_whole = ForFields(bytes, [&](const Field& field) {
    if (field.tag == NumberTag(Timestamp::kSecondsFieldNumber)) seconds = field.number;
    if (field.tag == NumberTag(Timestamp::kNanosFieldNumber)) nanos = field.number;
    return true;
  });
  time = TimeAt(static_cast<int64_t>(seconds), static_cast<int32_t>(nanos));
  return is_whole;
}

bool ReadText(std::string_view bytes, int number, std::string& text) {
  return ForFields(bytes, [&](const Field& field) {
    if (field.tag == TextTag(number)) text = field.text;
    return true;
  });
}

bool ReadProperty(std::string_view entry, Message& out) {
  std::string key;
  return ReadText(entry, 1, key) && ReadText(entry, 2, out.properties[std::move(key)].erase());
}

bool ReadSystemField(const Field& field, ReceivedMessage& out) {
  using System = pb::SystemProperties;
  const auto set = [](auto& member, auto value) {
    member = value;
    return true;
  };
  const auto small = static_cast<int32_t>(field.number);
  switch (field.tag) {
    case TextTag(System::kTagFieldNumber):
      return set(out.tag, field.text);
    case TextTag(System::kKeysFieldNumber):
      return set(out.keys.emplace_back(), field.text);
    case TextTag(System::kMessageIdFieldNumber):
      return set(out.id, field.text);
    case NumberTag(System::kBodyEncodingFieldNumber):
      return set(out.compressed, small > pb::IDENTITY);
    case TextTag(System::kBornTimestampFieldNumber):
      return ReadTime(field.text, out.sent_at);
    case TextTag(System::kBornHostFieldNumber):
      return set(out.sender_host, field.text);
    case TextTag(System::kStoreTimestampFieldNumber):
      return ReadTime(field.text, out.stored_at);
    case TextTag(System::kDeliveryTimestampFieldNumber):
      return ReadTime(field.text, out.deliver_at.emplace());
    case NumberTag(System::kQueueIdFieldNumber):
      return set(out.queue, small);
    case NumberTag(System::kQueueOffsetFieldNumber):
      return set(out.offset, static_cast<int64_t>(field.number));
    case NumberTag(System::kDeliveryAttemptFieldNumber):
      return set(out.attempt, small);
    case TextTag(System::kMessageGroupFieldNumber):
      return set(out.message_group, field.text);
    case TextTag(System::kLiteTopicFieldNumber):
      return set(out.channel, field.text);
    case TextTag(System::kTraceContextFieldNumber):
      return set(out.trace_context, field.text);
    case TextTag(System::kDeadLetterQueueFieldNumber):
      return ReadText(field.text, pb::DeadLetterQueue::kTopicFieldNumber, out.dead_letter_of);
    case NumberTag(System::kPriorityFieldNumber):
      return set(out.priority, small);
    default:
      return true;
  }
}

void Clear(ReceivedMessage& out) {
  for (std::string* text : {&out.body, &out.tag, &out.message_group, &out.channel, &out.trace_context, &out.id,
                            &out.sender_host, &out.dead_letter_of})
    text->clear();
  out.keys.clear();
  out.properties.clear();
  out.deliver_at.reset();
  out.priority.reset();
  out.ttl.reset();
  out.offset = out.queue = out.attempt = 0;
  out.sent_at = out.stored_at = {};
  out.compressed = false;
  out.ledger_token = 0;
}

// Skips the fields that have no length. `take` gets the tag and the length of the others, and must read their bytes.
bool ForDelimited(CodedInputStream& in, const auto& take) {
  while (const uint32_t tag = in.ReadTag()) {
    const uint32_t type = tag & 7;
    if (type == kDelimited) {
      if (int bytes = 0; !in.ReadVarintSizeAsInt(&bytes) || bytes > in.BytesUntilLimit() || !take(tag, bytes))
        return false;
    } else if (type == kVarint) {
      if (uint64_t number = 0; !in.ReadVarint64(&number)) return false;
    } else if ((type != kFixed64 && type != kFixed32) || !in.Skip(type == kFixed64 ? 8 : 4)) {
      return false;
    }
  }
  return in.ConsumedEntireMessage();
}

bool FindMessage(CodedInputStream& in, int bytes, EncodedBatch& batch) {
  const void* next = nullptr;
  if (int here = 0; in.GetDirectBufferPointer(&next, &here) && here >= bytes) {
    batch.messages.emplace_back(static_cast<const char*>(next), bytes);
    // Messages are often of one size, and then a later length stands there.
    if (bytes < here / 5) __builtin_prefetch(static_cast<const char*>(next) + 4 * bytes);
    return in.Skip(bytes);
  }
  if (!in.ReadString(&batch.joined.emplace_front(), bytes)) return false;
  batch.messages.push_back(batch.joined.front());
  return true;
}

bool SplitBatch(CodedInputStream& in, int batch_bytes, EncodedBatch& batch) {
  using stream::v1::Batch;
  const CodedInputStream::Limit outer = in.PushLimit(batch_bytes);
  const bool is_whole = ForDelimited(in, [&](uint32_t tag, int bytes) {
    if (tag == TextTag(Batch::kMessagesFieldNumber)) return FindMessage(in, bytes, batch);
    return tag == TextTag(Batch::kHandleFieldNumber) ? in.ReadString(&batch.handle, bytes) : in.Skip(bytes);
  });
  in.PopLimit(outer);
  return is_whole;
}

}  // namespace

bool SplitResponse(Input input, EncodedBatch& batch, stream::v1::ConsumeResponse& rest) {
  using Response = stream::v1::ConsumeResponse;
  batch.input = std::move(input);
  CodedInputStream in(batch.input.stream.get());
  (void)in.PushLimit(batch.input.bytes);
  return ForDelimited(in, [&](uint32_t tag, int bytes) {
    if (tag == TextTag(Response::kBatchFieldNumber)) return SplitBatch(in, bytes, batch);
    if (tag == TextTag(Response::kSubscribedFieldNumber)) rest.mutable_subscribed();
    google::protobuf::Message* part = nullptr;
    if (tag == TextTag(Response::kSettledFieldNumber)) part = rest.mutable_settled();
    if (tag == TextTag(Response::kTimeFieldNumber)) part = rest.mutable_time();
    if (part == nullptr) return in.Skip(bytes);
    std::string fields;
    return in.ReadString(&fields, bytes) && part->ParseFromString(fields);
  });
}

bool Decode(std::string_view fields, ReceivedMessage& out) {
  Clear(out);
  const bool is_whole = ForFields(fields, [&out](const Field& field) {
    if (field.tag == TextTag(pb::Message::kBodyFieldNumber)) out.body = field.text;
    if (field.tag == TextTag(pb::Message::kUserPropertiesFieldNumber)) return ReadProperty(field.text, out);
    return field.tag != TextTag(pb::Message::kSystemPropertiesFieldNumber) ||
           ForFields(field.text, [&out](const Field& inner) { return ReadSystemField(inner, out); });
  });
  if (is_whole) Complete(out);
  return is_whole;
}

void Restore(const Outgoing& message, ReceivedMessage& out) {
  Decode(FieldsOf(message), out);
  if (!message.has_ttl) return out.ttl.reset();
  out.properties.erase(kTtlProperty);
}

}  // namespace fulmar::client::internal
